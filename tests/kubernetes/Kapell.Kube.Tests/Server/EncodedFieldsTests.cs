using System.Text.Json.Nodes;
using Kapell.Machinery;
using Xunit;

namespace Kapell.Kube.Tests.Server;

/// <summary>Tests that no client can tell which parts of an object a write has carried as bytes.</summary>
public sealed class EncodedFieldsTests
{
    private const string Maps = "/api/v1/namespaces/default/configmaps", Pods = "/api/v1/namespaces/default/pods";
    private const string Owned = """{"f:data":{".":{},"f:a":{}}}""";

    [Theory]
    [InlineData(Owned, 0)]
    [InlineData("""{ "f:data": {"f:\u0061":{}, ".":{}} }""", 0)]
    [InlineData("""{"f:data":{".":{},"f:a":{},"f:a":{}}}""", 1)]
    [InlineData("""{"v:\"\\ud800\"":{}}""", 0)]
    [InlineData("""{"malformed":1}""", 0)]
    public async Task An_object_that_is_sent_back_is_unchanged_in_any_spelling_of_its_fields(string fields, int warnings)
    {
        await using TestServer server = await TestServer.StartAsync();
        string created = (await server.Post(Maps, """{"metadata":{"name":"m"},"data":{"a":"b"}}""")).Is(201).Text;
        Assert.Contains(Owned, created, StringComparison.Ordinal);
        TestAnswer updated = (await server.Send("PUT", Maps + "/m", created.Replace(Owned, fields))).Is(200);
        Assert.Equal((created, warnings), (updated.Text, updated.Warnings.Length));
    }

    [Theory]
    [InlineData("""{"data":1,"kind":"Secret"}""")]
    [InlineData("""{"kind":"Secret","kind":null}""")]
    [InlineData("""{"metadata":{"name":"m"},"kind":"Secret"}""")]
    public async Task A_wrong_kind_is_reported_before_other_faults(string body)
    {
        await using TestServer server = await TestServer.StartAsync();
        Assert.EndsWith("unknown conversion", (await server.Post(Maps, body)).Is(400).Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_binding_changes_only_its_own_fields()
    {
        await using TestServer server = await TestServer.StartAsync();
        (await server.Post(Pods, """
            {"metadata":{"name":"p","labels":{"a":"b"}},"spec":{"containers":[{"name":"a","image":"a:1","args":["\"ä\\}"]}]}}
            """)).Is(201);
        JsonObject expected = (await server.Patch(Pods + "/p/status", "application/merge-patch+json", """
            {"status":{"nominatedNodeName":"n","conditions":[{"type":"PodScheduled","status":"False"},{"type":"Own","status":"True"}]}}
            """)).Is(200).Json;
        (await server.Post(Pods + "/p/binding", """
            {"metadata":{"name":"p","labels":{"c":"d"},"annotations":{"e":"f"}},"target":{"name":"n"}}
            """)).Is(201);

        JsonObject bound = (await server.Get(Pods + "/p")).Json;
        expected.ObjectOrNew("metadata").TakeFrom("resourceVersion", bound.ObjectOrNew("metadata"));
        expected["metadata"]!["labels"]!["c"] = "d";
        expected["metadata"]!["annotations"] = new JsonObject { ["e"] = "f" };
        expected["spec"]!["nodeName"] = "n";
        expected.ObjectOrNew("status").Remove("nominatedNodeName");
        expected["status"]!["conditions"]![0] = JsonNode.Parse($$"""
            {"type":"PodScheduled","status":"True","lastProbeTime":null,"lastTransitionTime":"{{KubeTime.Format(server.Time.GetUtcNow())}}"}
            """);
        Assert.Equal(expected.ToJsonString(), bound.ToJsonString());
    }
}
