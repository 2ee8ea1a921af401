namespace Kapell.Kubelet.Shutdown;

/// <summary>Notifies of system shutdowns and delays them.</summary>
internal interface IShutdownSignals
{
    /// <summary>Delays a shutdown by at most the given time, until the result is disposed.</summary>
    /// <exception cref="IOException">The inhibitor lock cannot be acquired.</exception>
    Task<IDisposable> DelayAsync(TimeSpan most, CancellationToken cancellation);

    /// <summary>Yields true when a shutdown begins and false when it is cancelled.</summary>
    /// <exception cref="IOException">The subscription to shutdown notifications was lost.</exception>
    IAsyncEnumerable<bool> ListenAsync(CancellationToken cancellation);
}
