using Kapell.Chaos.Story;
using Kapell.Chaos.World;
using Kapell.Client;
using Kapell.Machinery;

namespace Kapell.Chaos.Checks;

/// <summary>Compares the desired state with the cluster and reports missing, duplicate and orphaned objects and wrong counts.</summary>
internal sealed class StateCheck(ChaosCluster world, IReadOnlyList<WantedSpace> spaces)
{
    private static readonly GroupVersionResource Quotas = new("", "v1", "resourcequotas");
    private static readonly GroupVersionResource[] Owners = [Resources.ReplicaSets, Resources.Deployments, Resources.StatefulSets,
        Resources.DaemonSets, Resources.Jobs];

    public async Task<IReadOnlyList<string>> DifferencesAsync()
    {
        Snapshot now = new(world);
        await now.ReadAsync([.. Owners, Resources.Pods, Resources.Nodes, Resources.Services, Resources.EndpointSlices,
            Resources.ControllerRevisions, Quotas]);
        List<string> found = [.. Nodes(now)];
        foreach (WantedSpace space in spaces)
        {
            List<string> here = [.. WorkloadCheck.Differences(now, space, world.Nodes), .. Owned(now, space.Name),
                .. Endpoints(now, space.Name), .. Counted(now, space.Name)];
            found.AddRange(here.Select(d => $"{space.Name}: {d}"));
        }

        return found;
    }

    private IEnumerable<string> Nodes(Snapshot now)
    {
        KubeObject[] nodes = [.. now.All(Resources.Nodes)];
        if (nodes.Length != world.Nodes)
        {
            yield return $"{nodes.Length} nodes, not {world.Nodes}";
        }

        foreach (KubeObject node in nodes)
        {
            string[] taints = [.. node.Spec.Items("taints").Select(static t => t.Text("key"))
                .Where(static k => k.StartsWith("node.kubernetes.io/", StringComparison.Ordinal))];
            if (taints.Length > 0 || !node.Status.Items("conditions")
                .Any(static c => c.Text("type") == "Ready" && c.Text("status") == "True"))
            {
                yield return $"node {node.Name} is not well: {string.Join(", ", taints)}";
            }
        }

        foreach (IGrouping<string, KubeObject> same in now.All(Resources.Pods)
            .Where(static p => !Snapshot.IsOver(p) && p.Status.Text("podIP").Length > 0)
            .GroupBy(static p => p.Status.Text("podIP")).Where(static g => g.Count() > 1))
        {
            yield return $"{string.Join(" and ", same.Select(static p => p.Key))} have one address, {same.Key}";
        }
    }

    private static IEnumerable<string> Owned(Snapshot now, string ns)
    {
        HashSet<string> owners = [.. Owners.SelectMany(r => now.Of(r, ns)).Select(static o => o.Uid)];
        foreach (KubeObject o in now.Of(Resources.Pods, ns).Concat(now.Of(Resources.ReplicaSets, ns))
            .Concat(now.Of(Resources.ControllerRevisions, ns)))
        {
            string owner = Snapshot.OwnerOf(o);
            if (owner.Length == 0 || !owners.Contains(owner))
            {
                yield return $"{o.Kind} {o.Name} is an orphan: {(owner.Length == 0 ? "it has no owner" : "its owner has gone")}";
            }

            if (o.IsDeleting)
            {
                yield return $"{o.Kind} {o.Name} is still being deleted";
            }
        }
    }

    private static IEnumerable<string> Endpoints(Snapshot now, string ns)
    {
        foreach (KubeObject service in now.Of(Resources.Services, ns))
        {
            string[] wanted = [.. now.Of(Resources.Pods, ns)
                .Where(p => p.Labels.GetValueOrDefault("app") == service.Name && Snapshot.IsReady(p))
                .Select(static p => p.Status.Text("podIP")).Order()];
            string[] led = [.. now.Of(Resources.EndpointSlices, ns)
                .Where(s => s.Labels.GetValueOrDefault("kubernetes.io/service-name") == service.Name)
                .SelectMany(static s => s.Root.Items("endpoints")).SelectMany(static e => e.Items("addresses"))
                .Select(static a => a.GetString()!).Order()];
            if (!wanted.SequenceEqual(led))
            {
                yield return $"service {service.Name} leads to [{string.Join(' ', led)}], ready are [{string.Join(' ', wanted)}]";
            }
        }
    }

    private static IEnumerable<string> Counted(Snapshot now, string ns)
    {
        int pods = now.Of(Resources.Pods, ns).Count(static p => !Snapshot.IsOver(p));
        Dictionary<string, string> used = new()
        {
            ["pods"] = $"{pods}", ["services"] = $"{now.Of(Resources.Services, ns).Count()}",
            ["requests.cpu"] = pods % 10 == 0 ? $"{pods / 10}" : $"{pods * 100}m",
        };
        foreach (KubeObject quota in now.Of(Quotas, ns))
        {
            foreach ((string name, string amount) in used.Where(u => quota.Status.Get("used").Text(u.Key) != u.Value))
            {
                yield return $"the quota counts {quota.Status.Get("used").Text(name)} {name}, there are {amount}";
            }
        }
    }
}
