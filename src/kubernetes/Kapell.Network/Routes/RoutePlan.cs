using System.Net;
using Kapell.Machinery;
using Kapell.Network.Proxy;

namespace Kapell.Network.Routes;

/// <summary>The pod routes that one machine needs in one IP family, computed as a pure function of the Node objects.</summary>
internal sealed class RoutePlan
{
    /// <summary>The reserved range that simulated nodes and their pods use. It is not routable.</summary>
    private static readonly IPNetwork Simulated = IPNetwork.Parse("240.0.0.0/4");

    private static readonly IPNetwork[] Unusable = [IPNetwork.Parse("0.0.0.0/8"), IPNetwork.Parse("127.0.0.0/8"),
        IPNetwork.Parse("224.0.0.0/4"), IPNetwork.Parse("::/127"), IPNetwork.Parse("fe80::/10"), IPNetwork.Parse("ff00::/8")];
    private readonly List<PodNode> _others = [];
    private readonly List<string> _faults = [];
    private readonly IPNetwork _cluster;

    private RoutePlan(IPNetwork cluster) => _cluster = cluster;

    /// <summary>The local machine's node; null while it has no pod CIDR or no address.</summary>
    public PodNode? Own { get; private set; }

    /// <summary>The nodes on other machines whose pod CIDRs get a route.</summary>
    public IReadOnlyList<PodNode> Others => _others;

    /// <summary>An error message with a remedy for each misconfigured node. The remaining nodes still get their routes.</summary>
    public IReadOnlyList<string> Faults => _faults;

    public static RoutePlan Of(IEnumerable<KubeObject> nodes, string ownName, IPNetwork cluster)
    {
        RoutePlan plan = new(cluster);
        // If two nodes have overlapping pod CIDRs, the older node wins.
        KubeObject[] all = [.. nodes.OrderBy(static n => n.Metadata.Text("creationTimestamp"), StringComparer.Ordinal)
            .ThenBy(static n => n.Name, StringComparer.Ordinal)];
        KubeObject? own = all.FirstOrDefault(n => n.Name == ownName);
        plan.Own = own is null ? null : plan.Read(own);
        if (plan.Own is null)
        {
            return plan;
        }

        PodCidrIndex ranges = new();
        ranges.Take(plan.Own.Range, ownName);
        foreach (KubeObject node in all.Where(n => n != own))
        {
            if (plan.Read(node) is { } other && !plan.IsHere(other, node, own!))
            {
                if (ranges.Take(other.Range, other.Name) is { } owner)
                {
                    plan.Fault(node, $"node {owner} has their addresses ({other.Range}) too",
                        $"kubectl delete node {other.Name}, and start its kubelet again");
                }
                else
                {
                    plan._others.Add(other);
                }
            }
        }

        return plan;
    }

    /// <summary>True if a Node update can change the plan. Most updates are heartbeats, which cannot.</summary>
    public static bool IsTouchedBy(KubeObject before, KubeObject now) => Facts(before) != Facts(now);

    private static string Facts(KubeObject node) =>
        $"{node.Spec.Text("podCIDR")} {node.Spec.Get("podCIDRs")} {node.Status.Get("addresses")} "
            + $"{node.Status.Get("nodeInfo").Text("bootID")}";

    /// <returns>Null if the node has no pod CIDR or address yet, is simulated, or is misconfigured.</returns>
    private PodNode? Read(KubeObject node)
    {
        string[] ranges = [.. node.Spec.Items("podCIDRs").Select(static r => r.ToString()).Prepend(node.Spec.Text("podCIDR"))
            .Where(static r => r.Length > 0)];
        string[] addresses = [.. node.Status.Items("addresses").Where(static a => a.Text("type") == "InternalIP")
            .Select(static a => a.Text("address"))];
        if (ranges.Length == 0 || addresses.Length == 0)
        {
            return null;
        }

        IPAddress[] all = [.. addresses.Select(static a => IPAddress.TryParse(a, out IPAddress? ip) ? ip : null).OfType<IPAddress>()];
        if (Array.Exists(all, Simulated.Contains))
        {
            return null;
        }

        string family = IpFamily.Of(_cluster).ApiName;
        IPAddress? address = Array.Find(all, ip => ip.AddressFamily == _cluster.BaseAddress.AddressFamily);
        IPNetwork? range = ranges.Select(static r => IPNetwork.TryParse(r, out IPNetwork parsed) ? parsed : (IPNetwork?)null)
            .FirstOrDefault(r => r?.BaseAddress.AddressFamily == _cluster.BaseAddress.AddressFamily);
        if (address is null)
        {
            return Fault(node, $"it has no {family} address, only {string.Join(", ", addresses)}",
                $"start its kubelet with --node-ip and an {family} address");
        }

        if (range is not { } pods)
        {
            return Fault(node, $"it has no {family} range of pods, only {string.Join(", ", ranges)}",
                $"start the controller manager with an {family} --cluster-cidr");
        }

        if (Simulated.Contains(pods.BaseAddress))
        {
            return null;
        }

        if (Array.Exists(Unusable, u => u.Contains(address)) || _cluster.Contains(address))
        {
            string where = _cluster.Contains(address) ? $"lies among those of the pods ({_cluster})"
                : "is not one that other machines can reach";
            return Fault(node, $"its address {address} {where}", "start its kubelet with another --node-ip");
        }

        return _cluster.Contains(pods.BaseAddress) && pods.PrefixLength >= _cluster.PrefixLength ? new PodNode(node.Name, address, pods)
            : Fault(node, $"its range {pods} is not in --cluster-cidr ({_cluster})",
                "give this program the controller manager's --cluster-cidr, or delete the node and start its kubelet again");
    }

    private PodNode? Fault(KubeObject node, string why, string next)
    {
        _faults.Add($"node {node.Name}: its pods have no route, because {why}; next: {next}");
        return null;
    }

    // Several nodes may share a machine and its bridge. The same address with different boot IDs is an error: virtual machines often all
    // have the same NAT address.
    private bool IsHere(PodNode other, KubeObject node, KubeObject own)
    {
        if (!other.Address.Equals(Own!.Address))
        {
            return false;
        }

        string boot = node.Status.Get("nodeInfo").Text("bootID"), ownBoot = own.Status.Get("nodeInfo").Text("bootID");
        if (boot.Length > 0 && ownBoot.Length > 0 && boot != ownBoot)
        {
            Fault(node, $"another machine, that of node {own.Name}, has its address {other.Address} too",
                "start both kubelets with --node-ip and the address that the other machine reaches");
        }

        return true;
    }
}
