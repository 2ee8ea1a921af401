using Kapell.Kube.Tests.Server;
using Xunit;

namespace Kapell.Kube.Tests.Admission;

/// <summary>Tests which writes NodeRestriction allows to the node <c>n</c>.</summary>
public class NodeRestrictionTests
{
    private static readonly (string, string)[] AsNode = [("Impersonate-User", "system:node:n"), ("Impersonate-Group", "system:nodes")];

    [Fact]
    public async Task A_node_creates_only_mirror_pods_that_reference_no_other_objects()
    {
        await using TestServer server = await Start();
        string uid = (await server.Get("/api/v1/nodes/n")).Json["metadata"]!["uid"]!.GetValue<string>();
        string owner = $$$"""[{"apiVersion":"v1","kind":"Node","name":"n","uid":"{{{uid}}}","controller":true}]""";
        async Task<string> Create(string annotations, string owners, string spec) =>
            (await server.Post("/api/v1/namespaces/default/pods", $$$"""
            {"metadata":{"name":"m","annotations":{{{annotations}}},"ownerReferences":{{{owners}}}},"spec":{"nodeName":"n","containers":[{"name":"c","image":"a:1"}]{{{spec}}}}}
            """, AsNode)).Message;
        const string Mirror = """{"kubernetes.io/config.mirror":"x"}""";
        Assert.Contains("node \"n\" can only create mirror pods", await Create("{}", owner, ""), StringComparison.Ordinal);
        Assert.Contains("can only create pods with an owner reference set to itself", await Create(Mirror, "[]", ""),
            StringComparison.Ordinal);
        Assert.Contains("a mirror pod may not reference secrets",
            await Create(Mirror, owner, ",\"volumes\":[{\"name\":\"v\",\"secret\":{\"secretName\":\"s\"}}]"), StringComparison.Ordinal);
        Assert.Contains("can not create pods that reference configmaps",
            await Create(Mirror, owner, ",\"volumes\":[{\"name\":\"v\",\"configMap\":{\"name\":\"s\"}}]"), StringComparison.Ordinal);
        Assert.Equal("", await Create(Mirror, owner, ""));
    }

    [Fact]
    public async Task A_node_changes_only_its_own_pods_and_gets_tokens_only_for_them()
    {
        await using TestServer server = await Start();
        await server.AddPodOnNode("mine");
        (await server.Post("/api/v1/namespaces/default/pods",
            """{"metadata":{"name":"other"},"spec":{"nodeName":"o","containers":[{"name":"c","image":"a:1"}]}}""")).Is(201);
        const string Pods = "/api/v1/namespaces/default/pods/";
        Assert.Contains("can only delete pods with spec.nodeName set to itself",
            (await server.Send("DELETE", Pods + "other", "", AsNode)).Is(403).Message, StringComparison.Ordinal);
        Assert.Contains("can only evict pods with spec.nodeName set to itself",
            (await server.Post(Pods + "other/eviction", """{"metadata":{"name":"other"}}""", AsNode)).Is(403).Message,
            StringComparison.Ordinal);
        (await server.Send("DELETE", Pods + "mine?gracePeriodSeconds=0", "", AsNode)).Is(200);
    }

    [Theory]
    [InlineData("{}", "node requested token not bound to a pod")]
    [InlineData("""{"boundObjectRef":{"apiVersion":"v1","kind":"Pod","name":"mine"}}""",
        "node requested token with a pod binding without a uid")]
    [InlineData("""{"boundObjectRef":{"apiVersion":"v1","kind":"Pod","name":"mine","uid":"UID"},"audiences":["vault"]}""",
        "audience \"vault\" not found in pod spec volume")]
    [InlineData("""{"boundObjectRef":{"apiVersion":"v1","kind":"Pod","name":"mine","uid":"UID"}}""", "")]
    public async Task A_token_for_a_node_belongs_to_a_pod_of_the_node(string spec, string refusal)
    {
        using System.Security.Cryptography.RSA key = System.Security.Cryptography.RSA.Create(2048);
        string file = Path.GetTempFileName();
        await File.WriteAllTextAsync(file, key.ExportPkcs8PrivateKeyPem());
        await using TestServer server =
            await Start(o => o with { ServiceAccountIssuers = ["https://issuer"], ServiceAccountSigningKeyFile = file,
                ServiceAccountKeyFiles = [file] });
        await server.AddPodOnNode("mine");
        string uid = (await server.Get("/api/v1/namespaces/default/pods/mine")).Json["metadata"]!["uid"]!.GetValue<string>();
        string body = $$$"""{"spec":{{{spec.Replace("UID", uid, StringComparison.Ordinal)}}}}""";
        // Retry until the server's pod cache has the pod: before that, the node has no relationship to the service account.
        TestAnswer answer = await server.Until(
            () => server.Post("/api/v1/namespaces/default/serviceaccounts/default/token", body, AsNode),
            a => Task.FromResult(!a.Message.Contains("no relationship", StringComparison.Ordinal)));
        Assert.Contains(refusal, answer.Is(refusal.Length == 0 ? 201 : 403).Message, StringComparison.Ordinal);
        File.Delete(file);
    }

    [Fact]
    public async Task A_node_does_not_steer_pods_to_itself()
    {
        await using TestServer server = await Start();
        async Task<TestAnswer> Patch(string patch) =>
            await server.Send("PATCH", "/api/v1/nodes/n", patch, [.. AsNode, ("Content-Type", "application/merge-patch+json")]);
        Assert.Equal("nodes \"n\" is forbidden: is not allowed to modify labels: example.k8s.io/x, node-restriction.kubernetes.io/role",
            (await Patch("""{"metadata":{"labels":{"node-restriction.kubernetes.io/role":"a","example.k8s.io/x":"b","own":"c"}}}""")).Is(
                403).Message);
        Assert.Contains("is not allowed to modify taints", (await Patch("""{"spec":{"taints":[]}}""")).Is(403).Message,
            StringComparison.Ordinal);
        (await Patch("""{"metadata":{"labels":{"own":"c","topology.kubernetes.io/zone":"z"}}}""")).Is(200);
    }

    private static async Task<TestServer> Start(
        Func<Kapell.ApiServer.Http.ServerOptions, Kapell.ApiServer.Http.ServerOptions>? change = null)
    {
        TestServer server = await TestServer.StartAsync(
            o => (change?.Invoke(o) ?? o) with { EnableAdmissionPlugins = ["NodeRestriction"] });
        (await server.Post("/api/v1/nodes", """{"metadata":{"name":"n"}}""")).Is(201);
        return server;
    }
}
