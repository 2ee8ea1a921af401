using System.Net;
using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Kubelet;
using Kapell.Kubelet.Cri;
using Kapell.Kubelet.Cri.V1;
using Kapell.Kubelet.Model;
using Kapell.Kubelet.Node;
using Kapell.Kubelet.Pods;
using Kapell.Kubelet.Probing;
using Kapell.Kubelet.Runtime;
using Kapell.Kubelet.Simulation;
using Kapell.Kubelet.Tracing;
using Kapell.Machinery;

namespace Kapell.Kube.Tests.Kubelet;

/// <summary>The kubelet's components on a simulated runtime, without an API server. Tests pass in pods and read their statuses.</summary>
internal sealed class KubeletFixture : IAsyncDisposable
{
    private readonly CancellationTokenSource _stop = new();
    private readonly DirectoryInfo _folder = Directory.CreateTempSubdirectory("kapell-kubelet-");
    private readonly Task _running;
    private readonly List<Task> _parts = [];
    private readonly IHandlers _handlers;

    public KubeletFixture(SimulationRules? rules = null, Func<KubeletOptions, KubeletOptions>? change = null, KubeletTraces? traces = null)
    {
        KubeletOptions options = new()
        {
            NodeName = "n1", NodeIps = ["192.0.2.1"], RootDir = _folder.FullName, PodLogsDir = Path.Combine(_folder.FullName, "logs"),
            RuntimeEndpoint = "",
        };
        options = change?.Invoke(options) ?? options;
        Node = new SimulatedNode(rules ?? new SimulationRules(), IPNetwork.Parse("10.1.2.0/24"), Clock);
        Cri = Node.Connect(options, Clock);
        Cri.Traces = traces;
        MachineInfo machine = Node.Look(options);
        _handlers = Node.Handlers(Cri, Clock);
        Services = PodServicesFactory.Create(
            options, Node, Cri, machine, client: null, Objects, new KubeletEvents(null, "n1", Log), _handlers, Clock, Log);
        Agent = new NodeAgent(Services, pods: null, mirrors: null);
        Services.Admitted = () => Agent.Admitted;
        _running = Agent.RunAsync(_stop.Token);
    }

    public SteppedClock Clock { get; } = new();

    public TestLog Log { get; } = new();

    public TestObjects Objects { get; } = new();

    public SimulatedNode Node { get; }

    public CriClient Cri { get; }

    public PodServices Services { get; }

    public NodeAgent Agent { get; }

    /// <summary>Runs another kubelet component until the test ends.</summary>
    public void Run(Func<CancellationToken, Task> part) => _parts.Add(part(_stop.Token));

    public JsonElement Status(Pod pod) => Services.Statuses.Latest(pod);

    public string Phase(Pod pod) => Status(pod).Text("phase");

    public JsonElement ContainerStatus(Pod pod, string name = "a") =>
        Status(pod).Items("containerStatuses").FirstOrDefault(c => c.Text("name") == name);

    public async Task<IReadOnlyList<Container>> ContainersAsync() =>
        (await Cri.Runtime.ListContainersAsync(new ListContainersRequest())).Containers;

    public static Pod Deleted(Pod pod, long grace = 30)
    {
        JsonObject json = pod.Object.ToNode();
        json["metadata"]!["deletionTimestamp"] = "2026-11-23T12:00:00Z";
        json["metadata"]!["deletionGracePeriodSeconds"] = grace;
        return new Pod(new KubeObject(Encoding.UTF8.GetBytes(json.ToJsonString())));
    }

    public async ValueTask DisposeAsync()
    {
        await _stop.CancelAsync();
        Node.Faults.Heal("*");
        await _running;
        await Task.WhenAny(Task.WhenAll(_parts)); // The tasks end by cancellation, which WhenAny does not rethrow.
        await Services.Probes.StopAllAsync();
        Cri.Dispose();
        _stop.Dispose();
        _folder.Delete(recursive: true);
    }
}
