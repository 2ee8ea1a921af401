using System.Text.Json.Nodes;
using Kapell.ApiServer.Verbs;
using Xunit;

namespace Kapell.Kube.Tests.Server;

/// <summary>Tests that an idle server's load on its store does not grow.</summary>
public sealed class IdleServerTests
{
    private const string Definitions = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";

    [Fact]
    public async Task A_definition_whose_names_are_settled_is_not_read_from_the_store_again()
    {
        await using TestServer server = await TestServer.StartAsync();
        await EstablishAsync(server, "first");
        await EstablishAsync(server, "second"); // the controller takes events in order, so it is done with the first
        int reads = 0;
        server.Store.Before = call => Interlocked.Add(ref reads, call.StartsWith("read:") && call.EndsWith("firsts.example.com") ? 1 : 0);

        (await server.Patch($"{Definitions}/firsts.example.com", "application/merge-patch+json", """{"metadata":{"labels":{"a":"b"}}}"""))
            .Is(200);
        await EstablishAsync(server, "third");
        Assert.Equal(0, reads);
    }

    [Fact]
    public async Task Deleted_definitions_leave_no_work()
    {
        await using TestServer server = await TestServer.StartAsync();
        long before = await MinuteAsync(server);
        for (int round = 0; round < 2; round++)
        {
            for (int i = 0; i < 5; i++)
            {
                (await server.Post(Definitions, $$$"""
                    {"metadata":{"name":"t{{{i}}}s.example.com","finalizers":["example.com/slow"]},"spec":{"group":"example.com","scope":"Namespaced","names":{"plural":"t{{{i}}}s","kind":"T{{{i}}}"},
                     "versions":[{"name":"v1","served":true,"storage":true,"schema":{"openAPIV3Schema":{"type":"object"} } }]} }
                    """)).Is(201);
                await server.Until(() => server.Post($"/apis/example.com/v1/namespaces/default/t{i}s",
                    $$"""{"apiVersion":"example.com/v1","kind":"T{{i}}","metadata":{"name":"a"} }"""),
                    static a => Task.FromResult(a.Code == 201));
            }

            for (int i = 0; i < 5; i++)
            {
                string path = $"{Definitions}/t{i}s.example.com";
                (await server.Send("DELETE", path, "")).Is(200);
                // Updates of a terminating CRD cause events too.
                (await server.Patch(path, "application/merge-patch+json", """{"metadata":{"labels":{"a":"b"}}}""")).Is(200);
                await server.Until(() => server.Patch(path, "application/merge-patch+json",
                    """{"metadata":{"finalizers":["customresourcecleanup.apiextensions.k8s.io"]}}"""),
                    static a => Task.FromResult(a.Code is 200 or 404));
                await server.Until(() => server.Get(path), static a => Task.FromResult(a.Code == 404));
            }
        }

        await server.Until(() => server.Get("/apis/example.com"), static a => Task.FromResult(a.Code == 404));
        Assert.InRange(await MinuteAsync(server), 0, before + 10);
    }

    [Theory]
    [InlineData("DELETE", "", "ADDED DELETED")]
    [InlineData("PATCH", """{"spec":{"names":{"shortNames":["th"]}}}""", "ADDED")]
    public async Task A_watch_ends_when_its_definition_is_deleted_or_changed(string method, string body, string events)
    {
        const string Things = "/apis/example.com/v1/namespaces/default/things";
        await using TestServer server = await TestServer.StartAsync();
        (await server.Post(Definitions, """
            {"metadata":{"name":"things.example.com"},"spec":{"group":"example.com","scope":"Namespaced",
             "names":{"plural":"things","kind":"Thing"},
             "versions":[{"name":"v1","served":true,"storage":true,"schema":{"openAPIV3Schema":{"type":"object"}}}]}}
            """)).Is(201);
        await server.Until(() => server.Post(Things, """{"apiVersion":"example.com/v1","kind":"Thing","metadata":{"name":"a"}}"""),
            static a => Task.FromResult(a.Code == 201));
        await server.Until(() => server.Get(Things + "?resourceVersion=0"), static a => Task.FromResult(a.Text.Contains("\"a\"")));

        // The two watches are served from the cache without waiting, so they are open when the calls return.
        Task<TestAnswer> watch = server.Get(Things + "?watch=true&resourceVersion=0");
        Task<TestAnswer> other = server.Get("/api/v1/configmaps?watch=true&resourceVersion=0");
        (await server.Send(method, Definitions + "/things.example.com", body,
            ("Content-Type", body.Length > 0 ? "application/merge-patch+json" : "application/json"))).Is(200);
        await server.Until(() => server.Get("/livez"), _ => Task.FromResult(watch.IsCompleted));

        string[] lines = (await watch).Is(200).Text.Split('\n', StringSplitOptions.RemoveEmptyEntries);
        Assert.Equal(events, string.Join(' ', lines.Select(static l => (string?)JsonNode.Parse(l)!["type"])));
        Assert.False(other.IsCompleted);
    }

    [Fact]
    public void The_bookmarks_of_one_connection_come_together_and_at_least_once_a_minute()
    {
        static double[] Moments(int port) => [.. Enumerable.Range(0, 120).Select(static s => TimeSpan.FromSeconds(s)).Select(now =>
        {
            TimeSpan wait = WatchStream.UntilNextBookmark(now, port);
            Assert.InRange(wait, TimeSpan.FromTicks(1), TimeSpan.FromMinutes(1));
            return (now + wait).TotalMilliseconds % 60_000;
        }).Distinct()];
        Assert.NotEqual(Assert.Single(Moments(40_000)), Assert.Single(Moments(40_002)));
    }

    private static async Task EstablishAsync(TestServer server, string name)
    {
        (await server.Post(Definitions, $$$"""
            {"metadata":{"name":"{{{name}}}s.example.com"},"spec":{"group":"example.com","scope":"Cluster",
             "names":{"plural":"{{{name}}}s","kind":"K{{{name}}}"},
             "versions":[{"name":"v1","served":true,"storage":true,"schema":{"openAPIV3Schema":{"type":"object"} } }]} }
            """)).Is(201);
        await server.Until(() => server.Get($"{Definitions}/{name}s.example.com"),
            static a => Task.FromResult(a.Text.Contains("InitialNamesAccepted")));
    }

    /// <summary>Counts the store requests during one minute of the server's clock.</summary>
    private static async Task<long> MinuteAsync(TestServer server)
    {
        long before = server.Store.Requests;
        for (int i = 0; i < 120; i++)
        {
            server.Time.Advance(TimeSpan.FromMilliseconds(500));
            (await server.Get("/livez")).Is(200);
            await Task.Delay(1, TestContext.Current.CancellationToken); // yield the CPU to the server
        }

        return server.Store.Requests - before;
    }
}
