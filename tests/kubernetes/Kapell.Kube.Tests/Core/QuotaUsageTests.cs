using Kapell.Core.Quotas;
using Kapell.Machinery;
using Xunit;

namespace Kapell.Kube.Tests.Core;

public sealed class QuotaUsageTests
{
    private static readonly DateTimeOffset Now = new(2026, 1, 1, 0, 0, 0, TimeSpan.Zero);

    [Theory]
    [InlineData("pods", "{spec: {containers: [{name: a, resources: {requests: {cpu: 100m}, limits: {memory: 1Gi}}}, {name: b, resources: "
        + "{requests: {cpu: 1}}}]}}",
        "count/pods=1 cpu=1100m limits.memory=1Gi pods=1 requests.cpu=1100m")]
    [InlineData("pods", "{spec: {containers: [{name: a}]}, status: {phase: Succeeded}}", "count/pods=1")]
    [InlineData("services", "{spec: {type: LoadBalancer, ports: [{port: 1}, {port: 2}]}}",
        "count/services=1 services=1 services.loadbalancers=1 services.nodeports=2")]
    [InlineData("persistentvolumeclaims", "{spec: {storageClassName: gold, resources: {requests: {storage: 5Gi}}}}",
        "count/persistentvolumeclaims=1 gold.storageclass.storage.k8s.io/persistentvolumeclaims=1 "
            + "gold.storageclass.storage.k8s.io/requests.storage=5Gi persistentvolumeclaims=1 requests.storage=5Gi")]
    public void Quota_usage_of_an_object_is_as_upstream_counts_it(
        string resource, string o, string wanted) => Assert.Equal(wanted, string.Join(' ',
        QuotaUsage.Of(new GroupResource("", resource), YamlObject.Of(o), Now).OrderBy(u => u.Key, StringComparer.Ordinal)
            .Select(u => $"{u.Key}={u.Value.ToCanonicalString()}")));

    [Fact]
    public void A_claim_is_charged_its_devices_by_class()
    {
        KubeObject claim = YamlObject.Of("{spec: {devices: {requests: [{exactly: {deviceClassName: gpu, count: 2}}, {firstAvailable: "
            + "[{deviceClassName: gpu, count: 1}, {deviceClassName: gpu, count: 3}, {deviceClassName: nic, allocationMode: All}]}]}}}");
        const string Devices = ".deviceclass.resource.k8s.io/devices";
        IReadOnlyDictionary<string, Quantity> usage = QuotaUsage.Of(QuotaUsage.ResourceOf("gpu" + Devices), claim, Now);
        Assert.Equal((5, 32), (usage["gpu" + Devices].Value, usage["nic" + Devices].Value));
    }

    [Theory]
    [InlineData("count/deployments.apps", "deployments.apps")]
    [InlineData("count/widgets.example.com", "widgets.example.com")]
    [InlineData("requests.cpu", "pods")]
    [InlineData("requests.nvidia.com/gpu", "pods")]
    [InlineData("services.nodeports", "services")]
    [InlineData("gold.storageclass.storage.k8s.io/requests.storage", "persistentvolumeclaims")]
    public void A_quota_entry_maps_to_one_resource(string line, string wanted) =>
    Assert.Equal(wanted, QuotaUsage.ResourceOf(line).ToString());
}
