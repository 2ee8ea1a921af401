using k8s.Models;
using Kapell.Client;
using Kapell.Client.Models;
using Kapell.Client.Operators;
using Kapell.Machinery;
using Kapell.Testing;
using Microsoft.Extensions.Logging.Abstractions;

namespace Operator.Tests;

public sealed class WebsiteTests : IAsyncLifetime
{
    private static readonly ObjectKey Shop = new("default", "shop");
    private readonly CancellationTokenSource _stop = new();
    private TestCluster _cluster = null!;
    private KubeClient _client = null!;
    private Task _operator = Task.CompletedTask;

    public async Task InitializeAsync() // a cluster for each test
    {
        _cluster = await TestCluster.StartAsync(new() { Manifests = ["../../../../Operator/websites.yaml"] });
        _client = _cluster.CreateClient();
        _operator = new WebsiteOperator(_client, _cluster.Clock, NullLoggerFactory.Instance).RunAsync(_stop.Token);
        await _cluster.ApplyAsync("{apiVersion: example.com/v1, kind: Website, metadata: {name: shop}, spec: {image: nginx, replicas: 2}}");
    }

    public async Task DisposeAsync()
    {
        await _stop.CancelAsync();
        await _operator;
        await _cluster.DisposeAsync();
    }

    [Fact]
    public async Task The_status_counts_the_ready_pods()
    {
        await _cluster.UntilAsync(() => _client.GetAsync(WebsiteOperator.Websites, Shop, default), site => site.Status.Long("ready") == 2);
        Assert.Equal(2, (await _client.ListAsync<V1Pod>("default")).Count);
    }

    [Fact]
    public async Task A_deleted_deployment_comes_back()
    {
        V1Deployment first = await _cluster.UntilAsync(() => _client.GetAsync<V1Deployment>("default", "shop"), _ => true);
        await _client.DeleteIfExistsAsync(Resources.Deployments, Shop);
        V1Deployment second = await _cluster.UntilAsync(() => _client.GetAsync<V1Deployment>("default", "shop"), _ => true);
        Assert.NotEqual(first.Uid(), second.Uid());
    }

    [Fact]
    public async Task A_deleted_website_leaves_nothing_behind()
    {
        await _cluster.UntilAsync(() => _client.GetAsync<V1Deployment>("default", "shop"), _ => true);
        await _client.DeleteIfExistsAsync(WebsiteOperator.Websites, Shop);
        await _cluster.UntilAsync(() => _client.ListAsync<V1Deployment>("default"), all => all.Count == 0);
        Assert.DoesNotContain(await _client.ListAsync<V1ConfigMap>("kube-public"), map => map.Name() == "default.shop");
    }
}
