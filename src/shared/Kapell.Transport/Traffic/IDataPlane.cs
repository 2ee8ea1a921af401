namespace Kapell.Transport.Traffic;

/// <summary>A server of visitors that works from a table, and needs no API server. Table and reports are in its own formats.</summary>
internal interface IDataPlane
{
    /// <summary>Serves a table in place of the last one, or takes an amendment of that. Calls must not overlap.</summary>
    /// <returns>A report for the table's author, such as the ports that could not be opened.</returns>
    Task<byte[]> ApplyAsync(byte[] table, CancellationToken cancellation);

    /// <summary>Waits until the table's author must be told something.</summary>
    Task<byte[]> NextNewsAsync(CancellationToken cancellation);

    /// <summary>Stops accepting, and completes when the last connection has ended. A successor may share the listening sockets.</summary>
    /// <param name="cut">Ends the connections that remain.</param>
    Task DrainAsync(CancellationToken cut);
}
