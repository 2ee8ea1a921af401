using System.Globalization;

namespace Kapell.Cluster.Servers;

/// <summary>
/// How often a cluster was recovered after the loss of a majority, and by whom: each recovery raises the number and draws a new id. A
/// server in an older epoch gives way. Two servers with one number and different ids were recovered
/// apart from each other, and a person has to choose.
/// </summary>
internal sealed record ClusterEpoch(int Number, string Id)
{
    /// <summary>Outside of what the API server keeps. A restored or copied store has it too.</summary>
    public static ReadOnlyMemory<byte> Key { get; } = "kapell.io/epoch"u8.ToArray();

    public static ClusterEpoch First { get; } = new(1, "");

    /// <exception cref="FormatException">The text is no epoch.</exception>
    public static ClusterEpoch Parse(string text)
    {
        string[] words = text.Trim().Split(' ');
        return int.TryParse(words[0], NumberStyles.None, CultureInfo.InvariantCulture, out int number) && number > 0
            ? new ClusterEpoch(number, words.ElementAtOrDefault(1) ?? "")
            : throw new FormatException($"\"{text}\" is no epoch of a cluster");
    }

    /// <summary>
    /// The newest epoch after this one, with the servers that are in it: a server gives way by joining through those, and no others.
    /// Servers of the old epoch may still be a majority, and would take it back.
    /// </summary>
    /// <param name="others">What the other servers answered; null for those that did not.</param>
    public (ClusterEpoch Epoch, T[] Servers)? Successor<T>(IReadOnlyList<(T Server, ClusterEpoch? Epoch)> others) =>
        others.Select(static o => o.Epoch).OfType<ClusterEpoch>().Where(e => e.Number > Number).MaxBy(static e => e.Number) is { } newest
            ? (newest, [.. others.Where(o => o.Epoch == newest).Select(static o => o.Server)]) : null;

    /// <summary>True if a former server in that epoch was recovered apart from this one, and will not give way by itself.</summary>
    public bool IsApartFrom(ClusterEpoch other) => other.Number >= Number && other.Id != Id;

    public override string ToString() => string.Create(CultureInfo.InvariantCulture, $"{Number} {Id}").Trim();
}
