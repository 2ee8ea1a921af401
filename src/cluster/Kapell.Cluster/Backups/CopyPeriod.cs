using Kapell.Base;
using Kapell.Client;

namespace Kapell.Cluster.Backups;

/// <summary>A claim's annotation that gives its files a period of their own, or leaves them out of the backups.</summary>
internal sealed record CopyPeriod(string Text)
{
    public const string Annotation = "kapell.io/backup", Never = "never";

    private static readonly TimeSpan Shortest = TimeSpan.FromMinutes(1), Longest = TimeSpan.FromDays(366);

    public bool IsNever => Text == Never;

    /// <summary>Null for <see cref="Never"/>, and for a text that is invalid. The claim of such a text is in each backup.</summary>
    public TimeSpan? Every
    {
        get
        {
            try
            {
                return GoDuration.Parse(Text) is var every && every >= Shortest && every <= Longest ? every : null;
            }
            catch (FormatException)
            {
                return null;
            }
        }
    }

    public bool IsValid => IsNever || Every is not null;

    /// <summary>Lists the annotations by NAMESPACE/NAME.</summary>
    public static async Task<Dictionary<string, CopyPeriod>> ListAsync(KubeClient client, CancellationToken stopping) =>
        (await client.ListAsync(Resources.PersistentVolumeClaims, "", new ListOptions { MetadataOnly = true }, stopping)).Items
            .Where(static claim => claim.Annotations.ContainsKey(Annotation))
            .ToDictionary(static claim => $"{claim.Namespace}/{claim.Name}", static claim => new CopyPeriod(claim.Annotations[Annotation]));
}
