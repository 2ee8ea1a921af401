using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Machinery;

namespace Kapell.Hosting.Decisions;

/// <summary>The rules by which a control plane's requests and claims follow its use.</summary>
internal static class Sizing
{
    /// <summary>The store may fill one part in this many of memory and disk: caches and backups hold each object again.</summary>
    public const int StoreShare = 8;

    private const long MemoryStep = 64 << 20, CpuStep = 100;

    /// <summary>A smaller load requests no CPU. Its many resizes would crowd out the other events of the Cluster.</summary>
    private const long BusyMilliCpu = 250;

    /// <summary>
    /// The CPU request with which each of three replicas starts. A request is also the pod's weight: with 1m a replica starves beside a
    /// busy pod, loses its lease, and never shows the use that would raise its request.
    /// </summary>
    private const long ReplicaMilliCpu = 100;

    /// <summary>The CPU that a quota must have left for <see cref="ReplicaMilliCpu"/>, so that the next pods can still start.</summary>
    private const long QuotaRoomMilliCpu = 1000;

    /// <summary>The requests of an idle control plane, and the fallback for a pod that a node or a quota has no room for.</summary>
    public static PodSize Least { get; } = new(1, MemoryStep);

    /// <summary>The store's quota in bytes, for a pod's <see cref="TenantObjects.SettingsVariable"/>.</summary>
    public static long QuotaOf(JsonElement settings)
    {
        Quantity? disk = PodSize.Amount(settings, "storageMax") ?? PodSize.Amount(settings, "storage");
        return Math.Min(PodSize.Read(settings).Memory, disk?.Value ?? 0) / StoreShare;
    }

    /// <summary>The least memory and storage whose quota holds a store. It is rounded up, so that the status seldom changes.</summary>
    public static long CeilingFor(long storeBytes) => ((storeBytes * StoreShare / MemoryStep) + 1) * MemoryStep;

    public static ManagerStep? Next(Situation now)
    {
        foreach (Replica replica in now.Members)
        {
            if ((GrowClaim(now, replica) ?? Resize(now, replica)) is { } step)
            {
                return step;
            }
        }

        return null;
    }

    /// <summary>A new replica's claim is as large as those of the others have grown.</summary>
    public static long OfNewClaim(Situation now)
    {
        long largest = now.Members.Select(static r => r.Claim).OfType<KubeObject>().Select(SizeOf).Append(now.Cluster.Storage).Max();
        return new NamespaceLimits(now.Facts.LimitRanges).Storage(largest);
    }

    /// <summary>The requests of a new pod: the memory that the cluster last used, and the CPU that an idle replica needs.</summary>
    public static PodSize OfNewPod(Situation now)
    {
        PodSize limits = new NamespaceLimits(now.Facts.LimitRanges).Limits(now.Cluster.Limits);
        long cpu = now.Facts.Quotas.Any(IsShortOfCpu) ? Least.MilliCpu : IdleMilliCpu(now);
        long lastMemory = PodSize.Read(now.Cluster.Object.Status.Get("requests")).Memory;
        return new PodSize(BelowLimit(cpu, limits), Math.Max(Least.Memory, lastMemory));
    }

    /// <summary>A request rises once the use exceeds it, and falls only when half would do, so that it does not flap.</summary>
    public static PodSize RequestsFor(Situation now, KubeObject pod, TenantUse use)
    {
        static long Follow(long request, long used, long step, long least)
        {
            long withHeadroom = Math.Max(least, (long)Math.Ceiling(1.25 * used / step) * step);
            return used > request || withHeadroom <= request / 2 ? withHeadroom : request;
        }

        PodSize present = PodSize.Of(pod, "requests");
        PodSize limits = PodSize.Of(pod, "limits");
        long idleBelow = present.MilliCpu > BusyMilliCpu ? CpuStep : BusyMilliCpu;
        long busy = use.MilliCpu < idleBelow ? 0 : Math.Min(use.MilliCpu, limits.MilliCpu);

        // An idle replica that started with less is not raised: its node or a quota had no room for more.
        long leastCpu = Math.Clamp(present.MilliCpu, Least.MilliCpu, IdleMilliCpu(now));
        long cpu = BelowLimit(Follow(present.MilliCpu, busy, CpuStep, leastCpu), limits);
        long memory = Follow(present.Memory, Math.Clamp(use.MemoryBytes, 0, limits.Memory), MemoryStep, Least.Memory);
        return new NamespaceLimits(now.Facts.LimitRanges).Requests(new PodSize(cpu, memory), limits);
    }

    private static long IdleMilliCpu(Situation now) => now.Cluster.Replicas > 1 ? ReplicaMilliCpu : Least.MilliCpu;

    // With all requests at their limits the pod would change its QoS class, which a resize may not do.
    private static long BelowLimit(long milliCpu, PodSize limits) => Math.Min(milliCpu, Math.Max(1, limits.MilliCpu - 1));

    private static bool IsShortOfCpu(KubeObject quota)
    {
        long? Left(string resource) => PodSize.Amount(quota.Spec.Get("hard"), resource)?.MilliValue
            - (PodSize.Amount(quota.Status.Get("used"), resource)?.MilliValue ?? 0);
        return Left("cpu") < QuotaRoomMilliCpu || Left("requests.cpu") < QuotaRoomMilliCpu;
    }

    private static long SizeOf(KubeObject claim) => PodSize.Amount(claim.Spec.Get("resources", "requests"), "storage")?.Value ?? 0;

    private static ManagerStep? Resize(Situation now, Replica replica)
    {
        if (!now.Facts.MayResize || replica is not { Pod: { } pod, State.Use: { MemoryBytes: > 0 } use })
        {
            return null;
        }

        PodSize wanted = RequestsFor(now, pod, use);
        if (wanted == PodSize.Of(pod, "requests"))
        {
            return null;
        }

        string message = $"the pod {pod.Name} requests {wanted}, because it uses {use.MilliCpu}m and {use.MemoryBytes >> 20}Mi";
        return now.Once(new ResizePod(pod, wanted) { Event = ("Resized", message) });
    }

    private static ManagerStep? GrowClaim(Situation now, Replica replica)
    {
        if (replica is not { HasLastingClaim: true, Claim: { } claim, State.Use: { } use } || claim.Status.Text("phase") != "Bound")
        {
            return null;
        }

        long size = SizeOf(claim);
        bool isHalfFull = use.DiskBytes > size / 2 || use.StoreBytes > size / StoreShare / 2;
        long doubled = isHalfFull ? Math.Min(2 * size, now.Cluster.StorageMax) : 0;
        long wanted = new NamespaceLimits(now.Facts.LimitRanges).Storage(Math.Max(doubled, now.Cluster.Storage));
        if (wanted <= size)
        {
            return null;
        }

        JsonObject patch = [];
        patch.ObjectOrNew("spec").ObjectOrNew("resources").ObjectOrNew("requests")["storage"] = PodSize.Bytes(wanted);
        string why = isHalfFull ? $"it holds {use.DiskBytes >> 20}Mi, and the store {use.StoreBytes >> 20}Mi" : "spec.storage is larger";
        PatchObject growth = new(ObjectKind.Claim, claim, "size", patch)
        {
            Event = ("ClaimExpanded", $"the claim {claim.Name} grows to {PodSize.Bytes(wanted)}, because {why}"),
        };
        return now.Try(growth, $"the claim {claim.Name} cannot grow");
    }
}
