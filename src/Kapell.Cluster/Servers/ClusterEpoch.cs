using System.Globalization;

namespace Kapell.Cluster.Servers;

/// <summary>
/// The generation of a cluster's store: each recovery or restore raises the number and draws a new id, <c>LINE.RANDOM</c>. A recovery keeps
/// the line, and the servers that the user gave up rejoin it. A restore begins a new line, which no server follows by itself. Different
/// lines, or equal numbers with different ids, mean two clusters (split brain), which the user must resolve.
/// </summary>
internal sealed record ClusterEpoch(int Number, string Id)
{
    private const string FirstLine = "0";

    /// <summary>The etcd key of the epoch, outside the API server's prefix. Snapshots include it.</summary>
    public static ReadOnlyMemory<byte> Key { get; } = "kapell.io/epoch"u8.ToArray();

    public static ClusterEpoch First { get; } = new(1, "");

    /// <summary>True if a restore began this epoch or one before it.</summary>
    public bool IsRestored => Line != FirstLine;

    /// <summary>False for the first epoch and for those of older releases, which do not tell a recovery from a restore.</summary>
    private bool HasLine => Id.Contains('.', StringComparison.Ordinal);

    private string Line => HasLine ? Id.Split('.')[0] : FirstLine;

    public ClusterEpoch Recovered(string random) => new(Number + 1, $"{Line}.{random}");

    public ClusterEpoch Restored(string random) => new(Number + 1, $"{random}.0");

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
    /// <param name="hasLeader">True if a server of this epoch has a leader, so that this side has a quorum.</param>
    public (ClusterEpoch Epoch, T[] Servers)? Successor<T>(IReadOnlyList<(T Server, ClusterEpoch? Epoch)> others, bool hasLeader) =>
        others.Select(static o => o.Epoch).OfType<ClusterEpoch>().Where(e => Follows(e, hasLeader)).MaxBy(static e => e.Number)
            is { } newest ? (newest, [.. others.Where(o => o.Epoch == newest).Select(static o => o.Server)]) : null;

    /// <summary>True if a server of this epoch gives up its store for that of the other.</summary>
    public bool Follows(ClusterEpoch other, bool hasLeader) => other.Number > Number && IsOfLine(other) && (other.HasLine || !hasLeader);

    /// <summary>True if no restore separates the two epochs, as far as their ids tell.</summary>
    public bool IsOfLine(ClusterEpoch other) => other.Line == Line;

    /// <summary>True if the other epoch's servers will not rejoin this one by themselves.</summary>
    public bool IsApartFrom(ClusterEpoch other) => other.Id != Id && (other.Number >= Number || !IsOfLine(other));

    public override string ToString() => string.Create(CultureInfo.InvariantCulture, $"{Number} {Id}").Trim();
}
