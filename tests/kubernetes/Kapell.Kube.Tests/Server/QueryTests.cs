using Xunit;

namespace Kapell.Kube.Tests.Server;

/// <summary>Tests repeated query parameters, which many clients send.</summary>
public class QueryTests
{
    [Fact]
    public async Task The_first_of_repeated_parameters_wins_and_list_parameters_keep_all()
    {
        await using TestServer server = await TestServer.StartAsync();
        await server.AddPodOnNode("p", "two");
        (string Name, string Value) upgrade = ("Upgrade", "SPDY/3.1");
        await server.Post("/api/v1/namespaces/default/pods/p/exec?container=two&container=two&command=a&command=b&stdout=1&stdout=1", "",
            upgrade);
        await server.Post("/api/v1/namespaces/default/pods/p/attach?container=two&container=x&stdout=true&stdout=false", "", upgrade);
        await server.Post("/api/v1/namespaces/default/pods/p/portforward?ports=80&ports=81", "", upgrade);
        const string TwiceEach = "container=two&container=two&tailLines=5&tailLines=6&follow=0&follow=1";
        (await server.Get("/api/v1/namespaces/default/pods/p/log?" + TwiceEach)).Is(200);
        Assert.Equal(
            [
                "POST /exec/default/p/two?output=1&command=a&command=b HTTP/1.1", "POST /attach/default/p/two?output=1&error=1 HTTP/1.1",
                "POST /portForward/default/p?port=80&port=81 HTTP/1.1", "GET /containerLogs/default/p/two?tailLines=5 HTTP/1.1",
            ],
            server.Backends.Requests.Select(r => r.Line));
    }

    [Theory]
    [InlineData("labelSelector=a%3Db&labelSelector=c%3Dd")]
    [InlineData("fieldSelector=metadata.name%3Dx&fieldSelector=metadata.name%3Dy")]
    [InlineData("limit=5&limit=x")]
    [InlineData("watch=false&watch=true")]
    [InlineData("resourceVersion=0&resourceVersion=x")]
    [InlineData("pretty=true&pretty=false")]
    public async Task A_list_request_uses_the_first_value_of_each_parameter(string query)
    {
        await using TestServer server = await TestServer.StartAsync();
        TestAnswer answer = await server.Get("/api/v1/configmaps?" + query);
        Assert.Equal("ConfigMapList", answer.Is(200).Json["kind"]!.GetValue<string>());
    }

    [Fact]
    public async Task An_unknown_dry_run_directive_is_refused_in_any_position()
    {
        await using TestServer server = await TestServer.StartAsync();
        await server.AddPodOnNode("p");
        const string Eviction = """{"metadata":{"name":"p"}}""";
        const string Body = """{"target":{"name":"n"}}""";
        (await server.Post("/api/v1/namespaces/default/pods/p/binding?dryRun=All&dryRun=Some", Body)).Is(422);
        (await server.Post("/api/v1/namespaces/default/pods/p/eviction?dryRun=All&dryRun=Some", Eviction)).Is(422);
        (await server.Post("/api/v1/namespaces/default/pods/p/eviction?dryRun=All&dryRun=All", Eviction)).Is(201);
        (await server.Get("/api/v1/namespaces/default/pods/p")).Is(200);
    }
}
