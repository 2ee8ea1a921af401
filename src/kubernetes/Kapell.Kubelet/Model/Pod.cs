using System.Globalization;
using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Core.Pods;
using Kapell.Machinery;

namespace Kapell.Kubelet.Model;

/// <summary>The list of the pod's spec that a container is declared in.</summary>
internal enum ContainerKind
{
    Init,
    Regular,
    Ephemeral,
}

/// <summary>One container of a pod's specification.</summary>
internal sealed class ContainerSpec
{
    public ContainerSpec(JsonElement json, ContainerKind kind)
    {
        Json = json;
        Kind = kind;
        Name = json.Text("name");
        Image = json.Text("image");
        // KEP-753: an init container with restartPolicy Always is a sidecar.
        IsSidecar = kind == ContainerKind.Init && json.Text("restartPolicy") == "Always";
    }

    public JsonElement Json { get; }

    public ContainerKind Kind { get; }

    public string Name { get; }

    public string Image { get; }

    public bool IsSidecar { get; }

    /// <summary>
    /// A hash of the container's name and image; the container is restarted when it changes. Equal to upstream's hash, so that neither
    /// kubelet restarts the other's containers: FNV-1a of the bytes of a JSON text, as Go's spew prints them.
    /// </summary>
    /// <remarks>Kubernetes: pkg/kubelet/container/helpers.go HashContainer</remarks>
    public string Hash => field ??=
        Fnv($"([]uint8)[{string.Join(' ', Encoding.UTF8.GetBytes($$"""{"image":"{{Image}}","name":"{{Name}}"}"""))}]");

    public JsonElement SecurityContext => Json.Get("securityContext");

    public string TerminationMessagePath => Json.Text("terminationMessagePath") is { Length: > 0 } path ? path : "/dev/termination-log";

    public bool TerminationMessageFromLogs => Json.Text("terminationMessagePolicy") == "FallbackToLogsOnError";

    /// <summary>
    /// The image pull policy. The API server normally defaults it; if unset, Always for <c>:latest</c> or no tag, else IfNotPresent.
    /// </summary>
    public string ImagePullPolicy => Json.Text("imagePullPolicy") is { Length: > 0 } policy ? policy
        : ImageName.TagOf(Image) is "latest" ? "Always" : "IfNotPresent";

    /// <summary>Returns a spec for pulling an image volume: the container's name with the volume's image and pull policy.</summary>
    public ContainerSpec WithImageOf(JsonElement volume) => new(KubeObject.From(new JsonObject
    {
        ["name"] = Name, ["image"] = volume.Get("image").Text("reference"), ["imagePullPolicy"] = volume.Get("image").Text("pullPolicy"),
    }).Root, Kind);

    /// <summary>Whether a container's hash annotation matches this spec, in the current format or that of an earlier release.</summary>
    public bool HasHash(string hash) => hash == Hash || hash == Fnv(Name + "\0" + Image);

    private static string Fnv(string text)
    {
        uint hash = 2166136261;
        foreach (byte b in Encoding.UTF8.GetBytes(text))
        {
            hash = unchecked((hash ^ b) * 16777619);
        }

        return hash.ToString("x", CultureInfo.InvariantCulture);
    }
}

/// <summary>The kubelet's view of a pod: the API object and its frequently used fields, parsed once.</summary>
internal sealed class Pod
{
    public const string StaticSource = "file";

    /// <summary>The priority of the class system-cluster-critical.</summary>
    public const long CriticalPriority = 2_000_000_000;
    private const string ConfigSource = "kubernetes.io/config.source";
    private const string ConfigMirror = "kubernetes.io/config.mirror";

    public Pod(KubeObject source)
    {
        Object = source;
        Spec = source.Spec;
        InitContainers = [.. Spec.Items("initContainers").Select(c => new ContainerSpec(c, ContainerKind.Init))];
        Containers = [.. Spec.Items("containers").Select(c => new ContainerSpec(c, ContainerKind.Regular))];
        EphemeralContainers = [.. Spec.Items("ephemeralContainers").Select(c => new ContainerSpec(c, ContainerKind.Ephemeral))];
        RestartPolicy = Spec.Text("restartPolicy") is { Length: > 0 } policy ? policy : "Always";
    }

    public KubeObject Object { get; }

    public JsonElement Spec { get; }

    public string Uid => Object.Uid;

    public string Name => Object.Name;

    public string Namespace => Object.Namespace;

    /// <summary>Upstream's <c>format.Pod</c>: how logs and messages name a pod.</summary>
    public string FullName => $"{Name}_{Namespace}({Uid})";

    public IReadOnlyList<ContainerSpec> InitContainers { get; }

    public IReadOnlyList<ContainerSpec> Containers { get; }

    public IReadOnlyList<ContainerSpec> EphemeralContainers { get; }

    public IEnumerable<ContainerSpec> AllContainers => InitContainers.Concat(Containers).Concat(EphemeralContainers);

    public string RestartPolicy { get; }

    /// <summary>The pod's metadata.generation; 0 if the API server does not set it.</summary>
    public long Generation => Object.Metadata.Long("generation");

    public bool HostNetwork => Spec.Bool("hostNetwork");

    public bool ShareProcessNamespace => Spec.Bool("shareProcessNamespace");

    public bool IsDeleting => Object.IsDeleting;

    /// <summary>True for a pod from the API server, whose author can write any annotation.</summary>
    public bool IsFromApi { get; init; }

    public bool IsStatic => !IsFromApi && Object.Annotations.TryGetValue(ConfigSource, out string? source) && source == StaticSource;

    /// <summary>The pod's priority. Static pods bypass admission, so their priority class is resolved here.</summary>
    public long Priority => Spec.Long("priority", Spec.Text("priorityClassName") switch
    {
        "system-node-critical" => CriticalPriority + 1000,
        "system-cluster-critical" => CriticalPriority,
        _ => 0,
    });

    /// <summary>True for a critical pod, which is neither evicted nor rejected under node pressure.</summary>
    public bool IsCritical => IsStatic || Priority >= CriticalPriority;

    public bool IsMirror => Object.Annotations.ContainsKey(ConfigMirror);

    /// <summary>For a mirror pod, the UID of its static pod; null for other pods.</summary>
    public string? MirrorOf => Object.Annotations.GetValueOrDefault(ConfigMirror);

    public bool IsTerminal => Object.Status.Text("phase") is "Succeeded" or "Failed";

    public long GracePeriodSeconds => Object.Metadata.Has("deletionGracePeriodSeconds")
        ? Object.Metadata.Long("deletionGracePeriodSeconds")
        : Spec.Long("terminationGracePeriodSeconds", 30);

    // Static pods have no status.qosClass, so theirs is computed from the spec.
    public QosClass Qos => Enum.TryParse(Object.Status.Text("qosClass"), out QosClass known) ? known : QosClasses.Of(Spec);

    /// <summary>True if the pod has a user namespace of its own (<c>hostUsers: false</c>).</summary>
    public bool HasOwnUsers => !Spec.Bool("hostUsers", absent: true);

    public IEnumerable<JsonElement> ImageVolumes => Spec.Items("volumes").Where(static v => v.Has("image"));

    /// <summary>True if a container lists the volume in that field: <c>volumeMounts</c> or <c>volumeDevices</c>.</summary>
    public bool Names(JsonElement volume, string field) => VolumeUses.Contains((field, volume.Text("name")));

    public ContainerSpec? Find(string container) => ContainersByName[container].FirstOrDefault();

    /// <summary>Returns the volume of that name; undefined if the pod has none.</summary>
    public JsonElement Volume(string name) => VolumesByName[name].FirstOrDefault();

    private ILookup<string, ContainerSpec> ContainersByName => field ??= AllContainers.ToLookup(static c => c.Name);

    private ILookup<string, JsonElement> VolumesByName => field ??= Spec.Items("volumes").ToLookup(static v => v.Text("name"));

    private HashSet<(string List, string Volume)> VolumeUses => field ??= [.. UsesIn("volumeMounts"), .. UsesIn("volumeDevices")];

    private IEnumerable<(string, string)> UsesIn(string list) =>
        AllContainers.SelectMany(c => c.Json.Items(list)).Select(use => (list, use.Text("name")));
}
