using Kapell.Control.Tests.Bench;
using Kapell.Controllers.Quotas;
using Xunit;

namespace Kapell.Control.Tests.Controllers;

public sealed class QuotaInformerTests
{
    private const string Quota = "{apiVersion: v1, kind: ResourceQuota, metadata: {name: q}, spec: {hard: {count/configmaps: '5'}}}";

    [Fact]
    public void A_resource_is_watched_only_while_a_quota_names_it()
    {
        using FakeCluster cluster = new(ResourceQuotaController.Create);
        cluster.Create(Quota);
        cluster.Pass(TimeSpan.FromSeconds(2));
        cluster.Delete("resourcequotas/q");
        cluster.Pass(TimeSpan.FromSeconds(2));
        cluster.Create("{apiVersion: v1, kind: ConfigMap, metadata: {name: a}}");
        cluster.Link.Requests.Clear();

        // A LIST request proves that the informer was stopped and is now started again.
        cluster.Create(Quota);
        cluster.Pass(TimeSpan.FromSeconds(2));
        Assert.Contains(cluster.Link.Requests, static r => r.StartsWith("GET /api/v1/configmaps", StringComparison.Ordinal));
        Assert.Equal("1", cluster.Get("resourcequotas/q").Status.GetProperty("used").GetProperty("count/configmaps").GetString());
    }
}
