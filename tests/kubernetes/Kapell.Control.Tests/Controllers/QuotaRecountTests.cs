using Kapell.Control.Tests.Bench;
using Kapell.Controllers.Quotas;
using Xunit;

namespace Kapell.Control.Tests.Controllers;

/// <summary>Each test begins with one ConfigMap, and with the charge for a second one that is not stored.</summary>
public sealed class QuotaRecountTests : IDisposable
{
    private readonly FakeCluster _cluster = new(ResourceQuotaController.Create);

    public QuotaRecountTests()
    {
        _cluster.Create("{apiVersion: v1, kind: ResourceQuota, metadata: {name: q}, spec: {hard: {configmaps: '3'}}}");
        _cluster.Pass(TimeSpan.FromSeconds(2));
        _cluster.Create("{apiVersion: v1, kind: ConfigMap, metadata: {name: first}}");
        _cluster.SetStatus("resourcequotas/q", "{used: {configmaps: '2'}}");
    }

    public void Dispose() => _cluster.Dispose();

    [Fact]
    public void The_charge_is_kept_while_its_create_may_be_running() => Assert.Equal("2", UsedAfter(seconds: 55));

    [Fact]
    public void The_charge_is_released_after_the_time_limit_of_a_request() => Assert.Equal("1", UsedAfter(seconds: 65));

    [Fact]
    public void A_further_charge_delays_the_release()
    {
        _cluster.Pass(TimeSpan.FromSeconds(55));
        _cluster.SetStatus("resourcequotas/q", "{used: {configmaps: '3'}}");
        Assert.Equal("3", UsedAfter(seconds: 55));
        Assert.Equal("1", UsedAfter(seconds: 15));
    }

    [Fact]
    public void A_pod_that_never_ends_frees_its_share_after_its_grace_period()
    {
        string? Used() => _cluster.Get("resourcequotas/pods").Status.GetProperty("used").GetProperty("pods").GetString();
        _cluster.Create("{apiVersion: v1, kind: ResourceQuota, metadata: {name: pods}, spec: {hard: {pods: '1'}}}");
        _cluster.Create("{apiVersion: v1, kind: Pod, metadata: {name: a}, spec: {nodeName: dead, containers: [{name: a, image: a}]}}");
        _cluster.Pass(TimeSpan.FromSeconds(2));
        _cluster.Delete("pods/a");

        _cluster.Pass(TimeSpan.FromSeconds(25));
        Assert.Equal("1", Used());
        _cluster.Pass(TimeSpan.FromSeconds(10));
        Assert.Equal("0", Used());
    }

    private string? UsedAfter(int seconds)
    {
        _cluster.Pass(TimeSpan.FromSeconds(seconds));
        return _cluster.Get("resourcequotas/q").Status.GetProperty("used").GetProperty("configmaps").GetString();
    }
}
