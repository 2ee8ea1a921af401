namespace Kapell.Bench.Measuring;

/// <summary>One kind of operation against one target. <see cref="RunAsync"/> is called by many clients at once.</summary>
internal interface IScenario : IAsyncDisposable
{
    /// <summary>Creates the keys, objects or watches that the operations need. Called once.</summary>
    Task PrepareAsync(CancellationToken cancellation);

    /// <summary>Performs one measured operation.</summary>
    /// <param name="client">The client's index, 0 to --clients - 1. Each client runs one operation at a time.</param>
    /// <param name="number">The operation's sequence number across all clients.</param>
    Task RunAsync(int client, long number, CancellationToken cancellation);

    /// <summary>The latencies from a write to the delivery of its watch event; null if the scenario has no watchers.</summary>
    LatencyRecorder? Deliveries { get; }
}
