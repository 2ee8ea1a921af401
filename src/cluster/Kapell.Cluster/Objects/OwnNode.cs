using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Cluster.DataFolder;
using Kapell.Component;
using Kapell.Core.Pods;
using Kapell.Machinery;

namespace Kapell.Cluster.Objects;

/// <summary>
/// The local Node object. An annotation records which machine runs the node, so that a second machine with the same name, such as a
/// clone, is refused: both would run each pod, with the same IP address.
/// </summary>
/// <param name="machine">This machine's identity, from <see cref="NodeIdentity.Of"/>.</param>
internal sealed class OwnNode(string name, string machine, TimeProvider time)
{
    public const string Machine = "kapell.io/machine";

    /// <summary>How long to wait for a heartbeat: longer than the ten seconds between a kubelet's lease renewals.</summary>
    private static readonly TimeSpan BeatsWithin = TimeSpan.FromSeconds(13);
    private static readonly TimeSpan Interval = TimeSpan.FromMilliseconds(500);

    /// <returns>Null when the cluster has no such node.</returns>
    public Task<KubeObject?> FindAsync(KubeClient client, CancellationToken stopping) =>
        client.FindAsync(Resources.Nodes, new ObjectKey("", name), stopping);

    /// <summary>True if another machine has taken the node over.</summary>
    public bool IsLost(KubeObject node) => node.Annotations.TryGetValue(Machine, out string? other) && other != machine;

    public bool IsClaimed(KubeObject node) => node.Annotations.GetValueOrDefault(Machine) == machine;

    /// <param name="address">A <see cref="DualStack"/> list.</param>
    public static bool HasAddresses(KubeObject node, string address) =>
        !DualStack.Items(address).Except(node.Status.Items("addresses").Select(static a => a.Text("address"))).Any();

    /// <summary>
    /// True if a kubelet on another machine keeps the node alive. After a restart of this machine the
    /// annotation proves nothing, so the heartbeat decides.
    /// </summary>
    /// <param name="hasMovedOn">True to assume that the same machine id means this machine before a reboot. Clones are then not
    /// detected.</param>
    public async Task<bool> IsTakenAsync(KubeClient client, bool hasMovedOn, CancellationToken stopping)
    {
        if (await FindAsync(client, stopping) is not { } node || IsClaimed(node)
            || node.Condition("Ready").Text("status") is "" or "Unknown"
            || (hasMovedOn && NodeIdentity.IsSameMachine(node.Annotations.GetValueOrDefault(Machine, ""), machine)))
        {
            return false;
        }

        // On the same machine the heartbeat's age shortens the wait, usually to nothing after a reboot. Another machine's clock may be
        // skewed, so its timestamp is not used.
        bool isSameMachine = NodeIdentity.IsSameMachine(node.Annotations.GetValueOrDefault(Machine, ""), machine);
        string first = await BeatAsync(client, stopping);
        TimeSpan age = isSameMachine && KubeTime.TryParse(first, out DateTimeOffset beat) && time.GetUtcNow() > beat
            ? time.GetUtcNow() - beat : TimeSpan.Zero;
        for (long began = time.GetTimestamp(); age + time.GetElapsedTime(began) < BeatsWithin;)
        {
            await time.DelayAsync(Interval, stopping);
            if (await BeatAsync(client, stopping) != first)
            {
                return true;
            }
        }

        return false;
    }

    /// <summary>Creates the Node, or updates its addresses and machine annotation.</summary>
    /// <returns>The node's pod CIDRs; null if it has none yet.</returns>
    public async Task<string?> RegisterAsync(KubeClient client, string address, CancellationToken stopping)
    {
        JsonObject metadata = new() { ["name"] = name, ["annotations"] = new JsonObject { [Machine] = machine } };
        JsonObject status = new()
        {
            ["addresses"] = new JsonArray(
            [
                .. DualStack.Items(address).Select(static a => new JsonObject { ["type"] = "InternalIP", ["address"] = a }),
                new JsonObject { ["type"] = "Hostname", ["address"] = name },
            ]),
        };
        KubeObject? node = await FindAsync(client, stopping);
        if (node is null)
        {
            node = await client.CreateAsync(Resources.Nodes, "",
                new JsonObject { ["apiVersion"] = "v1", ["kind"] = "Node", ["metadata"] = metadata, ["status"] = status }, stopping);
        }

        if (!IsClaimed(node))
        {
            node = await client.PatchAsync(Resources.Nodes, node.Key, PatchKind.Merge, new JsonObject { ["metadata"] = metadata },
                stopping);
        }

        if (!HasAddresses(node, address))
        {
            node = await client.PatchAsync(Resources.Nodes, node.Key, PatchKind.Merge, new JsonObject { ["status"] = status },
                RequestOptions.For("status"), stopping);
        }

        return NodeRange.RangeOf(node.ToNode());
    }

    private async Task<string> BeatAsync(KubeClient client, CancellationToken stopping) =>
        (await client.FindAsync(Resources.Leases, new ObjectKey("kube-node-lease", name), stopping))?.Spec.Text("renewTime") ?? "";
}
