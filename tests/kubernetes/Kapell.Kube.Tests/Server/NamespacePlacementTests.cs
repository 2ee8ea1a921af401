using System.Text.Json.Nodes;
using Xunit;

namespace Kapell.Kube.Tests.Server;

/// <summary>Tests the namespace annotations that set node selectors and tolerations of pods.</summary>
public sealed class NamespacePlacementTests
{
    [Fact]
    public async Task Pods_get_the_nodes_and_tolerations_of_their_namespace()
    {
        await using TestServer server =
            await TestServer.StartAsync(static o => o with { EnableAdmissionPlugins = ["PodNodeSelector", "PodTolerationRestriction"] });
        (await server.Post("/api/v1/namespaces", """
            {"metadata":{"name":"a","annotations":{"scheduler.alpha.kubernetes.io/node-selector":"kind=far",
              "scheduler.alpha.kubernetes.io/defaultTolerations":"[{\"key\":\"far\",\"operator\":\"Exists\"}]",
              "scheduler.alpha.kubernetes.io/tolerationsWhitelist":"[{\"key\":\"far\",\"operator\":\"Exists\"},{\"operator\":\"Exists\",\"effect\":\"NoExecute\"}]"}}}
            """)).Is(201);
        (await server.Post("/api/v1/namespaces/a/serviceaccounts", """{"metadata":{"name":"default"}}""")).Is(201);
        JsonNode spec = (await server.Post("/api/v1/namespaces/a/pods", Pod(""))).Is(201).Json["spec"]!;
        Assert.Equal("far", spec["nodeSelector"]!["kind"]!.GetValue<string>());
        Assert.Contains(spec["tolerations"]!.AsArray(), t => (string?)t!["key"] == "far");
        Assert.Contains("conflicts with its namespace node label selector",
            (await server.Post("/api/v1/namespaces/a/pods", Pod(""","nodeSelector":{"kind":"near"}"""))).Is(403).Message,
            StringComparison.Ordinal);
        Assert.Contains("conflict with its namespace whitelist",
            (await server.Post("/api/v1/namespaces/a/pods", Pod(""","tolerations":[{"key":"x","operator":"Exists"}]"""))).Is(403).Message,
            StringComparison.Ordinal);
    }

    private static string Pod(string more) =>
        $$$"""{"metadata":{"generateName":"p-"},"spec":{"containers":[{"name":"a","image":"b"}]{{{more}}}}}""";
}
