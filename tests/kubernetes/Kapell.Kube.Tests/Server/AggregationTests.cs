using System.Text;
using Xunit;

namespace Kapell.Kube.Tests.Server;

/// <summary>Tests API groups that an aggregated API server serves.</summary>
public sealed class AggregationTests
{
    private const string Resources = """
        {"kind":"APIResourceList","apiVersion":"v1","groupVersion":"wardle.example.com/v1alpha1","resources":[{"name":"flunders","singularName":"flunder","namespaced":true,"kind":"Flunder","verbs":["get","list"]}]}
        """;

    [Fact]
    public async Task An_aggregated_group_is_listed_in_discovery_once_its_server_is_reachable()
    {
        await using TestServer server = await TestServer.StartAsync();
        server.Backends.Answer = Answer("503 Service Unavailable", "{}");
        (await server.Post("/api/v1/namespaces/default/services", """{"metadata":{"name":"hook"},"spec":{"ports":[{"port":10443}]}}""")).Is(
            201);
        (await server.Post("/apis/apiregistration.k8s.io/v1/apiservices", $$$"""
            {"metadata":{"name":"v1alpha1.wardle.example.com"},"spec":{"group":"wardle.example.com","version":"v1alpha1","groupPriorityMinimum":2000,"versionPriority":200,
             "caBundle":"{{{FakeBackends.Bundle}}}","service":{"namespace":"default","name":"hook","port":10443} } }
            """)).Is(201);
        Task<TestAnswer> Ask() => server.Get("/apis/wardle.example.com/v1alpha1/namespaces/default/flunders");
        TestAnswer early = await server.Until(Ask, a => Task.FromResult(a.Code == 503));
        Assert.StartsWith("service unavailable: hook.default.svc has not answered yet", early.Message, StringComparison.Ordinal);
        server.Backends.Answer = Answer("200 OK", Resources);
        await server.Until(Ask, a => Task.FromResult(a.Code == 200));
        Assert.Contains("wardle.example.com", (await server.Get("/apis")).Is(200).Text, StringComparison.Ordinal);
    }

    private static string Answer(string status, string body) =>
        $"HTTP/1.1 {status}\r\nContent-Type: application/json\r\nConnection: close\r\nContent-Length: "
            + $"{Encoding.UTF8.GetByteCount(body)}\r\n\r\n{body}";
}
