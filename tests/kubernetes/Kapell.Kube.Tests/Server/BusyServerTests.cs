using System.Text;
using Xunit;

namespace Kapell.Kube.Tests.Server;

/// <summary>Tests the API server with more concurrent requests than its limit.</summary>
public sealed class BusyServerTests
{
    private const string Reviews = "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews";
    private static readonly byte[] Question = Encoding.UTF8.GetBytes(
        """{"spec":{"nonResourceAttributes":{"path":"/healthz","verb":"get"}}}""");
    private static readonly (string, string) Alice = ("Authorization", "Bearer alice");

    [Fact]
    public async Task With_priority_and_fairness_an_excess_request_is_queued()
    {
        await using TestServer server =
            await TestServer.StartAsync(static o => o with { MaxRequestsInflight = 1, MaxMutatingRequestsInflight = 1 });
        await server.Until(() => server.Get("/apis/flowcontrol.apiserver.k8s.io/v1/flowschemas/global-default"),
            static a => Task.FromResult(a.Code == 200));
        await server.Until(() => server.Get("/healthz", Alice),
            static a => Task.FromResult(a.Headers.ContainsKey("X-Kubernetes-PF-PriorityLevel-UID")));
        (Task<TestAnswer> first, DuplexStream body) = await BeginAsync(server);
        Task<TestAnswer> second = server.Send("POST", Reviews, Question, Alice);
        for (int i = 0; i < 5; i++)
        {
            // Requests of system:masters are exempt from queuing.
            (await server.Post("/api/v1/namespaces/default/configmaps", $$$"""{"metadata":{"name":"c{{{i}}}"}}""")).Is(201);
        }

        Assert.False(second.IsCompleted);
        await body.WriteAsync(Question, TestContext.Current.CancellationToken);
        await body.DisposeAsync();
        (await first).Is(201);
        (await second).Is(201);
    }

    [Fact]
    public async Task Without_priority_and_fairness_an_excess_request_is_refused_except_for_administrators()
    {
        await using TestServer server =
            await TestServer.StartAsync(static o => o with { PriorityAndFairness = false, MaxMutatingRequestsInflight = 1 });
        (Task<TestAnswer> first, DuplexStream body) = await BeginAsync(server);
        TestAnswer refused = (await server.Send("POST", Reviews, Question, Alice)).Is(429);
        Assert.Equal("1", refused.Headers.RetryAfter);
        (await server.Post("/api/v1/namespaces/default/configmaps", """{"metadata":{"name":"c"}}""")).Is(201);
        await body.WriteAsync(Question, TestContext.Current.CancellationToken);
        await body.DisposeAsync();
        (await first).Is(201);
        (await server.Send("POST", Reviews, Question, Alice)).Is(201);
    }

    [Fact]
    public async Task A_ready_server_has_loaded_its_rbac_rules()
    {
        await using TestServer server = await TestServer.StartAsync(store: new MemoryEtcd { WatchLag = TimeSpan.FromMilliseconds(50) });
        (await server.Send("POST", Reviews, Question, Alice)).Is(201);
    }

    /// <summary>Starts a request that occupies a seat because its body has not arrived yet.</summary>
    private static async Task<(Task<TestAnswer> Answer, DuplexStream Body)> BeginAsync(TestServer server)
    {
        (DuplexStream here, DuplexStream there) = DuplexStream.Pair();
        Task<TestAnswer> answer = server.Send("POST", Reviews, here, Question.Length, Alice);
        await Task.WhenAny(answer, here.IsRead);
        return (answer, there);
    }
}
