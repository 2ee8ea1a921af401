using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Machinery;

namespace Kapell.Hosting.Decisions;

/// <summary>The resources that a replica uses. Zero is unknown.</summary>
/// <param name="StoreBytes">The bytes that count against the store's quota.</param>
/// <param name="DiskBytes">The bytes of all files in the claim.</param>
internal readonly record struct TenantUse(long MilliCpu, long MemoryBytes, long StoreBytes, long DiskBytes);

/// <summary>
/// The report of a hosted control plane to its manager, at <see cref="StatePath"/> of <see cref="Port"/>. The port needs the token in the
/// cluster's keys. A single replica opens it once the cluster is ready.
/// </summary>
/// <param name="NotReady">The reason why the API server does not serve, or a standby does not vote; otherwise empty.</param>
/// <param name="Faults">The failing background duties; empty for none.</param>
/// <param name="WakeAt">The next run of a CronJob; empty for none.</param>
/// <param name="Nodes">The names of the nodes that the autoscaler wants as pods, each <c>GROUP-SUFFIX</c>.</param>
internal sealed record TenantState(string NotReady, string Faults, string LastBackup, string WakeAt, IReadOnlyList<string> Nodes)
{
    public const int ApiPort = 6443, Port = 6444, EgressPort = 6445;

    public const string StatePath = "/state";

    /// <summary>Makes the backups hold every acknowledged write.</summary>
    public const string BackupPath = "/backup";

    /// <summary>Makes the bucket hold every acknowledged write.</summary>
    public const string CopyPath = "/copy";

    /// <summary>Returns the <c>token</c> and the CA's <c>hash</c> for joining nodes.</summary>
    public const string InvitePath = "/invite";

    /// <summary>Returns the cluster's keys to a joining replica, sealed with the recovery phrase.</summary>
    public const string KeysPath = "/keys";

    /// <summary>Removes all other members from the store.</summary>
    public const string ShrinkPath = "/shrink";

    public TenantUse Use { get; init; }

    /// <summary>The oldest and the newest local volume of each node pod.</summary>
    public IReadOnlyList<NodeVolume> Volumes { get; init; } = [];

    /// <summary>All present and former node pods with a bound or retained volume; null if that is unknown.</summary>
    public IReadOnlyList<string>? Holders { get; init; }

    /// <summary>True if the pod knows neither <see cref="ShrinkPath"/> nor <see cref="ControlPlanePod.LaterFields"/>.</summary>
    public bool IsFormerRelease { get; init; }

    /// <summary>True for one of several replicas that has, or has begun to get, a member of a store.</summary>
    public bool HasStore { get; init; }

    /// <summary>False for a pod of a release without <see cref="PodTls"/>.</summary>
    public bool HasTls { get; init; } = true;

    /// <summary>True for a replica that runs only its member of the store.</summary>
    public bool IsStandby { get; init; }

    /// <summary>
    /// The generation of the kubeconfigs that the pod accepts. Null for a pod of an earlier release, which learns of a rotation only by a
    /// restart, and takes no visitor's address from a router.
    /// </summary>
    public long? Generation { get; init; }

    public static TenantState Read(JsonElement json) => new(json.Text("notReady"), json.Text("faults"), TimeOf(json.Text("lastBackup")),
        TimeOf(json.Text("wakeAt")), [.. json.Items("nodes").Select(static n => n.ToString())])
    {
        HasStore = json.Bool("hasStore"),
        HasTls = json.Bool("tls"),
        IsStandby = json.Bool("standby"),
        Generation = json.Has("generation") ? json.Long("generation") : null,
        Volumes = [.. json.Items("volumes").Select(NodeVolume.Read)],
        Holders = json.Get("holders").ValueKind == JsonValueKind.Array ? [.. json.Items("holders").Select(static n => n.ToString())] : null,
        IsFormerRelease = !json.Has("storeBytes"),
        Use = new TenantUse(json.Long("milliCpu"), json.Long("memoryBytes"), json.Long("storeBytes"), json.Long("diskBytes")),
    };

    public JsonObject ToJson() => new()
    {
        ["notReady"] = NotReady,
        ["faults"] = Faults,
        ["lastBackup"] = LastBackup,
        ["wakeAt"] = WakeAt,
        ["hasStore"] = HasStore,
        ["tls"] = HasTls,
        ["standby"] = IsStandby,
        ["generation"] = Generation,
        ["nodes"] = TenantObjects.Texts(Nodes),
        ["volumes"] = new JsonArray([.. Volumes.Select(static volume => volume.ToJson())]),
        ["holders"] = Holders is null ? null : TenantObjects.Texts(Holders),
        ["milliCpu"] = Use.MilliCpu,
        ["memoryBytes"] = Use.MemoryBytes,
        ["storeBytes"] = Use.StoreBytes,
        ["diskBytes"] = Use.DiskBytes,
    };

    private static string TimeOf(string text) => KubeTime.TryParse(text, out DateTimeOffset at) ? KubeTime.Format(at) : "";
}
