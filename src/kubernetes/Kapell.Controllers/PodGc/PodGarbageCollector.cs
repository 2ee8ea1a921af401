using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Client;
using Kapell.Client.Informers;
using Kapell.Controllers.Nodes;
using Kapell.Controllers.Running;
using Kapell.Controllers.Shared;
using Kapell.Core.Pods;
using Kapell.Machinery;
using Microsoft.Extensions.Logging;

namespace Kapell.Controllers.PodGc;

/// <summary>
/// Deletes terminated pods above the threshold, pods of deleted nodes, and terminating pods that are unscheduled or on an out-of-service
/// node.
/// </summary>
/// <remarks>Kubernetes: pkg/controller/podgc</remarks>
internal sealed class PodGarbageCollector(ControllerContext context) : IController
{
    private const string ByNode = TaintEvictionController.NodeIndex, ByEnd = "end", Ended = "ended", Deleting = "deleting";
    private static readonly TimeSpan Period = TimeSpan.FromSeconds(20);
    private static readonly TimeSpan Quarantine = TimeSpan.FromSeconds(40);
    private readonly KubeClient _client = context.ClientFor("pod-garbage-collector");
    private readonly Informer _pods = context.Informers.For(Resources.Pods);
    private readonly Informer _nodes = context.Informers.For(Resources.Nodes);
    private readonly TimeProvider _time = context.Time;
    private readonly ILogger _log = context.LogFor("pod-garbage-collector-controller");
    private readonly int _threshold = context.Options.TerminatedPodGcThreshold;
    private readonly Dictionary<string, long> _missingSince = new(StringComparer.Ordinal);

    public static IController Create(ControllerContext context)
    {
        // With these indexes, a round reads no pod that simply runs.
        PodGarbageCollector c = new(context);
        c._pods.AddIndex(ByNode, static p => [p.NodeName()]);
        c._pods.AddIndex(ByEnd, static p => (p.Phase() is not ("Pending" or "Running" or "Unknown"), p.IsDeleting) switch
        {
            (true, true) => [Ended, Deleting],
            (true, false) => [Ended],
            (false, true) => [Deleting],
            (false, false) => [],
        });
        return c;
    }

    public async Task RunAsync(CancellationToken cancellation)
    {
        await _pods.WaitForSyncAsync(cancellation);
        await _nodes.WaitForSyncAsync(cancellation);
        while (true)
        {
            try
            {
                await CollectAsync(cancellation);
            }
            catch (Exception e) when (!cancellation.IsCancellationRequested)
            {
                Log.Trouble(_log, "pod-garbage-collector-controller", ExceptionText.Of(e));
            }

            await _time.DelayAsync(Period, cancellation);
        }
    }

    private async Task CollectAsync(CancellationToken cancellation)
    {
        IReadOnlyList<KubeObject> ended = _pods.Store.ByIndex(ByEnd, Ended), deleting = _pods.Store.ByIndex(ByEnd, Deleting);
        int excess = _threshold > 0 ? ended.Count - _threshold : 0;
        IEnumerable<KubeObject> evictedFirst = ended.OrderBy(static p => p.Status.Text("reason") != "Evicted")
            .ThenBy(static p => p.Created()).ThenBy(static p => p.Name, StringComparer.Ordinal);
        foreach (KubeObject pod in evictedFirst.Take(excess))
        {
            await RemoveAsync(pod, null, cancellation);
        }

        foreach (KubeObject pod in await OrphansAsync(cancellation))
        {
            await RemoveAsync(pod, "PodGC: node no longer exists", cancellation);
        }

        // The out-of-service taint declares that a node is shut down, so no kubelet will finish terminating its pods (KEP-2268).
        foreach (KubeObject pod in deleting.Where(p => _nodes.Get(new ObjectKey("", p.NodeName()))?.IsOutOfService() == true))
        {
            await RemoveAsync(pod, null, cancellation);
        }

        foreach (KubeObject pod in deleting.Where(static p => p.NodeName().Length == 0))
        {
            await RemoveAsync(pod, null, cancellation);
        }
    }

    // A node is considered deleted once it has been missing from the cache for the quarantine period and a live GET confirms it.
    private async Task<List<KubeObject>> OrphansAsync(CancellationToken cancellation)
    {
        HashSet<string> missing = [.. _pods.Store.IndexValues(ByNode).Where(n => n.Length > 0 && _nodes.Get(new ObjectKey("", n)) is null)];
        foreach (string back in _missingSince.Keys.Where(n => !missing.Contains(n)).ToArray())
        {
            _missingSince.Remove(back);
        }

        List<KubeObject> orphans = [];
        foreach (string node in missing)
        {
            _missingSince.TryAdd(node, _time.GetTimestamp());
            if (_time.GetElapsedTime(_missingSince[node]) < Quarantine)
            {
                continue;
            }

            // Read before the GET: later pods may be on a new node of the same name.
            IReadOnlyList<KubeObject> pods = _pods.Store.ByIndex(ByNode, node);
            try
            {
                await _client.GetAsync(Resources.Nodes, new ObjectKey("", node), cancellation);
            }
            catch (StatusException e) when (e.IsNotFound)
            {
                orphans.AddRange(pods);
            }
        }

        return orphans;
    }

    private async Task RemoveAsync(KubeObject pod, string? disruption, CancellationToken cancellation)
    {
        try
        {
            // Mark the pod Failed before deleting it, because owners such as Jobs count terminal pods.
            // Kubernetes: pkg/controller/podgc/gc_controller.go markFailedAndDeletePod
            if (!pod.IsFinished())
            {
                JsonObject patch = disruption is null ? new JsonObject { ["metadata"] = new JsonObject { ["uid"] = pod.Uid } }
                    : DisruptionTarget.Patch(pod, "DeletionByPodGC", disruption, _time.GetUtcNow());
                patch.Child("status")["phase"] = "Failed";
                await _client.PatchAsync(Resources.Pods, pod.Key, PatchKind.Strategic, patch, RequestOptions.For("status"), cancellation);
            }

            await _client.DeleteAsync(Resources.Pods, pod.Key, new DeleteOptions { GracePeriodSeconds = 0, PreconditionUid = pod.Uid },
                cancellation);
        }
        catch (StatusException e) when (e.IsGoneOrReplaced || e.IsConflict)
        {
            // The pod was already deleted or recreated.
        }
        catch (StatusException e)
        {
            Log.Trouble(_log, "pod-garbage-collector-controller", $"pod {pod.Key} stays until the next round: {e.Message}");
        }
    }
}
