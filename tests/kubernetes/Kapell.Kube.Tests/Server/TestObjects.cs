namespace Kapell.Kube.Tests.Server;

/// <summary>Objects that several tests need in their server.</summary>
internal static class TestObjects
{
    /// <summary>Adds a pod on node <c>n</c>, whose kubelet listens on 10.0.0.1:10250. The default container name is <c>c</c>.</summary>
    public static Task AddPodOnNode(this TestServer server, string name, params string[] containers) =>
        server.AddPodOnNode(name, false, containers);

    public static async Task AddPodOnNode(this TestServer server, string name, bool hostNetwork, params string[] containers)
    {
        await server.Post("/api/v1/nodes", """{"metadata":{"name":"n"}}""");
        (await server.Patch("/api/v1/nodes/n/status", "application/merge-patch+json", """
            {"status":{"addresses":[{"type":"InternalIP","address":"10.0.0.1"}],"daemonEndpoints":{"kubeletEndpoint":{"Port":10250}}}}
            """)).Is(200);
        string all = string.Join(',', (containers.Length > 0 ? containers : ["c"]).Select(c => $$"""{"name":"{{c}}","image":"a:1"}"""));
        (await server.Post("/api/v1/namespaces/default/pods",
            $$$"""{"metadata":{"name":"{{{name}}}"},"spec":{"nodeName":"n","hostNetwork":{{{(hostNetwork ? "true" : "false")}}},"containers":[{{{all}}}]}}""")).Is(201);
    }
}
