using Kapell.Base;
using Kapell.Client;
using Kapell.Cluster.Objects;
using Kapell.Core.Pods;
using Kapell.Machinery;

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

    /// <summary>Lists the periods by NAMESPACE/NAME. A claim without the annotation has the period of another one of its pod.</summary>
    public static async Task<Dictionary<string, CopyPeriod>> ListAsync(KubeClient client, CancellationToken stopping)
    {
        KubeList all = await client.ListAsync(Resources.PersistentVolumeClaims, "", new ListOptions { MetadataOnly = true }, stopping);
        KubeObject[] annotated = [.. all.Items.Where(static claim => claim.Annotations.ContainsKey(Annotation))];
        Dictionary<string, CopyPeriod> periods = annotated
            .ToDictionary(static claim => $"{claim.Namespace}/{claim.Name}", static claim => new CopyPeriod(claim.Annotations[Annotation]));
        foreach (string space in periods.Where(static p => p.Value.Every is not null).Select(static p => p.Key.Split('/')[0]).ToHashSet())
        {
            ClaimUsers users = await ClaimUsers.ListAsync(client, space, periods.Keys, stopping);
            foreach (KubeObject pod in users.Pods.Concat(users.Planned))
            {
                string[] claims = [.. PodReferences.ClaimsOf(pod).Select(claim => $"{space}/{claim}")];
                IEnumerable<CopyPeriod> own = claims.Where(periods.ContainsKey).Select(claim => periods[claim]);
                if (own.Where(static period => period.Every is not null).MinBy(static period => period.Every) is { } shortest)
                {
                    Array.ForEach(claims, claim => periods.TryAdd(claim, shortest));
                }
            }
        }

        return periods;
    }
}
