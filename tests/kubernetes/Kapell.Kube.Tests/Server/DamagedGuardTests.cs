using System.Text.Json.Nodes;
using Xunit;

namespace Kapell.Kube.Tests.Server;

/// <summary>A server starts on a store that has lost the value of an object that restricts others.</summary>
public sealed class DamagedGuardTests
{
    private const string Bindings = "/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicybindings";
    private const string Policies = "/apis/networking.k8s.io/v1/namespaces/default/networkpolicies";
    private const string Maps = "/api/v1/namespaces/default/configmaps", Map = """{"metadata":{"name":"m"}}""";

    [Theory]
    [InlineData(Bindings, "validatingadmissionpolicybindings/g", """{"policyName":"p","validationActions":["Deny"]}""", 500)]
    [InlineData("/api/v1/namespaces/default/resourcequotas", "resourcequotas/default/g", "{}", 201)]
    public async Task Writes_are_refused_until_the_guard_is_deleted(string path, string key, string spec, int inOtherNamespace)
    {
        await using TestServer first = await TestServer.StartAsync();
        (await first.Post(path, $$"""{"metadata":{"name":"g"},"spec":{{spec}}}""")).Is(201);
        first.Store.Damaged = "/registry/" + key;
        await using TestServer second = await TestServer.StartAsync(store: first.Store);

        Assert.Contains("g is damaged in the store", (await second.Post(Maps, Map)).Is(500).Message, StringComparison.Ordinal);
        (await second.Post("/api/v1/namespaces/kube-public/configmaps", Map)).Is(inOtherNamespace);
        (await second.Send("DELETE", path + "/g", "")).Is(200);
        (await second.Get(path)).Is(200); // waits for the cache
        (await second.Post(Maps, Map)).Is(201);
    }

    [Fact]
    public async Task A_damaged_network_policy_isolates_its_namespace_and_is_never_stored_that_way()
    {
        await using TestServer first = await TestServer.StartAsync();
        (await first.Post(Policies, """{"metadata":{"name":"g"},"spec":{"podSelector":{"matchLabels":{"a":"b"}}}}""")).Is(201);
        first.Store.Damaged = "/registry/networkpolicies/default/g";
        await using TestServer second = await TestServer.StartAsync(store: first.Store);

        JsonNode listed = Assert.Single((await second.Get(Policies)).Is(200).Json["items"]!.AsArray())!;

        Assert.Equal("""{"podSelector":{},"policyTypes":["Ingress","Egress"]}""", listed["spec"]!.ToJsonString());
        (await second.Get(Policies + "/g")).Is(500);
        first.Store.Damaged = null;
        Assert.Equal("b", (string?)(await second.Get(Policies + "/g")).Is(200).Json["spec"]!["podSelector"]!["matchLabels"]!["a"]);
    }
}
