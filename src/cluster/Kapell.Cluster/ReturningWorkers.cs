using System.Text.Json.Nodes;
using Kapell.Cluster.Joining;
using Kapell.Cluster.Objects;

namespace Kapell.Cluster;

/// <summary>
/// Grants workers their rights after the restore of a backup from before the first invitation. Their certificates are still good, so they
/// register again and get pods, but could read no Service.
/// </summary>
internal sealed class ReturningWorkers(ServerRole server)
{
    private const string Workers = "/api/v1/nodes?labelSelector=!kapell.io/simulated,!node-role.kubernetes.io/control-plane";
    private bool _isDue, _isDone;

    public async Task AdmitAsync(CancellationToken stopping)
    {
        if (_isDone)
        {
            return;
        }

        ClusterOptions options = server.Options;
        using ClusterClient client = new(server.Layout, "ca", "super-admin", options.SecurePort);
        if (!_isDue)
        {
            _isDone = await JoinRights.ExistAsync(client, stopping);
            _isDue = !_isDone && (await client.TryReadAsync(Workers, stopping))?["items"] is JsonArray nodes && nodes.Any(IsOtherMachine);
        }

        if (_isDue)
        {
            NodeSettings settings = new()
            {
                ClusterCidr = server.Plan.PodNetwork,
                ServiceCidr = options.ServiceCidr,
                Disabled = [.. options.Disabled],
                SeccompDefault = options.SeccompDefault,
                Tunnel = options.HasNoNode,
            };
            Uri address = new("https://" + DualStack.WithPort(server.Plan.NodeAddress, options.SecurePort));
            await new Invitation(server.Layout, options.SecurePort, settings, server.Time).PrepareAsync(client, address, stopping);
            server.Parts.Say("workers have joined after the restored backup; they have their rights again");
            _isDone = true;
        }
    }

    private bool IsOtherMachine(JsonNode? node) =>
        node?["metadata"] is { } own && own["annotations"]?[OwnNode.Machine] is not null && (string?)own["name"] != server.Options.NodeName;
}
