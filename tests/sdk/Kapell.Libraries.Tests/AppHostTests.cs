using Aspire.Hosting;
using Aspire.Hosting.ApplicationModel;
using Aspire.Hosting.Eventing;
using Kapell.Aspire.Hosting;
using Kapell.Etcd.Client;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Xunit;

namespace Kapell.Libraries.Tests;

/// <summary>
/// Tests the Aspire resources without an orchestrator, whose event the tests send themselves. tests/system/dotnet runs a whole AppHost.
/// </summary>
public sealed class AppHostTests
{
    [Fact]
    public async Task Resources_have_connection_strings_health_and_logs_and_end_with_the_AppHost()
    {
        IDistributedApplicationBuilder builder = Builder();
        EtcdResource store = builder.AddEtcd("store").Resource;
        KapellResource cluster = builder.AddKapell("cluster", new() { ApiServerOnly = true }).Resource;
        string kubeconfig;
        await using (DistributedApplication app = builder.Build())
        {
            Assert.Equal(KnownResourceStates.Running, await StartAsync(app, store));
            Assert.Equal(KnownResourceStates.Running, await StartAsync(app, cluster));
            await using EtcdClient etcd = new(EtcdClientOptions.Parse(await ConnectionStringAsync(store)), TimeProvider.System);
            Assert.Equal(2, await etcd.PutAsync("k", "v"));
            kubeconfig = await ConnectionStringAsync(cluster);
            Assert.True(File.Exists(kubeconfig));
            HealthReport health = await app.Services.GetRequiredService<HealthCheckService>().CheckHealthAsync();
            Assert.Equal([HealthStatus.Healthy, HealthStatus.Healthy], health.Entries.Values.Select(static e => e.Status));
            Assert.Contains(await LogAsync(app, cluster), static line => line.Content.Contains(" apiserver.", StringComparison.Ordinal));
        }

        Assert.False(File.Exists(kubeconfig));
    }

    [Fact]
    public async Task A_cluster_that_fails_to_start_logs_the_reason()
    {
        IDistributedApplicationBuilder builder = Builder();
        KapellResource cluster = builder.AddKapell("cluster", new() { ApiServerOnly = true, Manifests = ["absent.yaml"] }).Resource;
        await using DistributedApplication app = builder.Build();
        Assert.Equal(KnownResourceStates.FailedToStart, await StartAsync(app, cluster));
        Assert.Contains(await LogAsync(app, cluster), static line => line.Content.Contains("absent.yaml", StringComparison.Ordinal));
    }

    [Fact]
    public void Publishing_is_refused() =>
        Assert.Contains("AddConnectionString",
            Assert.Throws<NotSupportedException>(() => Builder("--operation", "publish").AddEtcd("store")).Message);

    private static IDistributedApplicationBuilder Builder(params string[] args) => DistributedApplication.CreateBuilder(
        new DistributedApplicationOptions { Args = [.. args, "--hostBuilder:reloadConfigOnChange=false"], DisableDashboard = true });

    private static async Task<string> ConnectionStringAsync(IResourceWithConnectionString resource) =>
        await resource.GetConnectionStringAsync() ?? "";

    private static async Task<IReadOnlyList<LogLine>> LogAsync(DistributedApplication app, IResource resource) =>
        await app.Services.GetRequiredService<ResourceLoggerService>().WatchAsync(resource).FirstAsync();

    private static async Task<string?> StartAsync(DistributedApplication app, IResource resource)
    {
        IDistributedApplicationEventing eventing = app.Services.GetRequiredService<IDistributedApplicationEventing>();
        await eventing.PublishAsync(new InitializeResourceEvent(resource, eventing,
            app.Services.GetRequiredService<ResourceLoggerService>(), app.ResourceNotifications, app.Services));
        return app.ResourceNotifications.TryGetCurrentState(resource.Name, out ResourceEvent? state) ? state.Snapshot.State?.Text : null;
    }
}
