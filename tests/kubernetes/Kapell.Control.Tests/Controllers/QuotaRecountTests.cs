using Kapell.Control.Tests.Bench;
using Kapell.Controllers.Quotas;
using Xunit;

namespace Kapell.Control.Tests.Controllers;

public sealed class QuotaRecountTests
{
    [Fact]
    public void An_addition_does_not_release_the_charge_of_a_slow_create()
    {
        using FakeCluster cluster = new(ResourceQuotaController.Create);
        cluster.Create("{apiVersion: v1, kind: ResourceQuota, metadata: {name: q}, spec: {hard: {configmaps: '2'}}}");
        cluster.Pass(TimeSpan.FromSeconds(2));
        cluster.Create("{apiVersion: v1, kind: ConfigMap, metadata: {name: first}}");

        // Admission has charged a second ConfigMap, which is not stored yet.
        cluster.SetStatus("resourcequotas/q", "{used: {configmaps: '2'}}");
        cluster.Pass(TimeSpan.FromSeconds(2));
        Assert.Equal(403, cluster.TryCreate("{apiVersion: v1, kind: ConfigMap, metadata: {name: third}}").Code);
    }
}
