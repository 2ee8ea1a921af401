using System.Collections.Concurrent;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Client.Events;
using Kapell.Client.Informers;
using Kapell.Client.Queues;
using Kapell.Controllers.Running;
using Kapell.Controllers.Shared;
using Kapell.Core.Pods;
using Kapell.Machinery;
using Microsoft.Extensions.Logging;

namespace Kapell.Controllers.Nodes;

/// <summary>
/// Monitors node heartbeats (Lease or status). Without them a node's conditions become Unknown and its pods not ready; conditions are
/// mirrored as taints. Heartbeats are timed by this process's clock, because node clocks are not trusted.
/// </summary>
/// <remarks>Kubernetes: pkg/controller/nodelifecycle</remarks>
internal sealed class NodeLifecycleController : IReconciler<ObjectKey>, IController
{
    private const string LeaseNamespace = "kube-node-lease";
    private static readonly string[] Watched = ["Ready", "MemoryPressure", "DiskPressure", "PIDPressure"];
    private readonly KubeClient _client;
    private readonly KubeClient _leaseReader;
    private readonly EventRecorder _events;
    private readonly Informer _nodes;
    private readonly Informer _leases;
    private readonly Informer _pods;
    private readonly WorkQueue<ObjectKey> _queue;
    private readonly TimeProvider _time;
    private readonly ControllerOptions _options;
    private readonly ILogger _log;
    private readonly ZoneEvictions _evictions;
    private readonly Lock _gate = new(); // guards the map
    private readonly Dictionary<string, (string Beat, long At)> _beats = new(StringComparer.Ordinal);
    private readonly Dictionary<string, KubeObject> _greeted = new(StringComparer.Ordinal); // under _gate
    private readonly Dictionary<string, HashSet<string>> _marked = new(StringComparer.Ordinal); // under _gate; node to uids of pods
    private readonly Dictionary<string, string> _liveRenewals = new(StringComparer.Ordinal); // under _gate; by node
    private readonly ConcurrentDictionary<string, (KubeObject Node, string Heartbeats)> _healthy = new(StringComparer.Ordinal);
    private long _lookedAt; // under _gate

    private NodeLifecycleController(ControllerContext context)
    {
        _client = context.ClientFor("node-controller");
        _leaseReader = context.RootClientFor("node-controller"); // the role node-controller of older servers cannot read leases
        _events = context.RecorderFor("node-controller", _client);
        _time = context.Time;
        _options = context.Options;
        _evictions = new ZoneEvictions(context.Options.Evictions, context.Time);
        _log = context.LogFor(Name);
        _nodes = context.Informers.For(Resources.Nodes);
        _pods = context.Informers.For(Resources.Pods);
        _leases = context.Informers.For(Resources.Leases, new InformerOptions { Namespace = LeaseNamespace });
        _pods.AddIndex(TaintEvictionController.NodeIndex, p => [p.NodeName()]);
        _queue = context.Queue();
        _nodes.AddHandler(InformerHandler.ForAll(n => _queue.Add(n.Key)));
    }

    public string Name => "node-lifecycle-controller";

    public static IController Create(ControllerContext context) => new NodeLifecycleController(context);

    public async Task RunAsync(CancellationToken cancellation)
    {
        await _nodes.WaitForSyncAsync(cancellation);
        await _leases.WaitForSyncAsync(cancellation);
        await _pods.WaitForSyncAsync(cancellation);
        Task workers = new ReconcilerHost<ObjectKey>(this, _queue, _log).RunAsync(2, cancellation);
        while (!workers.IsCompleted)
        {
            foreach (KubeObject node in _nodes.List())
            {
                _queue.Add(node.Key);
            }

            await _time.DelayAsync(_options.NodeMonitorPeriod, cancellation);
        }

        await workers;
    }

