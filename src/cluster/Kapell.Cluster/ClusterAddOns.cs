using System.Text;
using System.Text.Json.Nodes;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Joining;
using Kapell.Cluster.Manifests;
using Kapell.Cluster.Moving;
using Kapell.Cluster.Objects;
using Kapell.Component.Pki;
using Kapell.Core.Tokens;
using Kapell.Hosting;
using Kapell.Network.Ingress;
using Kapell.Network.VirtualIp;

namespace Kapell.Cluster;

/// <summary>Starts a server's add-ons (network, storage, simulated nodes), each after its RBAC rules and objects exist.</summary>
/// <param name="plan">Returns the components' current flags.</param>
internal sealed class ClusterAddOns(ClusterOptions options, ClusterLayout layout, ComponentSupervisor parts, ApiServerWait server,
    Func<ComponentPlan> plan, TimeProvider time)
{
    public TrafficProcesses? Traffic { get; init; }

    public required ConsulServer Consul { get; init; }

    public async Task<string> StartNetworkAsync(string gateway, CancellationToken stopping)
    {
        if (Traffic is not null)
        {
            await Traffic.StopUnusedAsync(options, stopping);
        }

        if (options.Runs("proxy"))
        {
            await GrantAsync(Grant.NetworkPolicies, stopping);
            parts.Start("proxy", Components.Proxy, () => plan().Proxy(), startsAgain: true);
        }

        if (options.Runs("routes"))
        {
            parts.Start("routes", Components.Routes, () => plan().Routes(), startsAgain: true);
        }

        if (options.Runs("loadbalancer"))
        {
            await GrantAsync(Grant.LoadBalancer, stopping);
            parts.Start("loadbalancer", Components.LoadBalancer, () => plan().LoadBalancer(), startsAgain: true);
        }

        KeptAddress kept = new(layout.RunDir);
        await kept.ReleaseAsync(except: options.VirtualIp, stopping);
        if (options.VirtualIp.Length > 0)
        {
            await GrantAsync(Grant.VirtualIp, stopping);
            bool IsAlone() => layout.Record.Read().Servers is [var only] && only.Name == options.NodeName;
            parts.Start("virtual-ip",
                (args, clock, seed, logs, said, ending) =>
                    VirtualIpCommand.RunAsync((kept, IsAlone), args, clock, seed, logs, said, ending),
                () => plan().VirtualIp(), startsAgain: true);
        }

        if (options.Runs("ingress"))
        {
            await server.EnsureAsync(c => ClusterIngress.EnsureAsync(c, options.IngressClasses, stopping), stopping);
            foreach (string name in IngressGuards.NamedClasses(options.IngressClasses))
            {
                parts.Say(IngressGuards.SharedAddresses(name));
            }

            parts.Start("ingress",
                (args, clock, seed, logs, said, ending) =>
                    IngressCommand.RunAsync(null, Traffic?.Ingress, args, clock, seed, logs, said, ending),
                () => plan().Ingress(), startsAgain: true);
        }

        await server.EnsureAsync(c => RenewWorkersAsync(c, stopping), stopping);
        if (!options.Runs("dns"))
        {
            return "no DNS server, as you asked";
        }

        await server.EnsureAsync(c => ClusterDns.EnsureAsync(c, options.ServiceCidr, gateway, stopping), stopping);
        parts.Start("dns", Components.Dns, () => plan().Dns("dns"), startsAgain: true);
        if (options.Consul)
        {
            await GrantAsync(Grant.ConsulLogins, stopping);
            Directory.CreateDirectory(plan().ConsulFiles.Folder);
            PrivateFile.Write(plan().ConsulFiles.Defaults, "bind_addr = \"127.0.0.1\"\nbootstrap = true\n"u8.ToArray());
            parts.Start("consul", Consul.RunAsync, () => plan().Consul(), startsAgain: true);
        }

        return $"DNS on {ClusterDns.Address(options.ServiceCidr)}";
    }

    /// <summary>Gives the workers their rights, and then tells them of the guards that this server has switched on.</summary>
    /// <returns>The error text, or null on success.</returns>
    private async Task<string?> RenewWorkersAsync(ClusterClient client, CancellationToken stopping)
    {
        if (await JoinRights.RenewAsync(client, options.Disabled, stopping) is { } error)
        {
            return error;
        }

        string path = $"/api/v1/namespaces/{ClusterInfo.Key.Namespace}/configmaps";
        if (await client.TryReadAsync($"{path}/{ClusterInfo.Key.Name}", stopping) is not JsonObject info
            || info["data"] is not JsonObject data
            || NodeSettings.Read($"{data[NodeSettings.FileName]}")?.WithGuardsOf(options.Disabled, options.SeccompDefault) is not { } newer)
        {
            return null;
        }

        data[NodeSettings.FileName] = newer.ToJson();
        (bool isAnswered, string text) = await client.TryReplaceAsync(path, info, stopping);
        return isAnswered && (string?)JsonNode.Parse(text)?["kind"] != "Status" ? null : text; // A conflict is tried again.
    }

    /// <summary>Creates the objects that workers need, on a server that runs no network or storage itself.</summary>
    public async Task<string> PrepareWorkersAsync(CancellationToken stopping)
    {
        // Each worker answers the DNS service itself, so its endpoint is a reserved address.
        string nowhere = (options with { Disabled = ["cni"] }).GatewayOf(plan().PodRange);
        await server.EnsureAsync(
            async c => (options.Runs("dns") ? await ClusterDns.EnsureAsync(c, options.ServiceCidr, nowhere, stopping) : null)
            ?? (options.Runs("local-path") ? await ClusterStorage.EnsureAsync(c, stopping) : null)
            ?? await RenewWorkersAsync(c, stopping), stopping);

        // Without a node to wait for, the first pod can come before a controller has created its account. A user's policy may refuse the
        // account, which must not stop the start: that controller retries, and reports it.
        await server.UntilAsync(async client =>
        {
            await client.TryCreateAsync("/api/v1/namespaces/default/serviceaccounts", new JsonObject
            {
                ["apiVersion"] = "v1", ["kind"] = "ServiceAccount", ["metadata"] = new JsonObject { ["name"] = "default" },
            }, stopping);
            return null;
        }, stopping);
        return "kapell invite adds one";
    }

    public async Task<string> StartHostingAsync(CancellationToken stopping)
    {
        await server.EnsureAsAdministratorAsync(client => new Applier(client, "kapell-up", time)
            .ApplyAsync(ManifestFiles.Parse(Encoding.UTF8.GetBytes(HostingManifest.Definitions), "hosting"), "", stopping), stopping);
        await server.EnsureAsync(
            c => AccessBindings.EnsureAsync(c, HostingManifest.Role, HostingManifest.Role, "User", ClusterUsers.Hosting, stopping),
            stopping);
        parts.Start("hosting",
            (args, clock, seed, logs, said, ending) => HostingCommand.RunAsync(Traffic?.Router, args, clock, seed, logs, said, ending),
            () => plan().Hosting(), startsAgain: true);
        return $"at {plan().HostingAddress}, from {options.HostingImage}";
    }

    public async Task<string> StartStorageAsync(IReadOnlyList<LocalNode> seats, CancellationToken stopping)
    {
        await server.EnsureAsync(c => ClusterStorage.EnsureAsync(c, stopping), stopping);
        foreach (LocalNode node in seats)
        {
            parts.Start(PartOf(node, "local-path"), Components.LocalPath, () => plan().LocalPath(node), startsAgain: true);
        }

        return layout.Volumes;
    }

    public async Task<string> StartSimulatedNodesAsync(IReadOnlyList<LocalNode> seats, CancellationToken stopping)
    {
        await server.EnsureAsync(c => ClusterSimulation.EnsureAsync(c, stopping), stopping);
        parts.Start("simulated-nodes", Components.SimulatedNodes, () => plan().SimulatedNodes(), startsAgain: true);
        if (options.SimulatedNodesMax > 0)
        {
            PrivateFile.Write(layout.ConfFile("machines.yaml"), Encoding.UTF8.GetBytes($"address: {plan().MachinesAddress}\n"));
            parts.Start("cluster-autoscaler", Components.Autoscaler, () => plan().Autoscaler(), startsAgain: true);
        }

        await server.NodesAsync(options.SimulatedNodes + seats.Count, stopping);
        return "for the pods of namespace simulated, which only seem to run";
    }

    /// <summary>The name of a per-node component. All nodes but the first have the node's name as a suffix.</summary>
    public string PartOf(LocalNode node, string part) => node.Name == options.NodeName ? part : $"{part}-{node.Name}";

    private async Task GrantAsync(Grant grant, CancellationToken stopping) =>
        await server.EnsureAsync(client => ComponentRights.EnsureAsync(client, grant, stopping), stopping);
}
