using Xunit;

namespace Kapell.Kube.Tests.Server;

/// <summary>
/// Guards the bytes that the API server allocates for its commonest requests, with the test's own request and store. Each budget is about
/// a fifth above the need. The store answers at once, so a request stays on the test's thread.
/// </summary>
public sealed class AllocationBudgetTests
{
    private const string Pods = "/api/v1/namespaces/default/pods";

    [Theory]
    [InlineData("POST", "", 107)]
    [InlineData("GET", "/NAME", 27)]
    [InlineData("PATCH", "/NAME/status", 103)]
    [InlineData("DELETE", "/NAME", 44)]
    public async Task A_request_about_a_pod_stays_within_its_budget(string method, string path, int kilobytes)
    {
        await using TestServer server = await TestServer.StartAsync();
        long least = long.MaxValue;
        for (int i = 0; i < 20 || least == long.MaxValue; i++)
        {
            (await server.Post(Pods, Pod($"p{i}"))).Is(201);
            string body = method switch { "POST" => Pod($"new{i}"), "PATCH" => """{"status":{"phase":"Running"}}""", _ => "" };
            long before = GC.GetAllocatedBytesForCurrentThread();
            Task<TestAnswer> sent = server.Send(method, Pods + path.Replace("NAME", $"p{i}"), body,
                ("Content-Type", method == "PATCH" ? "application/strategic-merge-patch+json" : "application/json"));
            least = sent.IsCompleted ? Math.Min(least, GC.GetAllocatedBytesForCurrentThread() - before) : least;
            (await sent).Is(method == "POST" ? 201 : 200);
            Assert.True(i < 1000, "no request was served on the test's thread");
        }

        Assert.InRange(least / 1000, 1, kilobytes);
    }

    private static string Pod(string name) => $$$"""
        {"metadata":{"name":"{{{name}}}","labels":{"app":"web"}},"spec":{"containers":[{"name":"web","image":"nginx",
         "env":[{"name":"A","value":"b"}],"ports":[{"containerPort":80}],"resources":{"requests":{"cpu":"100m"} } }]}}
        """;
}
