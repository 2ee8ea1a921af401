using Kapell.Base;
using Kapell.Consul.Cluster;
using Microsoft.Extensions.Logging;

namespace Kapell.Consul.Hosting;

/// <summary>What an agent gets from outside.</summary>
/// <param name="Folder">The data folder, which the caller has locked.</param>
internal sealed record Surroundings(string Folder, TimeProvider Time, Prng Random, AgentLogs Logs, InstanceSearch? Instances)
{
    /// <summary>The value of DOCKER_HOST.</summary>
    public string? DockerHost { get; init; }

    /// <summary>Null unless the server is a cluster's, whose backups may ask for a <see cref="ServerExport"/>.</summary>
    public ClusterHooks? Cluster { get; init; }

    public ILogger Log { get; } = Logs.CreateLogger("consul");
}
