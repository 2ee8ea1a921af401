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

    /// <summary>Lists the periods by NAMESPACE/NAME. A claim without the annotation has the shortest one of its group.</summary>
    public static async Task<Dictionary<string, CopyPeriod>> ListAsync(KubeClient client, CancellationToken stopping)
    {
        KubeList all = await client.ListAsync(Resources.PersistentVolumeClaims, "", new ListOptions { MetadataOnly = true }, stopping);
        KubeObject[] annotated = [.. all.Items.Where(static claim => claim.Annotations.ContainsKey(Annotation))];
        Dictionary<string, CopyPeriod> periods = annotated
            .ToDictionary(static claim => $"{claim.Namespace}/{claim.Name}", static claim => new CopyPeriod(claim.Annotations[Annotation]));
        string[] names = [.. all.Items.Select(static claim => $"{claim.Key}")];
        string[] periodic = [.. periods.Keys.Where(claim => periods[claim].Every is not null).OrderBy(claim => periods[claim].Every)];
        foreach (IGrouping<string, string> space in periodic.GroupBy(static claim => claim.Split('/')[0]))
        {
            ClaimUsers users = await ClaimUsers.ListAsync(client, space.Key, names, stopping);
            Spread(periods, space, users.Pods.Concat(users.Planned));
        }

        return periods;
    }

    /// <summary>Passes periods on from pod to pod, as copies group their claims. A claim that is left out passes them on too.</summary>
    /// <param name="periodic">The claims with a period of their own, the shortest first.</param>
    internal static void Spread(Dictionary<string, CopyPeriod> periods, IEnumerable<string> periodic, IEnumerable<KubeObject> pods)
    {
        ILookup<string, string> companions = (
            from pod in pods
            let claims = PodReferences.ClaimsOf(pod).Select(claim => $"{pod.Namespace}/{claim}").ToArray()
            from claim in claims
            from other in claims
            select (claim, other)).ToLookup(static pair => pair.claim, static pair => pair.other);
        HashSet<string> reached = [];
        foreach (string first in periodic.Where(reached.Add))
        {
            Queue<string> found = new([first]);
            while (found.TryDequeue(out string? claim))
            {
                periods.TryAdd(claim, periods[first]);
                foreach (string other in companions[claim].Where(reached.Add))
                {
                    found.Enqueue(other);
                }
            }
        }
    }
}
