using Kapell.Client;
using Kapell.Cluster.DataFolder;
using Kapell.Core.Pods;
using Kapell.Machinery;

namespace Kapell.Cluster.Restoring;

/// <summary>
/// Finds the dependents that a workload's controller cannot create again, because the workload has only its newest template. A paused,
/// stuck or partitioned rollout serves from an earlier one, and <c>kubectl rollout undo</c> needs them too.
/// </summary>
internal static class RolloutState
{
    private static readonly TimeSpan PodsWithin = TimeSpan.FromMinutes(2);

    /// <returns>The workload that needs the object; null for any other object.</returns>
    public static BackupObject? WorkloadOf(BackupObject item, IReadOnlyList<BackupObject> all)
    {
        if (item.Resource.BuiltIn is not ("replicasets" or "controllerrevisions" or "pods") || item.Value.IsDeleting)
        {
            return null;
        }

        string uid = item.Owners.FirstOrDefault(static owner => owner.Bool("controller")).Text("uid");
        BackupObject? workload = all.FirstOrDefault(
            o => o.Resource.BuiltIn is "deployments" or "statefulsets" or "daemonsets" && o.Value.Uid == uid);
        return workload is not null && (item.Resource.BuiltIn != "pods" || ServesEarlierRevision(item.Value, workload, all)) ? workload
            : null;
    }

    /// <summary>Waits until a workload's restored pods are available again.</summary>
    /// <returns>Why a pod is not available in time; null if all are.</returns>
    public static async Task<string?> AwaitPodsAsync(
        KubeClient live, BackupObject workload, KubeObject[] pods, TimeProvider time, CancellationToken stopping)
    {
        async Task<string?> WhichWaitsAsync()
        {
            foreach (KubeObject pod in pods)
            {
                if ((await BackupObjects.FindAsync(live, Resources.Pods, pod.Key, stopping))?.IsReady() != true)
                {
                    return pod.Name;
                }
            }

            return null;
        }

        try
        {
            await new Polling(time, PodsWithin) { Interval = TimeSpan.FromSeconds(1) }
                .UntilAsync("a pod of its earlier revision is not ready", "", WhichWaitsAsync, stopping);
        }
        catch (UpException e)
        {
            return e.Why;
        }

        await time.DelayAsync(TimeSpan.FromSeconds(Math.Min(workload.Value.Spec.Long("minReadySeconds"), 600)), stopping);
        return null;
    }

    /// <summary>A StatefulSet or DaemonSet creates missing pods from its newest revision, also while that does not work.</summary>
    private static bool ServesEarlierRevision(KubeObject pod, BackupObject workload, IReadOnlyList<BackupObject> all)
    {
        BackupObject? newest = all.Where(o => o.Resource.BuiltIn == "controllerrevisions" && BackupObjects.BelongsTo(o, workload))
            .MaxBy(static o => o.Value.Root.Long("revision"));

        // The label is the revision's name in a StatefulSet, and the end of that name in a DaemonSet.
        return newest is not null && pod.Labels.GetValueOrDefault("controller-revision-hash") is { } hash
            && !newest.Value.Name.EndsWith(hash, StringComparison.Ordinal) && pod.Status.Text("phase") == "Running";
    }
}
