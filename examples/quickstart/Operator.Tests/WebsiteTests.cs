using k8s.Models;
using Kapell.Client.Models;
using Kapell.Testing;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

namespace Operator.Tests;

public sealed class WebsiteTests : IAsyncLifetime
{
    private TestCluster _cluster = null!;
    private IHost _operator = null!;
    private IKubeApi _kube = null!;

    public async Task InitializeAsync() // a cluster for each test
    {
        _cluster = await TestCluster.StartAsync();
        HostApplicationBuilder builder = Host.CreateApplicationBuilder();
        builder.Services.AddSingleton(_cluster.CreateClient()).AddKubeController<Website, WebsiteReconciler>();
        _operator = builder.Build();
        await _cluster.ApplyAsync(_operator.Services.GetKubeManifests("default"));
        await _operator.StartAsync();
        _kube = _cluster.CreateClient().Typed("test");
        await _kube.CreateAsync(new Website { Metadata = new() { Name = "shop" }, Spec = new("nginx", Replicas: 2) });
    }

    public async Task DisposeAsync()
    {
        await _operator.StopAsync();
        _operator.Dispose();
        await _cluster.DisposeAsync();
    }

    [Fact]
    public async Task The_status_counts_the_ready_pods()
    {
        await _cluster.UntilAsync(() => _kube.GetAsync<Website>("shop"), site => site?.Status?.Ready == 2);
        Assert.Equal(2, (await _kube.ListAsync<V1Pod>()).Count);
    }

    [Fact]
    public async Task A_deleted_deployment_comes_back()
    {
        V1Deployment? first = await _cluster.UntilAsync(() => _kube.GetAsync<V1Deployment>("shop"), found => found is not null);
        await _kube.DeleteAsync<V1Deployment>("shop");
        V1Deployment? second = await _cluster.UntilAsync(() => _kube.GetAsync<V1Deployment>("shop"), found => found is not null);
        Assert.NotEqual(first.Uid(), second.Uid());
    }

    [Fact]
    public async Task A_deleted_website_leaves_nothing_behind()
    {
        await _cluster.UntilAsync(() => _kube.GetAsync<V1Deployment>("shop"), found => found is not null);
        await _kube.DeleteAsync<Website>("shop");
        await _cluster.UntilAsync(() => _kube.ListAsync<V1Deployment>(), all => all.Count == 0);
        Assert.Null(await _kube.In("kube-public").GetAsync<V1ConfigMap>("default.shop"));
    }
}