    public async Task<ReconcileResult> ReconcileAsync(ObjectKey key, CancellationToken cancellation)
    {
        if (_nodes.Get(key) is not { } node)
        {
            Forget(key.Name);
            return ReconcileResult.Done;
        }

        // A ready node with the right taints is not read again until it changes or falls silent.
        if (_healthy.TryGetValue(key.Name, out (KubeObject Node, string Heartbeats) known) && ReferenceEquals(known.Node, node))
        {
            TimeSpan left = _options.NodeMonitorGracePeriod - Silence(node, known.Heartbeats);
            if (left >= TimeSpan.Zero)
            {
                return ReconcileResult.After(left + TimeSpan.FromSeconds(1));
            }
        }

        _healthy.TryRemove(key.Name, out _);
        Greet(node);

        bool reported = node.Condition("Ready").ValueKind == JsonValueKind.Object;
        TimeSpan grace = reported ? _options.NodeMonitorGracePeriod : _options.NodeStartupGracePeriod;
        string heartbeats = string.Join('|', node.Status.Items("conditions").Where(static c => c.Text("status") != "Unknown")
            .Select(static c => c.Text("lastHeartbeatTime")));
        TimeSpan silent = Silence(node, heartbeats);
        if (silent > grace && SilentStatus(node, _time.GetUtcNow()) is { } status)
        {
            if (await IsRenewedAsync(node, cancellation))
            {
                return ReconcileResult.Done;
            }

            JsonObject json = node.ToNode();
            json["status"] = status;
            node = await _client.UpdateStatusAsync(Resources.Nodes, key, json, cancellation);
            _events.Normal(node, "NodeNotReady", $"Node {node.Name} status is now: NodeNotReady");
        }

        // A kubelet that reports its node as not ready still reports its pods, which may go on serving.
        if (reported && node.Condition("Ready").Text("status") == "Unknown")
        {
            await MarkPodsNotReadyAsync(node, cancellation);
        }
        else
        {
            lock (_gate)
            {
                _marked.Remove(key.Name);
            }
        }

        // A node without a Ready condition gets no NoExecute taint, so it must not use up its zone's eviction rate.
        bool mayEvict = node.Condition("Ready").Text("status") is not ("True" or "") && MayEvict(node);
        if (NodeTaints.Corrected(node, NodeTaints.Wanted(node, mayEvict), _time.GetUtcNow()) is { } taints)
        {
            JsonObject patch = new()
            {
                ["metadata"] = new JsonObject { ["uid"] = node.Uid, ["resourceVersion"] = node.ResourceVersion },
                ["spec"] = new JsonObject { ["taints"] = taints.Count > 0 ? taints : null },
            };
            await _client.PatchAsync(Resources.Nodes, key, PatchKind.Merge, patch, cancellation);
        }
        else if (ObjectConditions.IsReady(node))
        {
            _healthy[key.Name] = (node, heartbeats);
        }

        return silent <= grace ? ReconcileResult.After(grace - silent + TimeSpan.FromSeconds(1)) : ReconcileResult.Done;
    }

    /// <summary>Returns the status with Unknown conditions for a node that stopped reporting, or null if it has them already.</summary>
    internal static JsonObject? SilentStatus(KubeObject node, DateTimeOffset now)
    {
        JsonObject status = node.Status.Object();
        bool changed = false;
        foreach (string type in Watched)
        {
            JsonObject? condition = Conditions.Find(status, type);
            if (condition is null)
            {
                Conditions.Set(status, type, "Unknown", "NodeStatusNeverUpdated", "Kubelet never posted node status.", now,
                    withUpdateTime: false);
                changed = true;
            }
            else if (Conditions.Text(condition, "status") != "Unknown")
            {
                string heartbeat = Conditions.Text(condition, "lastHeartbeatTime");
                Conditions.Set(status, type, "Unknown", "NodeStatusUnknown", "Kubelet stopped posting node status.", now,
                    withUpdateTime: false);
                Conditions.Find(status, type)!.SetOrRemove("lastHeartbeatTime", heartbeat); // just set
                changed = true;
            }
        }

        return changed ? status : null;
    }

    private void Greet(KubeObject node)
    {
        bool isNew;
        lock (_gate)
        {
            isNew = !_greeted.TryGetValue(node.Name, out KubeObject? before) || before.Uid != node.Uid;
            _greeted[node.Name] = node;
        }

        if (isNew)
        {
            _events.Normal(node, "RegisteredNode", $"Node {node.Name} event: Registered Node {node.Name} in Controller");
        }
    }

    private void Forget(string name)
    {
        _healthy.TryRemove(name, out _);
        KubeObject? gone;
        lock (_gate)
        {
            _beats.Remove(name);
            _liveRenewals.Remove(name);
            _marked.Remove(name);
            _greeted.Remove(name, out gone);
        }

        if (gone is not null)
        {
            _events.Normal(gone, "RemovingNode", $"Node {name} event: Removing Node {name} from Controller");
        }
    }

