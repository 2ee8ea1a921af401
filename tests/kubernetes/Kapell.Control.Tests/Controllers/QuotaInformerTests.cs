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

    [Fact]
    public void A_resource_that_cannot_be_listed_stops_no_other_count()
    {
        using FakeCluster cluster = new(ResourceQuotaController.Create);
        string Used(string quota) => cluster.Get("resourcequotas/" + quota).Status.GetProperty("used").GetRawText();
        cluster.Link.Faults.Add(new Fault(static r => r == "GET /api/v1/configmaps") { Answer = (500, "InternalError") }.Always());
        cluster.Create(Quota.Replace("'5'", "'5', pods: '2'", StringComparison.Ordinal));
        cluster.Create("{apiVersion: v1, kind: ResourceQuota, metadata: {name: other}, spec: {hard: {pods: '2'}}}");
        cluster.Pass(TimeSpan.FromSeconds(10));
        Assert.Equal(["""{"pods":"0"}""", """{"pods":"0"}"""], [Used("q"), Used("other")]);

        cluster.Link.Faults.Clear();
        cluster.Pass(TimeSpan.FromMinutes(1));
        Assert.Equal("""{"count/configmaps":"0","pods":"0"}""", Used("q"));
    }
}
