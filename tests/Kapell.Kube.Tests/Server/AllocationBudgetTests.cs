using Xunit;

namespace Kapell.Kube.Tests.Server;

/// <summary>
/// Guards the bytes that the API server allocates for its commonest requests, with the test's own request and store. Each budget is about
/// a fifth above the need. The store answers at once, so a request stays on the test's thread.
/// </summary>
public sealed class AllocationBudgetTests
{
    private const string Pods = "/api/v1/namespaces/default/pods", Maps = "/api/v1/namespaces/default/configmaps";
    private const string Leases = "/apis/coordination.k8s.io/v1/namespaces/default/leases";
    private const string Json = "application/json", Strategic = "application/strategic-merge-patch+json";

    [Theory]
    [InlineData(Pods, "POST", "", Json, null, 92)]
    [InlineData(Pods, "GET", "/NAME", Json, "", 25)]
    [InlineData(Pods, "PATCH", "/NAME/status", Strategic, """{"status":{"phase":"Running"}}""", 72)]
    [InlineData(Pods, "POST", "/NAME/binding", Json, """{"metadata":{"name":"NAME"},"target":{"name":"n"}}""", 38)]
    [InlineData(Pods, "DELETE", "/NAME", Json, "", 41)]
    [InlineData(Maps, "POST", "", Json, null, 25)]
    [InlineData(Maps, "PUT", "/NAME", Json, """{"metadata":{"name":"NAME"},"data":{"a":"c"}}""", 31)]
    [InlineData(Maps, "PATCH", "/NAME?fieldManager=m", "application/apply-patch+yaml",
        """{"apiVersion":"v1","kind":"ConfigMap","metadata":{"name":"NAME"},"data":{"b":"c"}}""", 48)]
    [InlineData(Leases, "PATCH", "/NAME", Strategic, """{"spec":{"renewTime":"2026-01-01T00:00:10.000000Z"}}""", 41)]
    public async Task A_request_stays_within_its_budget(string objects, string method, string path, string type, string? body,
        int kilobytes)
    {
        await using TestServer server = await TestServer.StartAsync();
        long least = long.MaxValue;
        for (int i = 0; i < 20 || least == long.MaxValue; i++)
        {
            (await server.Post(objects, New(objects, $"p{i}"))).Is(201);
            string text = body?.Replace("NAME", $"p{i}") ?? New(objects, $"new{i}");
            long before = GC.GetAllocatedBytesForCurrentThread();
            Task<TestAnswer> sent = server.Send(method, objects + path.Replace("NAME", $"p{i}"), text, ("Content-Type", type));
            least = sent.IsCompleted ? Math.Min(least, GC.GetAllocatedBytesForCurrentThread() - before) : least;
            (await sent).Is(method == "POST" ? 201 : 200);
            Assert.True(i < 1000, "no request was served on the test's thread");
        }

        Assert.InRange(least / 1000, 1, kilobytes);
    }

    private static string New(string objects, string name) => objects switch
    {
        Pods => Pod(name),
        Maps => $$$"""{"metadata":{"name":"{{{name}}}"},"data":{"a":"b"}}""",
        _ => $$$"""{"metadata":{"name":"{{{name}}}"},"spec":{"holderIdentity":"a","renewTime":"2026-01-01T00:00:00.000000Z"}}""",
    };

    private static string Pod(string name) => $$$"""
        {"metadata":{"name":"{{{name}}}","labels":{"app":"web"}},"spec":{"containers":[{"name":"web","image":"nginx",
         "env":[{"name":"A","value":"b"}],"ports":[{"containerPort":80}],"resources":{"requests":{"cpu":"100m"} } }]}}
        """;
}
