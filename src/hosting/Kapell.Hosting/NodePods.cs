using System.Net;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Client.Informers;
using Kapell.Machinery;

namespace Kapell.Hosting;

/// <summary>Runs the nodes that a hosted cluster's autoscaler wants as pods, as far as its spec and its namespace allow.</summary>
internal sealed class NodePods(KubeClient client, Informer pods, Provisioning provisioning, TenantClient tenants, HostingSettings settings)
{
    public const string AllowLabel = "kapell.io/node-pods";
    private const string TokenVariable = "KAPELL_JOIN_TOKEN";

    /// <summary>The nodes of the report that the spec allows; the control plane is not trusted with more.</summary>
    public static IEnumerable<(NodeGroupSpec Group, string Node)> Wanted(IEnumerable<NodeGroupSpec> groups, IEnumerable<string> nodes) =>
        groups.Where(static g => !g.IsSimulated).SelectMany(group => nodes.Distinct()
            .Where(node => GroupOf(node) == group.Name && Names.IsDns1123Label(node).Count == 0).Take(group.Max)
            .Select(node => (group, node)));

    public static string GroupOf(string node) => node[..Math.Max(0, node.LastIndexOf('-'))];

    public IEnumerable<KubeObject> Of(Tenant tenant) =>
        pods.Store.ByIndex(HostingManager.OwnerIndex, tenant.Uid).Where(static p => p.Labels.ContainsKey(TenantObjects.NodeLabel));

    /// <summary>Deletes the nodes once the namespace forbids them. A control plane that does not answer cannot prevent that.</summary>
    public async Task RevokeAsync(HostedCluster cluster, Tenant tenant, CancellationToken cancellation)
    {
        if (Of(tenant).Any() && !await AreAllowedAsync(cluster, cancellation))
        {
            await Task.WhenAll(Of(tenant).Select(pod => HostingManager.DeleteAsync(client, pod, cancellation)));
        }
    }

    /// <returns>The first fault; null without one.</returns>
    public async Task<string?> FollowAsync(HostedCluster cluster, Tenant tenant, IPEndPoint address, TenantState state,
        CancellationToken cancellation)
    {
        TenantObjects objects = new(cluster, settings);
        bool isRefused = cluster.NodeGroups.Any(static g => !g.IsSimulated) && !await AreAllowedAsync(cluster, cancellation);
        (NodeGroupSpec Group, string Node)[] wanted = isRefused ? [] : [.. Wanted(cluster.NodeGroups, state.Nodes)];
        KubeObject[] there = [.. Of(tenant)];
        foreach (KubeObject pod in there.Where(p => PodFacts.HasEnded(p) || wanted.All(w => objects.PodOfNode(w.Node) != p.Name)))
        {
            await HostingManager.DeleteAsync(client, pod, cancellation);
        }

        if (wanted.Where(w => there.All(p => p.Name != objects.PodOfNode(w.Node))).ToArray() is [_, ..] missing)
        {
            JsonElement invitation = await tenants.CallAsync(address, tenant.Provisioned!.Value.Keys.Token, TenantState.InvitePath, [],
                cancellation);
            await provisioning.WriteSecretAsync(cluster, objects.JoinSecret, static _ => false,
                () => new JsonObject { [TokenVariable] = invitation.Text("token") }, cancellation);
            foreach ((NodeGroupSpec group, string node) in missing)
            {
                Provisioning.DemandOwn(cluster, await provisioning.FindOrCreateAsync(Resources.Pods, cluster.Named(objects.PodOfNode(node)),
                    () => objects.NodePod(group, node, tenant.Version, invitation.Text("hash")), cancellation));
            }
        }

        return isRefused ? $"nodes as pods are privileged, and need the namespace's label {AllowLabel}=allowed; ask its administrator"
            : there.Where(static p => !p.IsDeleting).Select(static p => PodFacts.FaultOf(p) ?? PodFacts.Unschedulable(p))
                .FirstOrDefault(static fault => fault is not null);
    }

    private async Task<bool> AreAllowedAsync(HostedCluster cluster, CancellationToken cancellation) =>
        (await client.GetAsync(Resources.Namespaces, new ObjectKey("", cluster.Object.Namespace), cancellation))
            .Labels.GetValueOrDefault(AllowLabel) == "allowed";
}
