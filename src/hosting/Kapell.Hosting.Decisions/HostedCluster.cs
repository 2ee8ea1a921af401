using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Machinery;

namespace Kapell.Hosting.Decisions;

/// <summary>An entry of a Cluster's <c>nodeGroups</c>.</summary>
internal sealed record NodeGroupSpec(string Name, bool IsSimulated, int Min, int Max, string Cpu, string Memory)
{
    /// <summary>The default is not in the schema, because a new field in the spec would restart every control plane.</summary>
    public const long UsualStorage = 10L << 30;

    /// <summary>The bytes of each node pod's claim.</summary>
    public long Storage { get; init; } = UsualStorage;
}

/// <summary>Reads an object of the kind Cluster.</summary>
internal sealed class HostedCluster(KubeObject value)
{
    /// <summary>The label of a Cluster's claims, Secrets and pods, with its name.</summary>
    public const string Label = "kapell.io/cluster";

    /// <summary>Each new value of this annotation puts the cluster to sleep once.</summary>
    public const string SleepAnnotation = "kapell.io/sleep";

    /// <summary>The annotation by which a Cluster finds its volume after a restore, which gives it a new UID and no status.</summary>
    public const string VolumeAnnotation = "kapell.io/volume";

    public const string KubeconfigKey = "value"; // as in Cluster API
    public const string InternalDomain = "kapell.internal";
    private const int SuffixLength = 8;
    private static readonly string[] PlacementFields = ["nodeSelector", "tolerations", "priorityClassName"];

    public static GroupVersionResource Resource { get; } = new("kapell.io", "v1alpha1", "clusters");

    public KubeObject Object => value;

    public string Name => value.Name;

    public string ServerName => $"{value.Name}.{value.Namespace}.{InternalDomain}";

    /// <summary>The name of the claim, the keys, the network policy and the pod. It differs for a later Cluster of the same name.</summary>
    public string Volume { get; } = VolumeOf(value);

    /// <summary>The names of the pods and claims of all replicas that the cluster can have.</summary>
    public string[] ReplicaNames => ReplicasOf(Volume);

    public string JoinSecret => Volume + "-join";

    /// <summary>The name of the node pods' network policy, and of their disruption budget.</summary>
    public string NodePolicy => Volume + "-nodes";

    public int Replicas => value.Spec.Long("replicas") == 3 ? 3 : 1;

    public PodSize Limits => PodSize.Read(value.Spec);

    public long Storage => PodSize.Amount(value.Spec, "storage")?.Value ?? 0;

    public long StorageMax => PodSize.Amount(value.Spec, "storageMax")?.Value ?? Storage;

    /// <summary>The fields that the Cluster's spec shares with a pod's.</summary>
    public JsonObject WantedPlacement => SpecFields(PlacementFields);

    /// <summary>The placement of new pods: the last one that has passed its <see cref="TrialPods"/>.</summary>
    public JsonObject Placement => NeedsTrials && value.Status.Text(TrialPods.PlacementField) is { Length: > 0 } tried
        ? FieldsOf(JsonElement.Parse(tried), PlacementFields)
        : WantedPlacement;

    public bool NeedsTrials => Version.Length > 0 && !value.Spec.Bool("skipTrial");

    /// <summary>The version that last became ready; empty before the first start has succeeded.</summary>
    public string Version => value.Status.Text("version");

    /// <summary>See <see cref="TenantKeys.Authority"/>; empty until the manager has given the Cluster its keys.</summary>
    public string Authority => value.Status.Text("authority");

    /// <summary>The API server's names under the present and all former domains, which kubeconfigs may have.</summary>
    public IEnumerable<string> DnsNames => value.Status.Items("formerDnsNames").Select(static name => name.ToString())
        .Append(value.Status.Text("dnsName")).Where(static name => Names.IsDns1123Subdomain(name).Count == 0);

    public string SleepRequest => value.Annotations.GetValueOrDefault(SleepAnnotation, "");

    /// <summary>True if an earlier Cluster has made the volume.</summary>
    public bool TakesOver => Volume != NewVolumeOf(value);

    public bool HasServed => Version.Length > 0 || TakesOver || value.Annotations.GetValueOrDefault(VolumeAnnotation) == Volume;

    public bool KeepsKeys => From.Bool("keepKeys");

    /// <summary>True until a Cluster with existing keys has been Ready.</summary>
    public bool IsBeingRestored => (TakesOver || KeepsKeys) && Version.Length == 0;

