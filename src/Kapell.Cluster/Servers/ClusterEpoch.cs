using System.Globalization;

namespace Kapell.Cluster.Servers;

/// <summary>
/// The recovery generation of a cluster: each recovery from quorum loss raises the number and draws a new id. A server in an older epoch
/// rejoins. Equal numbers with different ids mean independent recoveries (split brain), which the user must resolve.
/// </summary>
internal sealed record ClusterEpoch(int Number, string Id)
{
    /// <summary>The etcd key of the epoch, outside the API server's prefix. Snapshots include it.</summary>
    public static ReadOnlyMemory<byte> Key { get; } = "kapell.io/epoch"u8.ToArray();

    public static ClusterEpoch First { get; } = new(1, "");

    /// <exception cref="FormatException">The text is not a valid epoch.</exception>
    public static ClusterEpoch Parse(string text)
    {
        string[] words = text.Trim().Split(' ');
        return int.TryParse(words[0], NumberStyles.None, CultureInfo.InvariantCulture, out int number) && number > 0
            ? new ClusterEpoch(number, words.ElementAtOrDefault(1) ?? "")
            : throw new FormatException($"\"{text}\" is not a cluster epoch");
    }

    /// <summary>
    /// Finds the newest epoch after this one, and the servers in it. A stale server must rejoin through those only: servers of the old
    /// epoch may still have a quorum, and would take it back.
    /// </summary>
    /// <param name="others">Each other server with its epoch; null if it is unreachable.</param>
    public (ClusterEpoch Epoch, T[] Servers)? Successor<T>(IReadOnlyList<(T Server, ClusterEpoch? Epoch)> others) =>
        others.Select(static o => o.Epoch).OfType<ClusterEpoch>().Where(e => e.Number > Number).MaxBy(static e => e.Number) is { } newest
            ? (newest, [.. others.Where(o => o.Epoch == newest).Select(static o => o.Server)]) : null;

    /// <summary>True if the other epoch comes from an independent recovery, so that its servers will not rejoin by themselves.</summary>
    public bool IsApartFrom(ClusterEpoch other) => other.Number >= Number && other.Id != Id;

    public override string ToString() => string.Create(CultureInfo.InvariantCulture, $"{Number} {Id}").Trim();
}
