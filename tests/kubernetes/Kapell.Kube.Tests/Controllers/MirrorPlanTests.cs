using System.Text.Json.Nodes;
using Kapell.Controllers.Endpoints;
using Kapell.Machinery;
using Xunit;

namespace Kapell.Kube.Tests.Controllers;

public sealed class MirrorPlanTests
{
    private static readonly KubeObject Endpoints = YamlObject.Of("""
        {apiVersion: v1, kind: Endpoints, metadata: {name: web, namespace: a, uid: u, labels: {x: y}},
         subsets: [{addresses: [{ip: 192.0.2.1}, {ip: "2001:db8::1"}], notReadyAddresses: [{ip: 192.0.2.2}, {ip: nonsense}], ports: [{name: http, port: 80}]}]}
        """);

    [Fact]
    public void Manual_endpoints_are_mirrored_to_one_slice_per_address_family()
    {
        SliceChanges changes = MirrorPlan.Changes(Endpoints, [], 1000);
        Assert.Equal(["IPv4", "IPv6"], changes.Create.Select(c => c["addressType"]!.GetValue<string>()));
        JsonObject four = changes.Create[0];
        Assert.Equal([true, false], four["endpoints"]!.AsArray().Select(e => e!["conditions"]!["ready"]!.GetValue<bool>()));
        Assert.Equal("web", four["metadata"]!["labels"]!["kubernetes.io/service-name"]!.GetValue<string>());

        // Slices that are up to date are left alone, and obsolete ones are deleted.
        KubeObject[] made = [.. changes.Create.Select((c, i) => Stored(c, $"web-{i}"))];
        changes = MirrorPlan.Changes(Endpoints, made, 1000);
        Assert.Empty(changes.Create);
        Assert.Empty(changes.Update);
        KubeObject one = YamlObject.Of(
            "{apiVersion: v1, kind: Endpoints, metadata: {name: web, namespace: a, uid: u}, subsets: [{addresses: [{ip: 192.0.2.9}], "
                + "ports: [{name: http, port: 80}]}]}");
        changes = MirrorPlan.Changes(one, made, 1000);
        Assert.Equal("192.0.2.9", changes.Update.Single().Slice["endpoints"]![0]!["addresses"]![0]!.GetValue<string>());
        Assert.Equal("web-1", changes.Delete.Single().Name);
    }

    [Theory]
    [InlineData("{spec: {}}", "{}", true)]
    [InlineData("{spec: {selector: {a: b}}}", "{}", false)]
    [InlineData("{spec: {}}", "{labels: {endpointslice.kubernetes.io/skip-mirror: 'true'}}", false)]
    [InlineData("{spec: {}}", "{annotations: {control-plane.alpha.kubernetes.io/leader: '{}'}}", false)]
    public void Only_endpoints_that_no_other_controller_manages_are_mirrored(string service, string metadata, bool wanted) =>
        Assert.Equal(wanted, MirrorPlan.IsMirrored(YamlObject.Of(service), YamlObject.Of($"{{metadata: {metadata}}}")));

    private static KubeObject Stored(JsonObject slice, string name)
    {
        JsonObject json = slice.DeepClone().AsObject();
        json["metadata"]!["name"] = name;
        return KubeObject.From(json);
    }
}
