using System.Text.RegularExpressions;

namespace Kapell.SystemTests.Year.Cluster;

/// <summary>The machines and settings of a year's cluster.</summary>
/// <param name="HasConsul">True if the first server runs Consul.</param>
/// <param name="IsSmall">True if the disks have little room, and the store keeps its values in files.</param>
internal sealed record Shape(int ServerCount, int WorkerCount, bool HasConsul, bool IsSmall)
{
    /// <summary>True if the database's claim is copied every minute, and its owner moves and restores it.</summary>
    public bool HasCopies { get; init; }

    /// <summary>The worker that has the database's volume.</summary>
    public const string DatabaseWorker = "node1";

    /// <summary>The server whose store folder is a link, as to a disk of its own.</summary>
    public const string ServerWithStoreDisk = "server2";

    public string[] Servers => ServerCount == 1 ? ["server"] : [.. Enumerable.Range(1, ServerCount).Select(static n => $"server{n}")];

    public string[] Workers => [.. Enumerable.Range(1, WorkerCount).Select(static n => $"node{n}")];

    public string[] Machines => [.. Servers, .. Workers];

    public static Shape Draw(Random random) =>
        new(random.Next(2) == 0 ? 1 : 3, random.Next(1, 3), random.Next(2) == 0, random.Next(3) > 0);

    public static Shape Parse(string text)
    {
        GroupCollection parts = Regex.Match(text, "^servers=([13]) workers=([12])( consul)?( small)?( copies)?$").Groups;
        if (!parts[0].Success)
        {
            throw new FormatException($"\"{text}\" is no shape, such as: servers=3 workers=2 consul small");
        }

        return new Shape(int.Parse(parts[1].Value), int.Parse(parts[2].Value), parts[3].Success, parts[4].Success)
        {
            HasCopies = parts[5].Success,
        };
    }

    public override string ToString() =>
        $"servers={ServerCount} workers={WorkerCount}{(HasConsul ? " consul" : "")}{(IsSmall ? " small" : "")}"
        + (HasCopies ? " copies" : "");
}
