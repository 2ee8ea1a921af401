using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Cluster.Backups;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Objects;
using Kapell.Component;
using Kapell.Lifecycle;
using Kapell.Machinery;
using Kapell.Storage.Backups;

namespace Kapell.Cluster.Volumes;

/// <summary>The newest copy of a volume in one place.</summary>
/// <param name="Place">A server's name, or <see cref="CopyReports.Bucket"/>.</param>
internal sealed record PlacedCopy(string Volume, string Place, DateTimeOffset Time);

/// <summary>A local claim, with the newest copy in each place.</summary>
/// <param name="Period">Null without the annotation.</param>
/// <param name="Every">How often the claim is, or should be, copied.</param>
internal sealed record ClaimReport(LocalClaim Claim, KubeObject Volume, CopyPeriod? Period, TimeSpan Every, PlacedCopy[] Copies)
{
    /// <summary>One copy may fail, and the next may take a while.</summary>
    public TimeSpan RecentFor => (2 * Every) + TimeSpan.FromMinutes(10);

    /// <summary>True in a named cluster, whose server and workers share one disk.</summary>
    public bool IsOnOneMachine { get; init; }

    /// <summary>True if the loss of the claim's node would cost more than its owner has agreed to.</summary>
    public bool IsExposed(DateTimeOffset now) => Claim.IsProvisioned && Period?.IsNever != true
        && !Array.Exists(Copies, copy => IsElsewhere(copy) && (now - copy.Time).Duration() <= RecentFor);

    private bool IsElsewhere(PlacedCopy copy) => IsOnOneMachine ? copy.Place == CopyReports.Bucket : copy.Place != Claim.Node;
}

/// <summary>
/// Tells every server which copies of volumes the others have. Each has a Lease for that, because Leases stay out of the change logs.
/// </summary>
internal static class CopyReports
{
    /// <summary>No node has this name.</summary>
    public const string Bucket = "the bucket";

    private const string Label = "kapell.io/copies", Namespace = "kube-system";

    /// <summary>Lists the newest copy of each volume.</summary>
    public static IEnumerable<PlacedCopy> Newest(IEnumerable<SavedCopy> copies, string place) =>
        copies.GroupBy(static copy => copy.Volume).Select(all => SavedCopy.Best(all, Timeline.End)).OfType<SavedCopy>()
            .Select(copy => new PlacedCopy(copy.Volume, place, copy.Time));

    /// <summary>The text of a server's report, with a line for each copy.</summary>
    public static string Format(IEnumerable<PlacedCopy> copies) => string.Join('\n', copies
        .Select(static copy => $"{copy.Volume} {copy.Time.ToUnixTimeSeconds()}{(copy.Place == Bucket ? " bucket" : "")}")
        .Order(StringComparer.Ordinal));

    public static async Task PublishAsync(KubeClient client, string server, string report, CancellationToken stopping)
    {
        ObjectKey key = new(Namespace, "kapell-copies-" + server);
        JsonObject lease = new()
        {
            ["metadata"] = new JsonObject
            {
                ["name"] = key.Name,
                ["labels"] = new JsonObject { [Label] = "true" },
                ["annotations"] = new JsonObject { [Label] = report },
            },
            ["spec"] = new JsonObject { ["holderIdentity"] = server },
        };
        KubeObject? present = await client.FindAsync(Resources.Leases, key, stopping);
        if ((present?.Annotations.GetValueOrDefault(Label) ?? "") != report)
        {
            await (present is null ? client.CreateAsync(Resources.Leases, Namespace, lease, stopping)
                : client.MergeAsync(Resources.Leases, key, lease, stopping));
        }
    }

    /// <param name="server">This server.</param>
    /// <param name="own">The copies on this server, which may be newer than its report; null takes that.</param>
    public static async Task<ClaimReport[]> ListAsync(
        KubeClient client, ClusterLayout layout, string server, IEnumerable<PlacedCopy>? own, CancellationToken stopping)
    {
        Dictionary<LocalClaim, KubeObject> volumes = await ClaimGroup.ListAsync(client, stopping);
        if (volumes.Count == 0)
        {
            return [];
        }

        Dictionary<string, CopyPeriod> periods = await CopyPeriod.ListAsync(client, stopping);
        ILookup<string, PlacedCopy> copies = (await ReadAsync(client, server, stopping))
            .Where(copy => own is null || copy.Place != server).Concat(own ?? [])
            .OrderByDescending(static copy => copy.Time).DistinctBy(static c => (c.Volume, c.Place)).ToLookup(static copy => copy.Volume);
        bool isNamed = File.Exists(layout.NameFile);
        TimeSpan usual = BackupSettings.Of(layout).Every;
        return [.. from found in volumes
                   let period = periods.GetValueOrDefault(found.Key.Name)
                   let every = period?.Every < usual ? period.Every.Value : usual
                   orderby found.Key.Name
                   select new ClaimReport(found.Key, found.Value, period, every, [.. copies[found.Key.Volume]])
                   {
                       IsOnOneMachine = isNamed,
                   }];
    }

    /// <summary>A removed server's report counts only for the bucket.</summary>
    private static async Task<List<PlacedCopy>> ReadAsync(KubeClient client, string self, CancellationToken stopping)
    {
        List<PlacedCopy> copies = [];
        foreach (KubeObject lease in (await client.ListAsync(Resources.Leases, Namespace, new() { LabelSelector = Label }, stopping)).Items)
        {
            string server = lease.Spec.Text("holderIdentity");
            bool exists = server == self || await client.FindAsync(Resources.Nodes, new ObjectKey("", server), stopping) is not null;
            foreach (string[] words in lease.Annotations.GetValueOrDefault(Label, "").Split('\n').Select(static line => line.Split(' ')))
            {
                bool isInBucket = words.Length > 2;
                if (words is [var volume, var text, ..] && uint.TryParse(text, out uint seconds) && (exists || isInBucket))
                {
                    copies.Add(new PlacedCopy(volume, isInBucket ? Bucket : server, DateTimeOffset.FromUnixTimeSeconds(seconds)));
                }
            }
        }

        return copies;
    }
}
