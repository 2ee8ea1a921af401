using Xunit;

namespace Kapell.Kube.Tests.Scheduler;

/// <summary>Tests that each plugin changes a placement: with the plugin disabled, the result differs.</summary>
public sealed class PluginTests
{
    /// <summary>Two nodes of the same size, in two zones.</summary>
    private const string Nodes = """
        kind: Node
        metadata: {name: a, labels: {kubernetes.io/hostname: a, topology.kubernetes.io/zone: west}}
        status: {allocatable: {cpu: '2', memory: 4Gi, pods: '10'}}
        ---
        kind: Node
        metadata: {name: b, labels: {kubernetes.io/hostname: b, topology.kubernetes.io/zone: east, disk: ssd}}
        status: {allocatable: {cpu: '2', memory: 4Gi, pods: '10'}, images: [{names: ['example.com/big:1'], sizeBytes: 2000000000}]}
        ---

        """;

    private const string Volume = """
        kind: PersistentVolumeClaim
        metadata: {name: c, namespace: default, annotations: {pv.kubernetes.io/bind-completed: 'yes'}}
        spec: {volumeName: v, accessModes: [ReadWriteOnce]}
        ---

        """;

    private const string UsesClaim = "{volumes: [{name: v, persistentVolumeClaim: {claimName: c}}], containers: [{name: a}]}";

    public static TheoryData<string, string, string> Cases => new()
    {
        { "NodeUnschedulable", "kind: Node\nmetadata: {name: a}\nspec: {unschedulable: true}\nstatus: {allocatable: {cpu: '2', memory: "
            + "4Gi, pods: '10'}}", "{containers: [{name: a}]}" },
        { "NodeName", "", "{nodeName: b, containers: [{name: a}]}" },
        {
            "TaintToleration", "kind: Node\nmetadata: {name: a}\nspec: {taints: [{key: k, effect: NoSchedule}]}\nstatus: {allocatable: "
                + "{cpu: '2', memory: 4Gi, pods: '10'}}",
            "{containers: [{name: a}]}"
        },
        { "NodeAffinity", "", "{nodeSelector: {disk: ssd}, containers: [{name: a}]}" },
        { "NodePorts", On("a", "{name: a, ports: [{hostPort: 80}]}") + On("b", "{name: a}"),
            "{containers: [{name: a, ports: [{hostPort: 80}]}]}" },
        {
            "NodeResourcesFit", On("a", "{name: a, resources: {requests: {cpu: '2', memory: 4Gi}}}"),
            "{containers: [{name: a, resources: {requests: {cpu: '1', memory: 2Gi}}}]}"
        },
        {
            "VolumeRestrictions", On("a", "{name: a}", "volumes: [{name: d, gcePersistentDisk: {pdName: one}}]") + On("b", "{name: a}"),
            "{volumes: [{name: d, gcePersistentDisk: {pdName: one}}], containers: [{name: a}]}"
        },
        {
            "NodeVolumeLimits", Volume + """
                kind: PersistentVolume
                metadata: {name: v}
                spec: {csi: {driver: d.example.com, volumeHandle: one}}
                ---
                kind: PersistentVolume
                metadata: {name: other}
                spec: {csi: {driver: d.example.com, volumeHandle: two}}
                ---
                kind: VolumeAttachment
                metadata: {name: x}
                spec: {attacher: d.example.com, nodeName: a, source: {persistentVolumeName: other}}
                ---
                kind: CSINode
                metadata: {name: a}
                spec: {drivers: [{name: d.example.com, nodeID: a, allocatable: {count: 1}}]}
                """, UsesClaim
        },
        {
            "VolumeBinding", Volume + """
                kind: PersistentVolume
                metadata: {name: v}
                spec: {nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: disk, operator: In, values: [ssd]}]}]}}}
                """, UsesClaim
        },
        { "VolumeZone", Volume + "kind: PersistentVolume\nmetadata: {name: v, labels: {topology.kubernetes.io/zone: east__north}}",
            UsesClaim },
        { "PodTopologySpread", On("a", "{name: a}", labels: "app: web") + On("b", "{name: a}", labels: "app: db")
            + "kind: Service\nmetadata: {name: web, namespace: default}\nspec: {selector: {app: web}}", "{containers: [{name: a}]}" },
        {
            "InterPodAffinity", On("a", "{name: a}", labels: "app: db") + On("b", "{name: a}", labels: "app: other"),
            "{affinity: {podAntiAffinity: {requiredDuringSchedulingIgnoredDuringExecution: [{topologyKey: kubernetes.io/hostname, "
                + "labelSelector: {matchLabels: {app: db}}}]}}, containers: [{name: a}]}"
        },
        {
            "NodeResourcesBalancedAllocation",
            On("a", "{name: a, resources: {requests: {cpu: '1', memory: '0'}}}")
                + On("b", "{name: a, resources: {requests: {cpu: 500m, memory: 1Gi}}}"),
            "{containers: [{name: a, resources: {requests: {cpu: 100m, memory: 200Mi}}}]}"
        },
        {
            "DynamicResources", """
                kind: DeviceClass
                metadata: {name: gpu}
                ---
                kind: ResourceSlice
                metadata: {name: s}
                spec: {driver: gpu.example.com, nodeName: b, pool: {name: b, generation: 1, resourceSliceCount: 1}, devices: [{name: d}]}
                ---
                kind: ResourceClaim
                metadata: {name: c, uid: c, namespace: default}
                spec: {devices: {requests: [{name: r, exactly: {deviceClassName: gpu}}]}}
                """, "{resourceClaims: [{name: g, resourceClaimName: c}], containers: [{name: a}]}"
        },
        { "ImageLocality", "", "{containers: [{name: a, image: 'example.com/big:1'}]}" },
    };

    [Theory]
    [MemberData(nameof(Cases))]
    public async Task Only_node_b_fits_and_only_with_this_plugin_enabled(string plugin, string cluster, string pod)
    {
        Assert.Equal("b", await PlacementLab.PlacesAsync(Nodes + cluster, pod));
        Assert.Contains("a", (await PlacementLab.PlacesAsync(Nodes + cluster, pod,
            $"profiles: [{{plugins: {{multiPoint: {{disabled: [{{name: {plugin}}}]}}}}}}]")).Split(','));
    }

    [Fact]
    public async Task A_ReadWriteOncePod_claim_is_used_by_one_pod_in_the_whole_cluster()
    {
        string cluster = Nodes + Volume.Replace("ReadWriteOnce", "ReadWriteOncePod", StringComparison.Ordinal)
            + "kind: PersistentVolume\nmetadata: {name: v}\n---\n";
        Assert.Equal("a,b", await PlacementLab.PlacesAsync(cluster, UsesClaim));
        Assert.Equal(
            "0/2 nodes are available: 2 node has pod using PersistentVolumeClaim with the same name and ReadWriteOncePod access mode.",
            await PlacementLab.PlacesAsync(cluster + On("a", "{name: a}", "volumes: [{name: v, persistentVolumeClaim: {claimName: c}}]"),
                UsesClaim));
    }

    private static int _pods;

    private static string On(string node, string container, string more = "", string labels = "") =>
        $"kind: Pod\nmetadata: {{name: p{++_pods}, uid: p{_pods}, namespace: default, labels: {{{labels}}}}}\nspec: {{nodeName: {node}, "
            + $"containers: [{container}]{(more.Length > 0 ? ", " + more : "")}}}\n---\n";
}
