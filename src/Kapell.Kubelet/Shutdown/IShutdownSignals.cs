namespace Kapell.Kubelet.Shutdown;

/// <summary>The machine's announcements of a shutdown, and the means to delay it.</summary>
internal interface IShutdownSignals
{
    /// <summary>Delays a shutdown by at most the given time, until the result is disposed.</summary>
    /// <exception cref="IOException">The machine does not let a shutdown be delayed.</exception>
    Task<IDisposable> DelayAsync(TimeSpan most, CancellationToken cancellation);

    /// <summary>True when a shutdown begins, false when it is called off.</summary>
    /// <exception cref="IOException">The announcements cannot be heard any more.</exception>
    IAsyncEnumerable<bool> ListenAsync(CancellationToken cancellation);
}
