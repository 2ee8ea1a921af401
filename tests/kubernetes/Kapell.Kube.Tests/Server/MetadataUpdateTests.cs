using System.Text.Json.Nodes;
using Kapell.Machinery;
using Xunit;

namespace Kapell.Kube.Tests.Server;

/// <summary>Tests updates of a pod that leave its spec as stored, and so skip the spec's validation.</summary>
public sealed class MetadataUpdateTests
{
    private const string Pods = "/api/v1/namespaces/default/pods", Merge = "application/merge-patch+json";
    private const string Pod = """{"metadata":{"name":"p"},"spec":{"nodeName":"n","containers":[{"name":"a","image":"a:1"}]}}""";

    [Theory]
    [InlineData("""{"metadata":{"labels":{"a":"-"}}}""", "metadata.labels: Invalid value")]
    [InlineData("""{"metadata":{"annotations":{"controller.kubernetes.io/pod-deletion-cost":"x"}}}""", "must be a 32bit integer")]
    [InlineData("""{"metadata":{"annotations":{"kubernetes.io/config.mirror":"x"}}}""", "may not add mirror pod annotation")]
    [InlineData("""{"spec":{"hostPID":true}}""", "pod updates may not change fields")]
    [InlineData("""{"spec":{"nodeName":null}}""", "pod updates may not change fields")]
    public async Task An_invalid_change_is_refused(string patch, string message)
    {
        await using TestServer server = await TestServer.StartAsync();
        (await server.Post(Pods, Pod)).Is(201);
        Assert.Contains(message, (await server.Patch(Pods + "/p", Merge, patch)).Is(422).Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task The_status_and_the_generation_stay()
    {
        const string Patch = """{"metadata":{"generation":7,"labels":{"a":"b"}},"status":{"phase":"Failed"}}""";
        await using TestServer server = await TestServer.StartAsync();
        (await server.Post(Pods, Pod)).Is(201);
        JsonObject pod = (await server.Patch(Pods + "/p", Merge, Patch)).Is(200).Json;
        Assert.Equal("b", pod.Object("metadata", "labels").Text("a"));
        Assert.Equal(1, pod["metadata"].Long("generation"));
        Assert.Equal("Pending", pod["status"].Text("phase"));
    }
}
