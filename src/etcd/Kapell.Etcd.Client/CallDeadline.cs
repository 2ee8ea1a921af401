using Grpc.Core;

namespace Kapell.Etcd.Client;

internal static class CallDeadline
{
    /// <summary>Returns the options of a gRPC call that fails after a time.</summary>
#pragma warning disable RS0030 // The gRPC library compares a deadline with the system's clock, whatever clock the caller has.
    public static CallOptions After(TimeSpan limit, CancellationToken cancellation) =>
        new(deadline: DateTime.UtcNow + limit, cancellationToken: cancellation);
#pragma warning restore RS0030
}
