using System.Globalization;
using System.Text.Json;
using Kapell.Client;
using Kapell.Client.Informers;
using Kapell.Consul.Replication;
using Kapell.Consul.Tables;
using Kapell.Core.Services;
using Kapell.Machinery;

namespace Kapell.Consul.Discovery;

/// <summary>
/// Shows the ready endpoints of a Kubernetes cluster's Services as a second catalog, in memory only. The Service web in the namespace shop
/// is the service web-shop on the node kubernetes.
/// </summary>
internal sealed class KubernetesCatalog
{
    private const string NodeName = "kubernetes", ByService = "consul";
    private readonly Lock _lock = new(); // guards writes to _state
    private readonly Informer _slices;
    private readonly Waiters _waiters;
    private volatile State _state;

    public KubernetesCatalog(InformerFactory informers, string datacenter, Waiters waiters)
    {
        Draft draft = new(State.Empty, default);
        draft.SetNode(new Node("", NodeName, "127.0.0.1", datacenter, null, new() { ["external-source"] = "kubernetes" }));
        (_state, _waiters, _slices) = (draft.State, waiters, informers.For(Resources.EndpointSlices));
        _slices.AddIndex(ByService, static slice => NameOf(slice) is { } name ? [name] : []);
        _slices.AddHandler(new InformerHandler
        {
            OnAdded = Update,
            OnDeleted = Update,
            OnUpdated = (old, now) => Array.ForEach<KubeObject>(NameOf(old) == NameOf(now) ? [now] : [old, now], Update),
        });
    }

    /// <exception cref="ConsulException">The cluster has not been listed yet, so an answer would lack its services.</exception>
    public State Current => _slices.HasSynced ? _state
        : throw new ConsulException("the Kubernetes cluster of -kubeconfig has not answered yet");

    private static string? NameOf(KubeObject slice) =>
        slice.Labels.TryGetValue("kubernetes.io/service-name", out string? name) ? $"{name}-{slice.Namespace}".ToLowerInvariant() : null;

    // An instance has the first port. Its metadata has all of them by name.
    private static IEnumerable<Service> InstancesOf(KubeObject slice, string name)
    {
        JsonElement[] ports = [.. slice.Root.Items("ports")];
        Dictionary<string, string> meta = new() { ["external-source"] = "kubernetes", ["external-k8s-ns"] = slice.Namespace };
        foreach (JsonElement port in ports.Where(static p => p.Text("name").Length > 0))
        {
            meta["port-" + port.Text("name")] = port.Long("port").ToString(CultureInfo.InvariantCulture);
        }

        return ServiceEndpoint.Of(slice).Where(static e => e.Ready).SelectMany(static e => e.Addresses.Take(1))
            .Select(address => new Service(
            $"{name}-{address}", name, ["k8s"], address, null, meta, ports.Length > 0 ? (int)ports[0].Long("port") : 0, Weights.Default,
            false));
    }

    private void Update(KubeObject slice)
    {
        if (NameOf(slice) is not { } name)
        {
            return;
        }

        lock (_lock)
        {
            // Indexes follow resource versions, so that the servers of a data centre give about the same ones.
            ulong version = ulong.TryParse(slice.ResourceVersion, CultureInfo.InvariantCulture, out ulong parsed) ? parsed : 0;
            Draft draft = new(_state with { Index = Math.Max(_state.Index, version) }, default);
            Service[] wanted = [.. _slices.Store.ByIndex(ByService, name).SelectMany(s => InstancesOf(s, name))
                .DistinctBy(static s => s.ID)];
            foreach (string id in _state.Instances(name).Select(static i => i.Service.As<Service>().ID)
                .Except(wanted.Select(static s => s.ID)))
            {
                draft.DeleteService(NodeName, id);
            }

            Array.ForEach(wanted, service => draft.SetService(NodeName, service));
            if (wanted.Length == 0 && draft.Changed.Count > 0)
            {
                Array.ForEach([Keys.ServiceMark(name), Keys.HealthMark(name)], mark => draft.Delete(mark));
                draft.Mark(Keys.Floor);
            }

            _state = draft.State;
            _waiters.Wake(draft.Changed);
        }
    }
}
