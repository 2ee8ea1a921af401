using System.Globalization;
using System.Text.Json;
using Kapell.Machinery;

namespace Kapell.Cluster.Restic;

/// <summary>A snapshot of a repository.</summary>
/// <param name="Volume">The name of the tree's only entry.</param>
internal sealed record Snapshot(BlobId Id, BlobId Tree, string[] Tags, string Volume, DateTimeOffset Time)
{
    /// <summary>Begins the tag with the <see cref="Order"/> of a snapshot that is not dated after all earlier ones.</summary>
    public const string OrderTag = "order:";

    /// <summary>Grows with each snapshot of a volume, whatever the clock said. It is the time in ticks, unless a tag has it.</summary>
    public long Order => Array.Find(Tags, static tag => tag.StartsWith(OrderTag, StringComparison.Ordinal)) is { } found
        && long.TryParse(found[OrderTag.Length..], CultureInfo.InvariantCulture, out long order) ? order : Time.UtcTicks;

    /// <summary>Reads the intact snapshots, the oldest first, beside any writer.</summary>
    public static List<Snapshot> List(Repository repository) =>
        [.. repository.List(Repository.Snapshots).Select(id => Read(repository, id)).OfType<Snapshot>().OrderBy(static s => s.Order)];

    /// <returns>Null if the file is damaged, or has just expired.</returns>
    public static Snapshot? Read(Repository repository, BlobId id)
    {
        try
        {
            using JsonDocument? json = repository.ReadJson(Repository.Snapshots, id);
            return Parse(id, json);
        }
        catch (FileNotFoundException)
        {
            return null;
        }
    }

    private static Snapshot? Parse(BlobId id, JsonDocument? json)
    {
        if (json?.RootElement is not { } root || BlobId.Parse(root.Text("tree")) is not { } tree)
        {
            return null;
        }

        _ = KubeTime.TryParse(root.Text("time"), out DateTimeOffset time);
        string path = root.Items("paths").Select(static item => item.ToString()).FirstOrDefault("");
        return new Snapshot(id, tree, [.. root.Items("tags").Select(static tag => tag.ToString())], path.TrimStart('/'), time);
    }
}
