using Kapell.Client;
using Kapell.Testing;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Logging;

namespace Kapell.Aspire.Hosting;

/// <summary>
/// A Kubernetes cluster with simulated containers in the AppHost's process. Its connection string is the path of the administrator's
/// kubeconfig.
/// </summary>
public sealed class KapellResource : InProcessResource
{
    private readonly TestClusterOptions _options;

    internal KapellResource(string name, TestClusterOptions options)
        : base(name) => _options = options;

    internal override async Task<StartedResource> StartAsync(ILoggerFactory logs, CancellationToken cancellation)
    {
        TestCluster cluster = await TestCluster.StartAsync(_options with { Logs = logs }, cancellation).ConfigureAwait(false);
        return new StartedResource(cluster.KubeconfigPath, cluster.Server.ToString(), new Readiness(cluster.CreateClient()), cluster);
    }

    private sealed class Readiness(KubeClient client) : IHealthCheck
    {
        public async Task<HealthCheckResult> CheckHealthAsync(HealthCheckContext context, CancellationToken cancellationToken)
        {
            using HttpRequestMessage request = new(HttpMethod.Get, "/readyz");
            using HttpResponseMessage answer = await client.SendAsync(request, cancellationToken).ConfigureAwait(false);
            return new HealthCheckResult(answer.IsSuccessStatusCode ? HealthStatus.Healthy : HealthStatus.Unhealthy,
                await answer.Content.ReadAsStringAsync(cancellationToken).ConfigureAwait(false));
        }
    }
}
