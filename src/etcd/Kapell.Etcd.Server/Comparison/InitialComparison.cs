using Google.Protobuf;
using Kapell.Etcd.Replica.Host;
using Kapell.Etcd.Server.Logging;
using Kapell.Raft;
using Microsoft.Extensions.Logging;

namespace Kapell.Etcd.Server.Comparison;

/// <summary>
/// The initial corruption check: before serving clients, compares this member's committed content with the others'. Members that do not
/// respond, or have compacted this member's revision, are skipped.
/// </summary>
/// <remarks>etcd: server/etcdserver/corrupt.go InitialCheck</remarks>
internal static class InitialComparison
{
    private static readonly TimeSpan ApplyPause = TimeSpan.FromMilliseconds(10);
    private static readonly TimeSpan Patience = TimeSpan.FromMinutes(1);

    /// <exception cref="InvalidDataException">The content differs; the message says where.</exception>
    public static async Task RunAsync(SharedStore shared, PeerComparison members, LogIndex committed, ILogger logger,
        CancellationToken cancellation)
    {
        ServerLog.InitialCheckBegins(logger, committed);
        long began = shared.Time.GetTimestamp();
        while (shared.Replica.AppliedPosition.Index < committed && shared.Time.GetElapsedTime(began) < Patience)
        {
            await Task.Delay(ApplyPause, shared.Time, cancellation);
        }

        MemberComparison comparison = new(members);
        ByteString? next = ByteString.Empty;
        int compared = 1;
        while (next is not null)
        {
            PieceOutcome outcome = await comparison.PieceAsync(next, cancellation);
            if (outcome.Difference is { } difference)
            {
                throw new InvalidDataException(
                    $"{shared.Header.MemberId:x} found data inconsistency with peers: {difference}; remove the member that is damaged and "
                    + $"add it anew, "
                    + "or start without the initial corruption check");
            }

            compared = Math.Max(compared, outcome.Compared);
            next = outcome.Next;
        }

        ServerLog.InitialCheckPassed(logger, compared - 1);
    }
}
