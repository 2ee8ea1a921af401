using System.Runtime.Versioning;
using Kapell.Client;
using Kapell.Cluster.Backups;
using Kapell.Cluster.DataFolder;
using Kapell.Component;
using Kapell.Core.Pods;
using Kapell.Lifecycle;
using Kapell.Machinery;

namespace Kapell.Cluster.Volumes;

/// <summary>Tells, for one command, the nodes that can send their volumes from those that are lost.</summary>
[SupportedOSPlatform("linux")]
internal sealed class LostNodes(KubeClient client, ClusterLayout layout, TimeProvider time)
{
    /// <summary>A node is NotReady at most 50 s after its death.</summary>
    private static readonly TimeSpan DeathShowsWithin = TimeSpan.FromSeconds(70);
    private static readonly TimeSpan AnswerMax = TimeSpan.FromSeconds(10);

    private readonly NodeVolumes _nodes = new(client, layout, time);
    private readonly Dictionary<string, bool> _isLost = [];

    /// <summary>The last renewal of each node's Lease, and when this command first saw it.</summary>
    private readonly Dictionary<string, (string Renewal, long SeenAt)> _heartbeats = [];

    /// <summary>True if <see cref="IsLostAsync"/> has found the node lost.</summary>
    public bool Contains(string node) => _isLost.GetValueOrDefault(node);

    /// <param name="leaving">See <see cref="VolumeMover.Leaving"/>.</param>
    /// <exception cref="UpException">The claim's node neither answers nor is lost for good.</exception>
    public async Task<bool> IsLostAsync(LocalClaim claim, string? leaving, CancellationToken stopping)
    {
        if (_isLost.TryGetValue(claim.Node, out bool isLost))
        {
            return isLost;
        }

        string upgrade = $"run the same command again; if {claim.Node} runs an earlier release, upgrade it first";
        await new Polling(time, DeathShowsWithin) { Interval = TimeSpan.FromSeconds(1) }.UntilAsync(
            $"{claim.Node} is Ready, but gives no files", upgrade, async () =>
        {
            KubeObject? node = await client.FindAsync(Resources.Nodes, new ObjectKey("", claim.Node), stopping);
            _ = await HasMissedHeartbeatsAsync(claim.Node, stopping); // The silence counts from before the question.
            bool isGone = node is null || await FindSuccessorAsync(claim.Node, stopping) is not null;
            (VolumeUsage? disk, string fault) = isGone ? (null, "") : await AskAsync(claim.Node, stopping);
            isLost = disk is null;
            if (isLost && node is not null && node.Condition("Ready").Text("status") != "Unknown"
                && !(claim.Node == leaving && await HasMissedHeartbeatsAsync(claim.Node, stopping)))
            {
                return fault;
            }

            if (isLost && File.Exists(layout.NameFile))
            {
                throw new UpException($"{claim.Node} does not answer, and its pods may still write", "kapell down and kapell up start it");
            }

            if (isLost && node is not null && claim.Node != leaving)
            {
                throw new UpException($"{claim.Node} has the newest files of {claim.Name}, and does not answer",
                    $"start {claim.Node}; if it is lost for good, kapell remove {claim.Node} --move-volumes");
            }

            return null;
        }, stopping);
        return _isLost[claim.Node] = isLost;
    }

    /// <summary>A person may take longer to confirm a loss than the node takes to reboot.</summary>
    /// <exception cref="UpException">The node has renewed its Lease since it was found lost.</exception>
    public async Task RefuseIfBackAsync(string node, CancellationToken stopping)
    {
        if (_heartbeats.TryGetValue(node, out (string Renewal, long SeenAt) last)
            && await FindLeaseAsync(node, stopping) is { } lease && lease.Spec.Text("renewTime") != last.Renewal)
        {
            throw new UpException($"{node} is back, and has newer files than the copy", "run the same command again: it takes those");
        }
    }

    /// <summary>Finds the Ready node that has taken a silent one's address, and would answer in its place.</summary>
    public async Task<string?> FindSuccessorAsync(string name, CancellationToken stopping)
    {
        static string EndpointOf(KubeObject node) =>
            $"{node.Status.Items("addresses").FirstOrDefault().Text("address")} {node.Status.Get("daemonEndpoints")}";
        IReadOnlyList<KubeObject> nodes = (await client.ListAsync(Resources.Nodes, "", stopping)).Items;
        return nodes.FirstOrDefault(node => node.Name == name && node.Condition("Ready").Text("status") == "Unknown") is { } silent
            ? nodes.FirstOrDefault(other => other.IsReady() && EndpointOf(other) == EndpointOf(silent))?.Name : null;
    }

    /// <summary>Lists the Ready nodes, other than a claim's own, that have files in the folder of its volume.</summary>
    public async Task<List<string>> FindFoldersAsync(LocalClaim claim, CancellationToken stopping)
    {
        List<string> keepers = [];
        foreach (KubeObject node in (await client.ListAsync(Resources.Nodes, "", stopping)).Items)
        {
            if (node.Name != claim.Node && node.IsReady() && (await AskAsync(node.Name, stopping)).Disk is not null
                && await _nodes.LookAsync(claim with { Node = node.Name }, stopping) == VolumeContent.Files)
            {
                keepers.Add(node.Name);
            }
        }

        return keepers;
    }

    /// <returns>No disk, and the reason, if the node gives no answer.</returns>
    public async Task<(VolumeUsage? Disk, string Fault)> AskAsync(string node, CancellationToken stopping)
    {
        try
        {
            return (await _nodes.MeasureAsync(new LocalClaim("", Volume: "pvc-none", node, IsProvisioned: true), AnswerMax, stopping), "");
        }
        catch (Exception e) when (Polling.IsTransient(e, stopping))
        {
            return (null, e is OperationCanceledException ? "it does not answer" : Polling.Reason(e));
        }
    }

    private Task<KubeObject?> FindLeaseAsync(string node, CancellationToken stopping) =>
        client.FindAsync(Resources.Leases, new ObjectKey("kube-node-lease", node), stopping);

    /// <summary>True once this command has seen the node miss two renewals of its Lease, of which four are due in its duration.</summary>
    private async Task<bool> HasMissedHeartbeatsAsync(string node, CancellationToken stopping)
    {
        KubeObject? lease = await FindLeaseAsync(node, stopping);
        if (lease is null || lease.Spec.Long("leaseDurationSeconds") <= 0)
        {
            return false;
        }

        string renewal = lease.Spec.Text("renewTime");
        if (!_heartbeats.TryGetValue(node, out (string Renewal, long SeenAt) last) || last.Renewal != renewal)
        {
            _heartbeats[node] = (renewal, time.GetTimestamp());
            return false;
        }

        return time.GetElapsedTime(last.SeenAt) > TimeSpan.FromSeconds(lease.Spec.Long("leaseDurationSeconds")) / 2;
    }
}
