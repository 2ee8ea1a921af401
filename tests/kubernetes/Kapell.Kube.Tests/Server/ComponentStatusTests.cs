using System.Text.Json.Nodes;
using Xunit;

namespace Kapell.Kube.Tests.Server;

/// <summary>Tests ComponentStatus, which <c>kubectl get cs</c> shows.</summary>
public sealed class ComponentStatusTests
{
    private const string Path = "/api/v1/componentstatuses";
    private const string Table = "application/json;as=Table;v=v1;g=meta.k8s.io,application/json";

    [Fact]
    public async Task Component_status_follows_the_health_ports_and_the_kind_is_deprecated()
    {
        await using TestServer server = await TestServer.StartAsync();
        server.Backends.Answer = "HTTP/1.1 200 OK\r\nContent-Length: 2\r\nConnection: close\r\n\r\nok";
        TestAnswer table = (await server.Get(Path, ("Accept", Table))).Is(200);
        Assert.Equal("299 - \"v1 ComponentStatus is deprecated in v1.19+\"", Assert.Single(table.Warnings));
        Assert.Equal(
            ["""["controller-manager","Healthy","ok",""]""", """["etcd-0","Healthy","ok",""]""", """["scheduler","Healthy","ok",""]"""],
            table.Json["rows"]!.AsArray().Select(static r => r!["cells"]!.ToJsonString()));
        Assert.Equal([10257, 10259], server.Backends.Requests.Select(static r => r.Port).Order());

        server.Backends.Answer = "HTTP/1.1 500 Internal Server Error\r\nContent-Length: 3\r\nConnection: close\r\n\r\nill";
        JsonNode condition = (await server.Get(Path + "/scheduler")).Is(200).Json["conditions"]![0]!;
        Assert.Equal("False", condition["status"]!.GetValue<string>());
        Assert.Contains("the server answered 500", condition["message"]!.GetValue<string>(), StringComparison.Ordinal);
        (await server.Get(Path + "/else")).Is(404);
        (await server.Send("DELETE", Path + "/scheduler", "")).Is(405);
        JsonNode shown = (await server.Get("/api/v1")).Json["resources"]!.AsArray()
            .Single(static r => r!["name"]!.GetValue<string>() == "componentstatuses")!;
        Assert.Equal("""["cs"]""", shown["shortNames"]!.ToJsonString());
    }

    [Theory]
    [InlineData("2999-01-01T00:00:00.000000Z", "True")]
    [InlineData("2001-01-01T00:00:00.000000Z", "False")]
    public async Task A_component_that_renews_its_lease_is_healthy_without_a_port(string renewed, string healthy)
    {
        await using TestServer server = await TestServer.StartAsync();
        server.Backends.Answer = "HTTP/1.1 500 Internal Server Error\r\nContent-Length: 3\r\nConnection: close\r\n\r\nill";
        (await server.Send("POST", "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases",
            $$$"""{"metadata":{"name":"kube-scheduler"},"spec":{"holderIdentity":"a","leaseDurationSeconds":15,"renewTime":"{{{renewed}}}"}}""")).Is(201);
        JsonNode condition = (await server.Get(Path + "/scheduler")).Is(200).Json["conditions"]![0]!;
        Assert.Equal(healthy, condition["status"]!.GetValue<string>());
    }
}
