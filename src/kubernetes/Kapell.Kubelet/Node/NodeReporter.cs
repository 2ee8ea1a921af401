using System.Runtime.Versioning;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Component;
using Kapell.Kubelet.Pods;
using Kapell.Kubelet.Runtime;
using Kapell.Machinery;

namespace Kapell.Kubelet.Node;

/// <summary>Registers the node and keeps its status up to date.</summary>
[SupportedOSPlatform("linux")]
internal sealed class NodeReporter(RuntimeMonitor runtime, PodServices services, KubeClient client, KubeletOptions options)
{
    private static readonly TimeSpan NotReadyLookEvery = TimeSpan.FromMilliseconds(500);
    private static readonly TimeSpan FirstLookWithin = TimeSpan.FromSeconds(2);
    private static readonly TimeSpan RetryMin = TimeSpan.FromMilliseconds(100);
    private static readonly TimeSpan RetryMax = TimeSpan.FromSeconds(3);
    private readonly KubeletEvents _events = services.Events;
    private readonly TimeProvider _time = services.Time;
    private IReadOnlySet<string> _pressures = new HashSet<string>();
    private JsonElement _previous;
    private DateTimeOffset _sentAt;
    private string _sentShape = "";
    private JsonObject _sent = [];
    private ServerStatus? _server;
    private bool _wasReady;
    private string? _labelledUid; // of the Node that has got this kubelet's labels; null without --register-node

    public async Task RunAsync(CancellationToken cancellation)
    {
        _events.Node("Normal", "Starting", "Starting kubelet.");
        bool registered = !options.RegisterNode;
        TimeSpan pause = RetryMin;
        await Task.WhenAny(runtime.Looked, _time.DelayAsync(FirstLookWithin, cancellation)); // to register as Ready if healthy
        while (true)
        {
            TimeSpan wait;
            Task changed = services.NodeChanged.Next;
            try
            {
                if (!registered)
                {
                    await RegisterAsync(cancellation);
                    registered = true;
                }

                RuntimeHealth health =
                    services.IsShuttingDown ? runtime.Health with { Ready = false, NotReadyMessage = "node is shutting down" }
                        : runtime.Health;
                await SendAsync(health, cancellation);
                pause = RetryMin;
                wait = health.Ready ? options.StatusEvery : NotReadyLookEvery;
            }
            catch (Exception e) when (!cancellation.IsCancellationRequested)
            {
                Log.TaskFailed(services.Logger, "updating the node's status", Log.Text(e));
                registered = registered && e is not StatusException { IsNotFound: true };
                wait = pause;
                pause = pause * 2 < RetryMax ? pause * 2 : RetryMax;
            }

            await await Task.WhenAny(_time.DelayAsync(wait, cancellation), changed);
        }
    }

    private async Task RegisterAsync(CancellationToken cancellation)
    {
        JsonObject node = NodeObject.New(options, services.Machine);
        JsonObject withStatus = (JsonObject)node.DeepClone();
        withStatus["status"] = NodeObject.Status(options, services.Machine, runtime.Health, services.RuntimeAbilities, [], LookAtPressure(),
            default,
            _time.GetUtcNow());
        try
        {
            KubeObject created = await client.CreateAsync(Resources.Nodes, "", withStatus, cancellation);
            (_previous, _labelledUid) = (created.Status, created.Uid);
            Log.Registered(services.Logger, options.NodeName);
        }
        catch (StatusException)
        {
            // Admission comes before the check for an existing node, so a webhook that is down hides AlreadyExists.
            if (await client.FindAsync(Resources.Nodes, new ObjectKey("", options.NodeName), cancellation) is not { } there)
            {
                throw;
            }

            _previous = there.Status;
            await LabelAsync(there, cancellation);
        }
    }

    /// <summary>Adds the kubelet's labels to a Node object that already exists. Other labels are not changed.</summary>
    /// <remarks>Kubernetes: pkg/kubelet/kubelet_node_status.go updateDefaultLabels</remarks>
    private async Task LabelAsync(KubeObject there, CancellationToken cancellation)
    {
        JsonObject labels = (JsonObject)NodeObject.New(options, services.Machine)["metadata"]!["labels"]!;
        if (labels.Any(l => there.Labels.GetValueOrDefault(l.Key, "\0") != (string?)l.Value))
        {
            JsonObject patch = new() { ["metadata"] = new JsonObject { ["labels"] = labels.DeepClone() } };
            await client.PatchAsync(Resources.Nodes, there.Key, PatchKind.Merge, patch, cancellation);
        }

        _labelledUid = there.Uid;
    }

    private async Task SendAsync(RuntimeHealth health, CancellationToken cancellation)
    {
        DateTimeOffset now = _time.GetUtcNow();
        // Read the node first, because other components also write to its status.
        KubeObject there = await client.GetAsync(Resources.Nodes, new ObjectKey("", options.NodeName), cancellation);
        if (_labelledUid is not null && _labelledUid != there.Uid)
        {
            await LabelAsync(there, cancellation); // The Node was deleted and created again between two reports.
        }

        _previous = there.Status;
        JsonObject status = NodeObject.Status(options, services.Machine, health, services.RuntimeAbilities, runtime.Images,
            LookAtPressure(), _previous, now);
        foreach ((string resource, int capacity, int allocatable) in services.DevicePlugins.Counts())
        {
            (status["capacity"]![resource], status["allocatable"]![resource]) = ($"{capacity}", $"{allocatable}");
        }

        // The attach/detach controller does not detach a volume while it is listed in volumesInUse.
        status["volumesInUse"] = new JsonArray(
            [.. services.CsiVolumes.InUse().Select(static v => (JsonNode)$"kubernetes.io/csi/{v.Driver}^{v.Handle}")]);
        string shape = Shape(status);
        if (shape == _sentShape && (now - _sentAt).Duration() < options.ReportEvery
            && _server?.IsOverwrittenBy(there, () => _sent) == false)
        {
            return;
        }

        JsonObject patch = new() { ["status"] = StatusPatch.Of(status) };
        KubeObject answer = await client.PatchAsync(
            Resources.Nodes, new ObjectKey("", options.NodeName), PatchKind.Strategic, patch, RequestOptions.For("status"), cancellation);
        _previous = answer.Status;
        (_sentShape, _sentAt, _sent, _server) = (shape, now, status, ServerStatus.Of(answer, status));
        if (health.Ready != _wasReady)
        {
            _wasReady = health.Ready;
            _events.Node("Normal", health.Ready ? "NodeReady" : "NodeNotReady",
                $"Node {options.NodeName} status is now: {(health.Ready ? "NodeReady" : "NodeNotReady")}");
        }
    }

    private IReadOnlySet<string> LookAtPressure()
    {
        IReadOnlySet<string> now = services.Pressure.Look(services.Signals()).Conditions;
        foreach (string pressure in now.Except(_pressures))
        {
            _events.Node("Warning", "NodeHas" + pressure,
                $"Node {options.NodeName} status is now: NodeHas{pressure}. New pods may be rejected");
        }

        foreach (string pressure in _pressures.Except(now))
        {
            _events.Node("Normal", "NodeHasNo" + pressure, $"Node {options.NodeName} status is now: NodeHasNo{pressure}");
        }

        return _pressures = now;
    }

    // The status without its heartbeat times, for change detection.
    private static string Shape(JsonObject status)
    {
        JsonObject copy = (JsonObject)status.DeepClone();
        foreach (JsonNode? condition in (JsonArray)copy["conditions"]!)
        {
            ((JsonObject)condition!).Remove("lastHeartbeatTime");
        }

        return copy.ToJsonString();
    }
}
