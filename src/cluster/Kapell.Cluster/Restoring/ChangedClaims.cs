using Kapell.Base;
using Kapell.Client;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Objects;
using Kapell.Cluster.Volumes;
using Kapell.Lifecycle;
using Kapell.Machinery;

namespace Kapell.Cluster.Restoring;

/// <summary>The claims whose files <c>kapell restore --only</c> has changed, or would in a dry run.</summary>
internal sealed class ChangedClaims(SavedGroups groups, KubeClient live, BackupVolumes files, bool isDryRun)
{
    /// <summary>The claims that have got the backup's files.</summary>
    public List<LocalClaim> Rewound { get; } = [];

    /// <summary>The existing claims that have got a new folder. Their running pods still have the former one mounted.</summary>
    public List<LocalClaim> Refilled { get; } = [];

    /// <summary>Warns of files that may not fit together, and restarts the pods of the refilled claims.</summary>
    public async Task SettleAsync(RestoreReport report, CancellationToken stopping)
    {
        foreach (LocalClaim claim in Rewound)
        {
            if (await FindMixAsync(claim, stopping) is { } warning)
            {
                report.Note(claim.Name, warning);
            }
        }

        KubeObject[] users = Refilled.Count == 0 ? [] : await new ClaimGroup(Refilled, []).ListPodsAsync(live, stopping);
        foreach (KubeObject pod in users.Where(static pod => HasRunningContainer(pod) && !pod.IsDeleting))
        {
            report.Note($"pods/{pod.Name}", await RestartAsync(pod, stopping));
        }
    }

    private static bool HasRunningContainer(KubeObject pod) => pod.Status.Text("phase") == "Running"
        || pod.Status.Items("initContainerStatuses").Any(static container => container.Get("state").Has("running"));

    /// <returns>A warning if the claim has got the backup's files beside a claim of its pod with newer ones.</returns>
    private async Task<string?> FindMixAsync(LocalClaim claim, CancellationToken stopping)
    {
        List<string> newer = [];
        KubeObject[] companions = await groups.CompanionsAsync(claim, stopping);
        foreach (KubeObject other in companions.Where(other => files.IsSaved(other.Name)))
        {
            if (!Rewound.Exists(rewound => rewound.Volume == other.Name)
                && await BackupObjects.FindAsync(live, Resources.PersistentVolumes, other.Key, stopping) is not null)
            {
                newer.Add(LocalClaims.Of(other)!.Name);
            }
        }

        IEnumerable<string> copied = companions.Where(other => files.IsSaved(other.Name) || files.Empty.Contains(other.Name))
            .Select(static other => LocalClaims.Of(other)!.Name);
        return newer.Count == 0 ? null
            : $"warning: its pod also uses {string.Join(" and ", newer)}, whose files may be newer. If they must fit together, as a "
                + $"database and its log: kapell volumes restore {claim.Name} {string.Join(' ', copied)} --at TIME";
    }

    /// <returns>The pod's line for the report.</returns>
    private async Task<string> RestartAsync(KubeObject pod, CancellationToken stopping)
    {
        try
        {
            await HeldClaims.RefuseIrreplaceableAsync(live, pod, stopping);
            await live.DeleteAsync(Resources.Pods, pod.Key, new() { PreconditionUid = pod.Uid, DryRun = isDryRun }, stopping);
            return "it restarts, to see the restored files";
        }
        catch (Exception e) when (e is UpException || Polling.IsTransient(e, stopping))
        {
            return "warning: it still has the former folder, so its node kills its containers within two minutes. "
                + $"It is not restarted now: {ProblemException.Inline(e)}";
        }
    }
}
