using System.Text.Json.Nodes;
using Kapell.TestKit;
using Xunit;

namespace Kapell.Kube.Tests.Server;

/// <summary>Tests the API server as the HTTP/1.1 client of aggregated API servers and kubelets.</summary>
public sealed class BackendClientTests
{
    private const string Flunders = "/apis/wardle.example.com/v1alpha1/flunders";
    private const string Ok = "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok";

    [Fact]
    public async Task Interim_responses_are_skipped()
    {
        await using TestServer server = await StartAsync("HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 103 Early Hints\r\n\r\n" + Ok);
        Assert.Equal("ok", (await server.Get(Flunders)).Is(200).Text);
    }

    [Fact]
    public async Task Requests_share_a_connection()
    {
        // Checks of availability run beside the requests, any number of times. They get this answer too, so they close no connection.
        const string Document = """{"kind":"APIResourceList","groupVersion":"wardle.example.com/v1alpha1","resources":[]}""";
        await using TestServer server = await StartAsync($"HTTP/1.1 200 OK\r\nContent-Length: {Document.Length}\r\n\r\n{Document}");
        server.Backends.Documents.Clear();
        int before = server.Backends.Connections.Count;
        for (int i = 0; i < 20; i++)
        {
            (await server.Get(Flunders)).Is(200);
        }

        Assert.InRange(server.Backends.Connections.Count - before, 0, 9);
    }

    [Fact]
    public async Task Changes_that_come_during_a_check_of_availability_share_the_next_one()
    {
        const string Discovery = "/apis/wardle.example.com/v1alpha1";
        const string Service = "/apis/apiregistration.k8s.io/v1/apiservices/v1alpha1.wardle.example.com";
        await using TestServer server = await StartAsync(answer: "");
        server.Backends.Documents.Remove(Discovery, out JsonObject? document); // the next check gets no answer
        int before = Checks();
        for (int i = 0; i < 30; i++)
        {
            (await LabelAsync(i)).Is(200);
        }

        server.Backends.Documents[Discovery] = document!;
        server.Time.Advance(TimeSpan.FromSeconds(5)); // the check gives up
        await Wait.UntilAsync(() => Checks() > before);
        for (int i = 0; i < 100; i++)
        {
            (await server.Get(Service)).Is(200); // leaves time for needless checks
        }

        int after = Checks();
        Assert.InRange(after - before, 1, 9);
        (await LabelAsync(30)).Is(200);
        await Wait.UntilAsync(() => Checks() > after); // a later change still gets its check

        Task<TestAnswer> LabelAsync(int round) =>
            server.Patch(Service, "application/merge-patch+json", $$"""{ "metadata": { "labels": { "round": "{{round}}" } } }""");

        int Checks() => server.Backends.Requests.Count(static r => r.Line.Contains(Discovery + " ", StringComparison.Ordinal));
    }

    [Fact]
    public async Task A_request_that_is_given_up_closes_its_connection()
    {
        await using TestServer server = await StartAsync(answer: "");
        Task<TestAnswer> asked = server.Get(Flunders + "/silent?timeout=1s");
        await Wait.UntilAsync(() => server.Backends.Requests.Any(static r => r.Line.Contains("silent", StringComparison.Ordinal)));
        server.Time.Advance(TimeSpan.FromSeconds(1));
        (await asked).Is(504);
        await Wait.UntilAsync(() => server.Backends.Connections.All(static c => c.IsCompleted));
    }

    [Fact]
    public async Task A_refused_upgrade_with_a_chunked_body_is_passed_on()
    {
        await using TestServer server = await StartAsync("HTTP/1.1 403 No\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nno\r\n0\r\n\r\n");
        await server.AddPodOnNode("p");
        Exception refusal = await Assert.ThrowsAsync<InvalidOperationException>(
            () => server.OpenSocket("/api/v1/namespaces/default/pods/p/exec?command=a").WaitAsync(Wait.Deadline));
        Assert.EndsWith("403: no", refusal.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Headers_that_Connection_names_are_dropped_but_never_the_identity()
    {
        await using TestServer server = await StartAsync("HTTP/1.1 200 OK\r\nConnection: x-back\r\nX-Back: 1\r\nContent-Length: 0\r\n\r\n");
        TestAnswer answer = await server.Get(Flunders, ("Connection", "x-front, X-Remote-User"), ("X-Front", "1"));
        Assert.False(answer.Is(200).Headers.ContainsKey("X-Back"));
        Assert.DoesNotContain("X-Front: 1", Forwarded(server).Headers);
        Assert.Contains("X-Remote-User: admin", Forwarded(server).Headers);
    }

    [Fact]
    public async Task A_group_name_cannot_become_two_groups()
    {
        await using TestServer server = await StartAsync(Ok);
        await server.Until(
            () => server.Get("/apis/wardle.example.com/v1alpha1", ("Impersonate-User", "eve"), ("Impersonate-Group", "a\uFFFFb")),
            static answer => Task.FromResult(answer.Code != 403));
        (await server.Get(Flunders, ("Impersonate-User", "a\uFFFFb"), ("Impersonate-Group", "system:masters"))).Is(503);
        Assert.DoesNotContain("X-Remote-Group: b", server.Backends.Requests.SelectMany(static r => r.Headers));
    }

    [Fact]
    public async Task The_audit_ID_of_the_client_is_echoed_and_forwarded()
    {
        await using TestServer server = await StartAsync(Ok);
        Assert.Equal("mine", (await server.Get(Flunders, ("Audit-ID", "mine"))).Headers["Audit-Id"]);
        Assert.Single(Forwarded(server).Headers, "Audit-Id: mine");
    }

    private static BackendRequest Forwarded(TestServer server) =>
        server.Backends.Requests.Last(static r => r.Line.Contains(Flunders, StringComparison.Ordinal));

    private static async Task<TestServer> StartAsync(string answer)
    {
        TestServer server = await ForwardedIdentityTests.StartAsync();
        server.Backends.Documents["/apis/wardle.example.com/v1alpha1"] = (await server.Get(Flunders)).Json;
        (server.Backends.Answer, server.Backends.KeepsConnections) = (answer, true);
        return server;
    }
}
