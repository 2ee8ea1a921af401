using Kapell.Etcd.Client;
using Kapell.Etcd.Extensions;
using Kapell.TestKit;
using Medallion.Threading;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Logging.Abstractions;
using Xunit;

namespace Kapell.Libraries.Tests;

public sealed class HostTests : StoreTest
{
    [Fact]
    public async Task Clients_come_from_connection_strings_and_their_health_follows_the_store()
    {
        ServiceCollection services = Services();
        services.AddEtcdClient("store").AddKeyedEtcdClient("store").AddKeyedEtcdClient("missing");
        services.AddHealthChecks().AddEtcd(timeout: Hour).AddEtcd("keyed", "store", HealthStatus.Degraded, timeout: Hour);
        Assert.Throws<InvalidOperationException>(() => services.AddEtcdClient("second"));
        await using ServiceProvider provider = services.BuildServiceProvider();
        Assert.Same(provider.GetRequiredService<EtcdClient>(), provider.GetRequiredService<IEtcdClient>());
        Assert.Contains("ConnectionStrings:missing",
            Assert.Throws<InvalidOperationException>(() => provider.GetRequiredKeyedService<EtcdClient>("missing")).Message);

        HealthCheckService health = provider.GetRequiredService<HealthCheckService>();
        Assert.Equal(HealthStatus.Healthy, (await health.CheckHealthAsync(Late)).Status);
        await Store.StopAsync();
        HealthReport report = await health.CheckHealthAsync(Late);
        Assert.Equal((HealthStatus.Unhealthy, HealthStatus.Degraded), (report.Entries["etcd"].Status, report.Entries["keyed"].Status));
    }

    [Fact]
    public async Task A_health_check_that_times_out_names_the_endpoint()
    {
        await Store.StopAsync();
        ServiceCollection services = new();
        services.AddLogging().AddSingleton(_ => Connect("CallTimeout=3600s")).AddHealthChecks().AddEtcd(timeout: TimeSpan.FromSeconds(0.2));
        await using ServiceProvider provider = services.BuildServiceProvider();
        HealthReport report = await provider.GetRequiredService<HealthCheckService>().CheckHealthAsync(Late);
        Assert.Equal(HealthStatus.Unhealthy, report.Status);
        Assert.Matches($"{Store.Endpoint}: (Connection refused|no answer)", report.Entries["etcd"].Description);
    }

    [Fact]
    public async Task Locks_work_through_the_interfaces_of_DistributedLock()
    {
        EtcdLockProvider locks = new(Etcd) { TimeToLive = Hour };
        using IDistributedSynchronizationHandle nested = locks.AcquireLock("a/b", cancellationToken: Late);
        await using IDistributedSynchronizationHandle? held = await locks.TryAcquireLockAsync("a");
        Assert.NotNull(held);
        Assert.Null(locks.TryAcquireLock("a"));
        await Assert.ThrowsAsync<TimeoutException>(async () => await locks.AcquireLockAsync("a", TimeSpan.FromMilliseconds(10)));
        await Etcd.DeletePrefixAsync("locks/a/");
        await Wait.UntilAsync(() => held.HandleLostToken.IsCancellationRequested);
    }

    [Fact]
    public async Task Configuration_reloads_also_after_a_listener_has_thrown()
    {
        await Etcd.PutAsync("shop/Limits/Orders", "1");
        TaskCompletionSource<Exception> failure = new();
        using ConfigurationRoot configuration =
            (ConfigurationRoot)new ConfigurationBuilder().AddEtcd(Store.ConnectionString, "shop/", failure.SetResult).Build();
        Assert.Equal("1", configuration["limits:orders"]);
        configuration.GetReloadToken().RegisterChangeCallback(static _ => throw new FormatException("a listener"), null);
        await Etcd.PutAsync("shop/Limits/Orders", "2");
        Assert.Contains("a listener", (await failure.Task.WaitAsync(Late)).Message);
        Assert.Equal("2", configuration["Limits:Orders"]);
        await Etcd.DeleteAsync("shop/Limits/Orders");
        await Wait.UntilAsync(() => configuration["Limits:Orders"] is null);
    }

    [Fact]
    public async Task One_replica_of_a_leader_service_runs_and_the_next_takes_over_when_it_stops()
    {
        using Replica first = new(Etcd), second = new(Etcd);
        await first.StartAsync(Late);
        await Wait.UntilAsync(() => first.Leads);
        await second.StartAsync(Late);
        await UntilKeysAsync("e/", 2);
        Assert.False(second.Leads);
        await first.StopAsync(Late);
        await Wait.UntilAsync(() => second.Leads);
        Assert.False(first.Leads);
        await second.StopAsync(Late);
    }

    private ServiceCollection Services()
    {
        ServiceCollection services = new();
        services.AddLogging().AddSingleton<IConfiguration>(new ConfigurationBuilder()
            .AddInMemoryCollection([new("ConnectionStrings:store", Store.ConnectionString + ";WaitForReady=false")]).Build());
        return services;
    }

    private sealed class Replica(EtcdClient client) : EtcdLeaderService(client, "e", NullLogger.Instance)
    {
        public bool Leads { get; private set; }

        protected override TimeSpan TimeToLive => Hour;

        protected override async Task LeadAsync(EtcdLock leadership, CancellationToken leading)
        {
            Leads = true;
            await Task.Delay(Timeout.InfiniteTimeSpan, leading).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            Leads = false;
        }
    }
}
