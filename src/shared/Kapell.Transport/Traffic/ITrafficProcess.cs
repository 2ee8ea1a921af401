namespace Kapell.Transport.Traffic;

/// <summary>An <see cref="IDataPlane"/> in another process, which outlives this one. Its reports are untrusted input.</summary>
internal interface ITrafficProcess
{
    /// <summary>True if the process has a table, possibly from an earlier server.</summary>
    bool HasTable { get; }

    /// <summary>The limit of the process's heap.</summary>
    long MemoryBytes { get; }

    /// <summary>The reason why the newest table is not served, for <c>kapell status</c>; null if it is. Set by its author.</summary>
    string? Fault { get; set; }

    /// <summary>As <see cref="IDataPlane.ApplyAsync"/>. Starts the process, or a successor to one of another program.</summary>
    /// <exception cref="IOException">The process does not start or answer.</exception>
    Task<byte[]> ApplyAsync(byte[] table, CancellationToken cancellation);

    /// <summary>Sends a small change of the last table, and appends it to the saved one.</summary>
    /// <returns>False if that has failed. The caller then applies a whole table.</returns>
    Task<bool> TryAmendAsync(byte[] change, CancellationToken cancellation);

    /// <summary>As <see cref="IDataPlane.NextNewsAsync"/>.</summary>
    /// <returns>Null if the process has ended. The caller then applies its table again.</returns>
    Task<byte[]?> NextNewsAsync(CancellationToken cancellation);

    /// <summary>Ends the process, and forgets its table.</summary>
    Task StopAsync(CancellationToken cancellation);
}
