using System.Collections.Concurrent;
using System.Text.Json.Nodes;
using Grpc.Net.Client;
using Kapell.Client;
using Kapell.Kubelet.Plugins;
using Kapell.Kubelet.Plugins.Registration;
using Kapell.Machinery;

namespace Kapell.Kubelet.Csi;

/// <summary>Tracks the CSI drivers of this node and publishes them in its CSINode object.</summary>
/// <remarks>Kubernetes: pkg/volume/csi/nodeinfomanager</remarks>
/// <param name="client">Null without an API server.</param>
internal sealed class CsiDrivers(KubeletOptions options, KubeClient? client, Func<string, GrpcChannel> connect, TimeProvider time)
    : IPluginKind
{
    public static readonly GroupVersionResource Objects = new("storage.k8s.io", "v1", "csidrivers");
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan UpdatePeriodMin = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan CompareEvery = TimeSpan.FromMinutes(1); // another writer may have deleted or changed the CSINode
    private const string NodeIds = "csi.volume.kubernetes.io/nodeid";
    private static readonly GroupVersionResource CsiNodes = new("storage.k8s.io", "v1", "csinodes");
    private readonly ConcurrentDictionary<string, CsiDriver> _drivers = new(StringComparer.Ordinal);
    private long? _comparedAt; // null after a driver was added or removed

    public string Type => "CSIPlugin";

    public CsiDriver? Find(string name) => _drivers.GetValueOrDefault(name);

    public async Task AddAsync(PluginInfo info, string endpoint, CancellationToken cancellation)
    {
        CsiDriver driver = await CsiDriver.ConnectAsync(info.Name, connect(endpoint), cancellation);
        driver.Endpoint = info.Endpoint;
        _drivers[info.Name] = driver;
    }

    public void Remove(string name)
    {
        _drivers.TryRemove(name, out CsiDriver? gone);
        gone?.Dispose();
    }

    public async Task SettleAsync(bool changed, CancellationToken cancellation)
    {
        _comparedAt = changed ? null : _comparedAt;
        if (client is not null && (_comparedAt is not { } at || time.GetElapsedTime(at) >= CompareEvery))
        {
            await SayAsync(client, cancellation);
            _comparedAt = time.GetTimestamp();
        }

        foreach (CsiDriver driver in client is null ? [] : _drivers.Values)
        {
            driver.LimitChecked ??= (time.GetTimestamp(), UpdatePeriodMin);
            if (driver.LimitChecked is (long checkedAt, TimeSpan wait) && time.GetElapsedTime(checkedAt) >= wait)
            {
                await UpdateLimitAsync(client!, driver, cancellation);
            }
        }
    }

    // KEP-4876: refreshes a driver's volume limit at the interval of its CSIDriver's nodeAllocatableUpdatePeriodSeconds.
    private async Task UpdateLimitAsync(KubeClient api, CsiDriver driver, CancellationToken stopping)
    {
        driver.LimitChecked = (time.GetTimestamp(), CompareEvery);
        long seconds;
        try
        {
            KubeObject rules = await api.GetAsync(Objects, new ObjectKey("", driver.Name), stopping);
            seconds = rules.Spec.Long("nodeAllocatableUpdatePeriodSeconds");
        }
        catch (StatusException e) when (e.IsNotFound)
        {
            return;
        }

        if (seconds > 0)
        {
            driver.LimitChecked = (time.GetTimestamp(), BoundedTime.Seconds(seconds));
            using CancellationTokenSource patience = new(Patience, time);
            using CancellationTokenSource either = CancellationTokenSource.CreateLinkedTokenSource(stopping, patience.Token);
            _comparedAt = await driver.UpdateLimitAsync(either.Token) ? null : _comparedAt;
        }
    }

    private async Task SayAsync(KubeClient api, CancellationToken stopping)
    {
        ObjectKey key = new("", options.NodeName);
        KubeObject node = await api.GetAsync(Resources.Nodes, key, stopping);
        JsonArray drivers = [];
        JsonObject ids = [], labels = [];
        foreach (CsiDriver driver in _drivers.Values.OrderBy(static d => d.Name, StringComparer.Ordinal))
        {
            JsonObject entry = new() { ["name"] = driver.Name, ["nodeID"] = driver.Info.NodeId };
            if (driver.Info.AccessibleTopology is { Segments.Count: > 0 } topology)
            {
                entry["topologyKeys"] = new JsonArray(
                    [.. topology.Segments.Keys.Order(StringComparer.Ordinal).Select(static k => (JsonNode)k)]);
                foreach ((string name, string value) in topology.Segments)
                {
                    labels[name] = value;
                }
            }

            if (driver.Info.MaxVolumesPerNode > 0)
            {
                entry["allocatable"] = new JsonObject { ["count"] = driver.Info.MaxVolumesPerNode };
            }

            drivers.Add((JsonNode)entry);
            ids[driver.Name] = driver.Info.NodeId;
        }

        JsonObject wanted = new()
        {
            ["metadata"] = new JsonObject
            {
                ["name"] = options.NodeName,
                ["ownerReferences"] = new JsonArray(
                    new JsonObject { ["apiVersion"] = "v1", ["kind"] = "Node", ["name"] = node.Name, ["uid"] = node.Uid }),
            },
            ["spec"] = new JsonObject { ["drivers"] = drivers },
        };
        try
        {
            JsonObject json = (await api.GetAsync(CsiNodes, key, stopping)).ToNode();

            // The node ID and topology keys of a listed driver are immutable, so an outdated entry is removed first.
            bool IsOutdated(JsonNode? listed) => drivers.Any(d => d.Text("name") == listed.Text("name")
                && (d.Text("nodeID") != listed.Text("nodeID") || !d.Array("topologyKeys").SameAs(listed.Array("topologyKeys"))));
            if (json.Object("spec").Array("drivers")?.RemoveAll(IsOutdated) > 0)
            {
                json = (await api.UpdateAsync(CsiNodes, key, json, stopping)).ToNode();
            }

            if (!json["spec"].SameAs(wanted["spec"]))
            {
                json["spec"] = wanted["spec"]!.DeepClone();
                await api.UpdateAsync(CsiNodes, key, json, stopping);
            }
        }
        catch (StatusException e) when (e.IsNotFound)
        {
            await api.CreateAsync(CsiNodes, "", wanted, stopping);
        }

        bool labelsFit = labels.All(l => node.Labels.GetValueOrDefault(l.Key) == (string?)l.Value);
        if (!labelsFit || node.Annotations.GetValueOrDefault(NodeIds) != (drivers.Count > 0 ? ids.ToJsonString() : null))
        {
            JsonObject metadata = new() { ["annotations"] = new JsonObject { [NodeIds] = drivers.Count > 0 ? ids.ToJsonString() : null },
                ["labels"] = labels };
            await api.PatchAsync(Resources.Nodes, key, PatchKind.Merge, new JsonObject { ["metadata"] = metadata }, stopping);
        }
    }
}