    /// <summary>True if the Cluster asks for existing keys, and has not got them. No two such Clusters may have a round at once.</summary>
    public bool AwaitsKeys => IsBeingRestored && Authority.Length == 0;

    public bool NeedsNeighbours => AwaitsKeys || (Source.Length > 0 && !HasServed);

    public bool HasNodePods => NodeGroups.Any(static g => !g.IsSimulated);

    /// <summary>See <see cref="NodeVolumes.Holders"/>.</summary>
    public string[] NodesWithVolumes => [.. value.Status.Items(NodeVolumes.StatusField).Select(static node => node.ToString())];

    public JsonElement From => value.Spec.Get("from");

    /// <summary>The volume that the first start copies; empty for none.</summary>
    public string Source => From.Text("volume");

    /// <summary>True if node pods start with the files of the same nodes of <see cref="Source"/>.</summary>
    public bool CopiesVolumes => Source.Length > 0 && (KeepsKeys || From.Bool("withVolumes"));

    /// <summary>The volumes whose <see cref="NodeClaims"/> a decision reads.</summary>
    public string[] VolumesOfNodes => CopiesVolumes ? [Volume, Source] : [Volume];

    /// <summary>The number of the replica whose backups are copied.</summary>
    public int SourceReplica => (int)From.Long("replica");

    public string SourceClaim => ReplicasOf(Source)[SourceReplica];

    public bool HasBucket => value.Spec.Get("backup").Has("bucket");

    /// <summary>Null if the cluster never sleeps by itself.</summary>
    public TimeSpan? SleepAfter => value.Spec.Long("sleepAfterSeconds") is > 0 and var seconds ? TimeSpan.FromSeconds(seconds) : null;

    public IReadOnlyList<NodeGroupSpec> NodeGroups => GroupsOf(value.Spec);

    public static string[] ReplicasOf(string volume) => [volume, volume + "-1", volume + "-2"];

    public static string KubeconfigOf(string cluster) => cluster + "-kubeconfig";

    public static IReadOnlyList<NodeGroupSpec> GroupsOf(JsonElement spec) =>
        [.. spec.Items("nodeGroups").Select(static g => new NodeGroupSpec(
        g.Text("name"), g.Text("kind") == "Simulated", (int)g.Long("min"), (int)g.Long("max"), $"{g.Get("cpu")}", g.Text("memory"))
        {
            Storage = PodSize.Amount(g, "storage")?.Value ?? NodeGroupSpec.UsualStorage,
        })];

    /// <summary>True for a claim or Secret that a manager has made, and that nobody has deleted.</summary>
    public static bool IsLasting(KubeObject? part) => part is { IsDeleting: false } && part.Labels.ContainsKey(Label);

    public string PodOfNode(string node) => $"{Volume}-{node}";

    public ObjectKey Named(string name) => new(value.Namespace, name);

    public bool Owns(KubeObject other) => other.Metadata.Items("ownerReferences").Any(o => o.Text("uid") == value.Uid);

    /// <summary>Copies those of the named fields that the spec has, in this order.</summary>
    public JsonObject SpecFields(params IEnumerable<string> names) => FieldsOf(value.Spec, names);

    private static JsonObject FieldsOf(JsonElement source, IEnumerable<string> names)
    {
        JsonObject fields = [];
        foreach (string name in names.Where(name => source.Has(name)))
        {
            fields[name] = JsonNode.Parse(source.Get(name).GetRawText());
        }

        return fields;
    }

    private static string NewVolumeOf(KubeObject cluster) => $"{cluster.Name}-{cluster.Uid[..SuffixLength]}";

    private static string VolumeOf(KubeObject cluster)
    {
        if (cluster.Spec.Has("volume"))
        {
            return cluster.Spec.Text("volume");
        }

        if (cluster.Status.Text("volume") is { Length: > 0 } bound)
        {
            return bound;
        }

        // A manifest that was copied under another name has the annotation too, and means a new cluster.
        string noted = cluster.Annotations.GetValueOrDefault(VolumeAnnotation, "");
        bool isOwn = noted.Length > SuffixLength && noted[..^SuffixLength] == cluster.Name + "-"
            && noted[^SuffixLength..].All(char.IsAsciiHexDigitLower);
        return isOwn ? noted : NewVolumeOf(cluster);
    }
}
