using System.Runtime.Versioning;
using System.Text.Json.Nodes;
using Kapell.Kubelet.Model;
using Kapell.Kubelet.Pods;
using Kapell.Kubelet.Usage;
using Kapell.Machinery;

namespace Kapell.Kubelet.Server;

/// <summary>Adds file systems, networks, volumes and processes to <c>/stats/summary</c>.</summary>
/// <remarks>Kubernetes: staging/src/k8s.io/kubelet/pkg/apis/stats/v1alpha1</remarks>
[SupportedOSPlatform("linux")]
internal sealed class SummaryDetails(UsageReader usage, NodeReadings readings, PodServices services, string now)
{
    public async Task AddAsync(JsonObject summary, IReadOnlyList<ContainerUsage> containers, CancellationToken cancellation)
    {
        // A simulated node has no file systems, and none of the other details either.
        if (await readings.RootAsync(cancellation) is not { } root)
        {
            return;
        }

        FileSystemUsage images = await readings.ImagesAsync(cancellation) ?? root;
        JsonObject node = summary.ObjectOrNew("node");
        StorageUse stored = services.RuntimeAbilities.ImageUse;
        node["fs"] = Disk(root);
        node["runtime"] = new JsonObject { ["imageFs"] = Disk(images, stored), ["containerFs"] = Disk(images, stored) };
        node["network"] = Network(NetworkUsage.Of(Environment.ProcessId));
        if (services.Signals().TryGetValue(EvictionThresholds.Pids, out NodeSignal pids))
        {
            node["rlimit"] = new JsonObject { ["time"] = now, ["maxpid"] = pids.Capacity, ["curproc"] = pids.Capacity - pids.Available };
        }

        IReadOnlyList<ClaimUsage> claims = await readings.ClaimsAsync(cancellation);
        IReadOnlyList<SandboxUsage> sandboxes = await usage.SandboxesAsync(cancellation);
        Dictionary<string, Pod> pods = readings.Workers.Select(static w => w.Pod).ToDictionary(static p => p.Uid);
        foreach (JsonObject entry in summary.Items("pods"))
        {
            if (pods.TryGetValue(entry.Object("podRef").Text("uid"), out Pod? pod))
            {
                ContainerUsage[] own = [.. containers.Where(c => c.PodUid == pod.Uid)];
                AddStorage(entry, usage.StorageOf(pod, own), claims.Where(c => c.Pod.Uid == pod.Uid), root, images);
                usage.OfPod(pod)?.Stalls.AddTo(entry, now);
                entry["process_stats"] = new JsonObject { ["process_count"] = own.Sum(static c => c.Kernel?.Processes ?? 0) };
                entry["network"] = Network(sandboxes.FirstOrDefault(s => s.Namespace == pod.Namespace && s.Pod == pod.Name)?.Network ?? []);
            }
        }
    }

    private void AddStorage(JsonObject pod, PodStorage storage, IEnumerable<ClaimUsage> claims, FileSystemUsage root,
        FileSystemUsage images)
    {
        foreach (JsonObject container in pod.Items("containers"))
        {
            container["rootfs"] = Disk(images, storage.Layers.GetValueOrDefault(container.Text("name")));
            container["logs"] = Disk(root, storage.Logs.GetValueOrDefault(container.Text("name")));
        }

        JsonArray volumes = [];
        foreach ((string name, StorageUse use) in storage.Volumes)
        {
            JsonObject volume = Disk(root, use);
            volume["name"] = name;
            volumes.Add((JsonNode)volume);
        }

        foreach (ClaimUsage claim in claims)
        {
            JsonObject volume = Disk(claim.Usage);
            volume["name"] = claim.Volume;
            volume["pvcRef"] = new JsonObject { ["name"] = claim.Claim, ["namespace"] = claim.Pod.Namespace };
            volumes.Add((JsonNode)volume);
        }

        (pod["volume"], pod["ephemeral-storage"]) = (volumes, Disk(root, storage.Total));
    }

    /// <param name="part">The usage to report; null for that of the whole file system.</param>
    private JsonObject Disk(FileSystemUsage disk, StorageUse? part = null) => new()
    {
        ["time"] = now, ["availableBytes"] = disk.AvailableBytes, ["capacityBytes"] = disk.CapacityBytes,
        ["usedBytes"] = part?.Bytes ?? disk.UsedBytes, ["inodesFree"] = disk.InodesFree, ["inodes"] = disk.Inodes,
        ["inodesUsed"] = part?.Inodes ?? disk.Inodes - disk.InodesFree,
    };

    // The statistics of eth0 are repeated at the top level, beside the list of all interfaces.
    private JsonObject Network(IReadOnlyList<NetworkUsage> cards)
    {
        static JsonObject Card(NetworkUsage card) => new()
        {
            ["name"] = card.Interface, ["rxBytes"] = card.ReceivedBytes, ["rxErrors"] = card.ReceiveErrors, ["txBytes"] = card.SentBytes,
            ["txErrors"] = card.SendErrors,
        };
        JsonObject network = cards.FirstOrDefault(static c => c.Interface == "eth0") is { } first ? Card(first) : new() { ["name"] = "" };
        (network["time"], network["interfaces"]) = (now, new JsonArray([.. cards.Select(Card)]));
        return network;
    }
}
