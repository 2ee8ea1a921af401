using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Machinery;

namespace Kapell.Cluster.Joining;

/// <summary>The settings that all nodes of a cluster share, which a joining node reads from cluster-info.</summary>
internal sealed record NodeSettings
{
    /// <summary>The key of the settings in the ConfigMap cluster-info. The token's signature does not cover it.</summary>
    public const string FileName = "settings.json";

    public required string ClusterCidr { get; init; }

    public required string ServiceCidr { get; init; }

    /// <summary>The components of <see cref="ClusterOptions.Parts"/> that are disabled in the cluster.</summary>
    public required IReadOnlyList<string> Disabled { get; init; }

    public required bool SeccompDefault { get; init; }

    /// <summary>True if the servers have no node, and so no route to pods: every node must offer them a tunnel.</summary>
    public bool Tunnel { get; init; }

    /// <summary>Adds the guards that the cluster has switched on since: network policies and seccomp. Nothing is switched off.</summary>
    /// <returns>Null if there is none to add.</returns>
    public NodeSettings? WithGuardsOf(IReadOnlyList<string> disabled, bool seccompDefault)
    {
        const string Policies = "network-policies";
        bool addsPolicies = Disabled.Contains(Policies) && !Disabled.Contains("cni") && !disabled.Contains(Policies);
        if (!addsPolicies && (SeccompDefault || !seccompDefault))
        {
            return null;
        }

        return this with
        {
            Disabled = addsPolicies ? [.. Disabled.Except([Policies])] : Disabled,
            SeccompDefault = SeccompDefault || seccompDefault,
        };
    }

    public string ToJson() => new JsonObject
    {
        ["clusterCidr"] = ClusterCidr, ["serviceCidr"] = ServiceCidr,
        ["disabled"] = new JsonArray([.. Disabled.Select(static d => (JsonNode)d)]), ["seccompDefault"] = SeccompDefault,
        ["tunnel"] = Tunnel,
    }.ToJsonString();

    /// <returns>Null if the text is not a JSON object or lacks a CIDR.</returns>
    public static NodeSettings? Read(string json)
    {
        try
        {
            using JsonDocument document = JsonDocument.Parse(json);
            JsonElement root = document.RootElement;
            string cluster = root.Text("clusterCidr"), service = root.Text("serviceCidr");
            return cluster.Length == 0 || service.Length == 0 ? null : new NodeSettings
            {
                ClusterCidr = cluster, ServiceCidr = service, Disabled = [.. root.Items("disabled").Select(static d => d.ToString())],
                SeccompDefault = root.Bool("seccompDefault"), Tunnel = root.Bool("tunnel"),
            };
        }
        catch (JsonException)
        {
            return null;
        }
    }
}
