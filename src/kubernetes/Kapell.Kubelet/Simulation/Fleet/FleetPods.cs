using System.Collections.Concurrent;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Client.Informers;
using Kapell.Client.Queues;
using Kapell.Core.Pods;
using Kapell.Kubelet.Model;
using Kapell.Kubelet.Pods;
using Kapell.Machinery;
using Microsoft.Extensions.Logging;

namespace Kapell.Kubelet.Simulation.Fleet;

/// <summary>Simulates the pods of all simulated nodes from one work queue, and reports their statuses as a kubelet would.</summary>
internal sealed class FleetPods : IReconciler<ObjectKey>
{
    private const int Workers = 128;
    private static readonly TimeSpan Slack = TimeSpan.FromMilliseconds(2);
    private readonly ConcurrentDictionary<string, FleetPod> _pods = new(StringComparer.Ordinal);
    private readonly FleetAddresses _addresses = new();
    private readonly KubeClient _client;
    private readonly FleetOptions _options;
    private readonly FleetMembers _members;
    private readonly SimulationRules _rules;
    private readonly TimeProvider _time;
    private readonly ILogger _log;
    private readonly Informer _informer;
    private readonly WorkQueue<ObjectKey> _queue;

    public FleetPods(KubeClient client, InformerFactory informers, FleetOptions options, FleetMembers members, SimulationRules rules,
        TimeProvider time, ILogger log)
    {
        (_client, _options, _members, _rules, _time, _log) = (client, options, members, rules, time, log);
        _queue = new WorkQueue<ObjectKey>(time);
        _informer = informers.For(Resources.Pods,
            new InformerOptions { FieldSelector = options.Alone.Length > 0 ? "spec.nodeName=" + options.Alone : "spec.nodeName!=" });
        _informer.AddHandler(new InformerHandler
        {
            OnAdded = Look, OnUpdated = (_, pod) => Look(pod), OnDeleted = Forget,
        });
    }

    public string Name => "simulated pods";

    public async Task RunAsync(CancellationToken stopping)
    {
        await _informer.WaitForSyncAsync(stopping);
        // Reserve the addresses of pods from an earlier run before any new pod is given one.
        foreach (KubeObject pod in _informer.List()
            .Where(p => NodeOf(p) >= 0 && !new Pod(p).IsTerminal && p.Status.Text("podIP").Length > 0))
        {
            _addresses.Keep(NodeOf(pod), pod.Status.Text("podIP"));
        }

        await new ReconcilerHost<ObjectKey>(this, _queue, _log).RunAsync(Workers, stopping);
    }

    public async Task<ReconcileResult> ReconcileAsync(ObjectKey key, CancellationToken cancellation)
    {
        if (_informer.Get(key) is not { } found || NodeOf(found) is not (>= 0 and int node))
        {
            return ReconcileResult.Done;
        }

        if (_pods.TryGetValue(found.Uid, out FleetPod? played) && played.SettledVersion == found.ResourceVersion)
        {
            return ReconcileResult.Done;
        }

        Pod pod = new(found);
        DateTimeOffset now = _time.GetUtcNow();
        if (pod.IsTerminal && !pod.IsDeleting)
        {
            return ReconcileResult.Done;
        }

        if (played is null)
        {
            _pods[pod.Uid] = played = Begin(pod, node, now);
        }

        (JsonObject status, DateTimeOffset? next) = played.Step(pod, FleetOptions.AddressOf(node), now);
        try
        {
            string text = status.ToJsonString();
            if (text != played.Sent || played.Server?.IsOverwrittenBy(found, () => status) == true)
            {
                JsonObject patch = new() { ["metadata"] = new JsonObject { ["uid"] = pod.Uid }, ["status"] = StatusPatch.Of(status) };
                KubeObject answer = await _client.PatchAsync(Resources.Pods, key, PatchKind.Strategic, patch, RequestOptions.For("status"),
                    cancellation);
                (played.Sent, played.Server) = (text, ServerStatus.Of(answer, status));
                played.SettledVersion = next is null && IsSettled(found, answer) ? answer.ResourceVersion : null;
            }

            if (pod.IsDeleting && played.IsGone(now))
            {
                await _client.DeleteAsync(Resources.Pods, key, new DeleteOptions { GracePeriodSeconds = 0, PreconditionUid = pod.Uid },
                    cancellation);
                return ReconcileResult.Done;
            }
        }
        catch (StatusException e) when (e.IsGoneOrReplaced)
        {
            return ReconcileResult.Done; // The pod was deleted or replaced.
        }

        return next is { } at ? ReconcileResult.After(at - now + Slack) : ReconcileResult.Done;
    }

    /// <summary>True if the patched pod is ready, and holds no change by another writer that the step before the patch missed.</summary>
    private static bool IsSettled(KubeObject stepped, KubeObject patched) => patched.IsReady() && !patched.IsDeleting
        && !patched.Spec.Has("readinessGates") && JsonElement.DeepEquals(stepped.Spec, patched.Spec);

    private FleetPod Begin(Pod pod, int node, DateTimeOffset now)
    {
        string before = pod.Object.Status.Text("podIP");
        if (before.Length > 0)
        {
            _addresses.Keep(node, before);
        }

        DateTimeOffset seen = DateTimeOffset.TryParse(pod.Object.Status.Text("startTime"),
            System.Globalization.CultureInfo.InvariantCulture, out DateTimeOffset start) ? start : now;
        FleetPod played = new(pod.HostNetwork ? "" : before.Length > 0 ? before : _addresses.Take(node) ?? "", _rules, seen);
        played.Adopt(pod);
        return played;
    }

    private int NodeOf(KubeObject pod) =>
        _options.NumberOf(pod.RawText("spec"u8, "nodeName"u8)) is var number && _members.Has(number) ? number : -1;

    private void Look(KubeObject pod)
    {
        if (NodeOf(pod) >= 0)
        {
            _queue.Add(pod.Key);
        }
    }

    private void Forget(KubeObject pod)
    {
        if (_pods.TryRemove(pod.Uid, out FleetPod? played) && played.Ip.Length > 0)
        {
            _addresses.GiveBack(_options.NumberOf(pod.Spec.Text("nodeName")), played.Ip);
        }
    }
}