    /// <summary>
    /// True if the node may have a NoExecute taint. An existing one is kept without rate limiting, as long as another node is ready.
    /// </summary>
    private bool MayEvict(KubeObject node)
    {
        KubeObject[] all = [.. _nodes.List().Where(static n => !n.Labels.ContainsKey("node.kubernetes.io/exclude-disruption"))];
        bool anyUp = all.Any(n => n.Name != node.Name && ObjectConditions.IsReady(n));
        return anyUp && (node.Spec.Items("taints").Any(static t => NodeTaints.DrivesAway(t)) || _evictions.Allows(node, all));
    }

    /// <summary>
    /// Reads the node's Lease from the API server, because a stalled watch makes healthy nodes look silent. A renewal that has not been
    /// seen yet starts the grace period again.
    /// </summary>
    private async Task<bool> IsRenewedAsync(KubeObject node, CancellationToken cancellation)
    {
        KubeList live = await _leaseReader.ListAsync(Resources.Leases, LeaseNamespace,
            new ListOptions { FieldSelector = "metadata.name=" + node.Name }, cancellation);
        string renewed = live.Items.Count > 0 ? live.Items[0].Spec.Text("renewTime") : "";
        string? cached = _leases.Get(new ObjectKey(LeaseNamespace, node.Name))?.Spec.Text("renewTime");
        lock (_gate)
        {
            if (renewed.Length == 0 || renewed == cached || renewed == _liveRenewals.GetValueOrDefault(node.Name))
            {
                return false;
            }

            _liveRenewals[node.Name] = renewed;
            _beats.Remove(node.Name);
            return true;
        }
    }

    private TimeSpan Silence(KubeObject node, string heartbeats)
    {
        KubeObject? lease = _leases.Get(new ObjectKey(LeaseNamespace, node.Name));
        string beat = string.Concat(lease?.Spec.Text("renewTime"), "|", heartbeats);
        lock (_gate)
        {
            ForgetSleep();
            if (!_beats.TryGetValue(node.Name, out (string Beat, long At) last) || (last.Beat != beat && !IsOnlyOurs(last.Beat, beat)))
            {
                _beats[node.Name] = last = (beat, _time.GetTimestamp());
            }

            return _time.GetElapsedTime(last.At);
        }
    }

    // Nodes are checked every few seconds. A longer gap means that this process was suspended, so the gap is not counted as missed
    // heartbeats.
    private void ForgetSleep()
    {
        long now = _time.GetTimestamp();
        long gap = now - _lookedAt;
        if (_time.GetElapsedTime(_lookedAt, now) > _options.NodeMonitorGracePeriod / 2)
        {
            foreach ((string node, (string beat, long at)) in _beats.ToArray())
            {
                _beats[node] = (beat, at + gap);
            }
        }

        _lookedAt = now;
    }

    // Our own write of Unknown removes heartbeat times from the compared text. A subset of the old times is not a heartbeat.
    private static bool IsOnlyOurs(string before, string now) => now.Split('|').All(t => before.Split('|').Contains(t));

    /// <summary>Marks each pod not ready only once per outage, so that a status from a reconnected kubelet is not overwritten.</summary>
    private async Task MarkPodsNotReadyAsync(KubeObject node, CancellationToken cancellation)
    {
        HashSet<string> marked;
        lock (_gate)
        {
            if (!_marked.TryGetValue(node.Name, out HashSet<string>? known))
            {
                _marked.Add(node.Name, known = new(StringComparer.Ordinal));
            }

            marked = known; // safe outside the lock: only one worker processes a node at a time
        }

        foreach (KubeObject pod in _pods.Store.ByIndex(TaintEvictionController.NodeIndex, node.Name))
        {
            if (!pod.IsReady() || marked.Contains(pod.Uid))
            {
                continue;
            }

            JsonObject patch = new()
            {
                ["metadata"] = new JsonObject { ["uid"] = pod.Uid },
                ["status"] = new JsonObject
                {
                    ["conditions"] = new JsonArray(new JsonObject
                    {
                        ["type"] = "Ready", ["status"] = "False", ["lastTransitionTime"] = Times.Text(_time.GetUtcNow()),
                    }),
                },
            };
            try
            {
                await _client.PatchAsync(Resources.Pods, pod.Key, PatchKind.Strategic, patch, RequestOptions.For("status"), cancellation);
                marked.Add(pod.Uid);
                _events.Warning(pod, "NodeNotReady", "Node is not ready");
            }
            catch (StatusException e) when (e.IsGoneOrReplaced || e.IsConflict)
            {
                // The pod was deleted or recreated, so there is nothing to mark.
            }
        }
    }
}
