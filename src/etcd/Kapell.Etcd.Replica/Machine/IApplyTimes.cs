using Google.Protobuf;

namespace Kapell.Etcd.Replica.Machine;

/// <summary>Measures the latency of applying commands, so the state machine needs no clock. Called within the replica's turn.</summary>
internal interface IApplyTimes
{
    /// <summary>Returns the timestamp to pass to <see cref="Applied"/>.</summary>
    long Begin();

    /// <summary>Records the time since <paramref name="began"/> for a request that was applied or refused.</summary>
    void Applied(IMessage request, bool success, long began);
}
