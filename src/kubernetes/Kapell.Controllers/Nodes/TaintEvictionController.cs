using System.Collections.Concurrent;
using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Client.Events;
using Kapell.Client.Informers;
using Kapell.Client.Queues;
using Kapell.Controllers.Running;
using Kapell.Controllers.Shared;
using Kapell.Core.Pods;
using Kapell.Machinery;

namespace Kapell.Controllers.Nodes;

/// <summary>Evicts pods that do not tolerate a NoExecute taint of their node, or whose tolerationSeconds have expired.</summary>
/// <remarks>Kubernetes: pkg/controller/tainteviction</remarks>
internal sealed class TaintEvictionController : IReconciler<ObjectKey>
{
    public const string NodeIndex = "node";
    private const string Reason = "DeletionByTaintManager";
    private readonly KubeClient _client;
    private readonly EventRecorder _events;
    private readonly Informer _pods;
    private readonly Informer _nodes;
    private readonly WorkQueue<ObjectKey> _queue;
    private readonly TimeProvider _time;
    private readonly FailoverSeconds? _failover;
    private readonly ConcurrentDictionary<ObjectKey, (string Uid, Countdown Countdown)> _running = new();

    private TaintEvictionController(ControllerContext context)
    {
        _client = context.ClientFor("node-controller");
        _events = context.RecorderFor("taint-eviction-controller", _client);
        _time = context.Time;
        if (context.Options.FailoverAfter is { } after)
        {
            // An unreachable node gets its taint only after the grace period.
            _failover = new((long)after.TotalSeconds, (long)(after - context.Options.NodeMonitorGracePeriod).TotalSeconds);
        }

        _pods = context.Informers.For(Resources.Pods);
        _nodes = context.Informers.For(Resources.Nodes);
        _pods.AddIndex(NodeIndex, p => [p.NodeName()]);
        _queue = context.Queue();
        _pods.AddHandler(new InformerHandler
        {
            OnAdded = p => _queue.Add(p.Key),
            OnDeleted = p => _queue.Add(p.Key),
            OnUpdated = (old, p) =>
            {
                if (old.Uid != p.Uid || old.NodeName() != p.NodeName()
                    || old.Spec.Get("tolerations").ToString() != p.Spec.Get("tolerations").ToString())
                {
                    _queue.Add(p.Key);
                }
            },
        });
        _nodes.AddHandler(new InformerHandler
        {
            OnAdded = AddPods,
            OnDeleted = AddPods,
            OnUpdated = (old, n) =>
            {
                if (string.Concat(NodeTaints.NoExecute(old)) != string.Concat(NodeTaints.NoExecute(n)))
                {
                    AddPods(n);
                }
            },
        });
    }

    public string Name => "taint-eviction-controller";

    public static IController Create(ControllerContext context)
    {
        TaintEvictionController c = new(context);
        return new QueueController<ObjectKey>(c, c._queue, 4, [c._pods, c._nodes], context.LogFor(c.Name));
    }

    public async Task<ReconcileResult> ReconcileAsync(ObjectKey key, CancellationToken cancellation)
    {
        _running.TryRemove(key, out (string Uid, Countdown Countdown) earlier);
        if (_pods.Get(key) is not { } pod || _nodes.Get(new ObjectKey("", pod.NodeName())) is not { } node)
        {
            return ReconcileResult.Done;
        }

        DateTimeOffset now = _time.GetSteadyNow();
        Countdown? running = earlier.Uid == pod.Uid ? earlier.Countdown : null;
        if (NodeTaints.Eviction(pod, node, now, running, _failover) is not { } countdown)
        {
            if (running?.End > now)
            {
                _events.Normal(pod, "TaintManagerEviction", $"Cancelling deletion of Pod {pod.Key}");
            }

            return ReconcileResult.Done;
        }

        _running[key] = (pod.Uid, countdown);
        if (countdown.End > now)
        {
            return ReconcileResult.After(countdown.End - now);
        }

        // A terminating pod gets the condition too, since a Job's failure policy reads it.
        if (pod.IsDeleting && pod.Condition("DisruptionTarget").Text("reason") == Reason)
        {
            return ReconcileResult.Done;
        }

        _events.Normal(pod, "TaintManagerEviction", $"Marking for deletion Pod {pod.Key}");
        await EvictAsync(pod, cancellation);
        return ReconcileResult.Done;
    }

    private async Task EvictAsync(KubeObject pod, CancellationToken cancellation)
    {
        try
        {
            JsonObject patch = DisruptionTarget.Patch(pod, Reason, "Taint manager: deleting due to NoExecute taint", _time.GetUtcNow());
            await _client.PatchAsync(Resources.Pods, pod.Key, PatchKind.Strategic, patch, RequestOptions.For("status"), cancellation);
            await _client.DeleteAsync(Resources.Pods, pod.Key, new DeleteOptions { PreconditionUid = pod.Uid }, cancellation);
        }
        catch (StatusException e) when (e.IsGoneOrReplaced)
        {
            // The pod was already deleted or recreated.
        }
    }

    private void AddPods(KubeObject node)
    {
        foreach (KubeObject pod in _pods.Store.ByIndex(NodeIndex, node.Name))
        {
            _queue.Add(pod.Key);
        }
    }
}
