using System.Text;
using System.Text.Json.Nodes;
using Kapell.ApiServer.History;
using Kapell.ApiServer.Http;
using Kapell.ApiServer.Registry;
using Kapell.Machinery;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Http;
using Xunit;

namespace Kapell.Kube.Tests.Server;

/// <summary>Tests the API server's requests to the history keeper, and how it serves the responses.</summary>
public sealed class HistoryTests : IAuthorizer, IDisposable
{
    private const string Objects = """
        7 {"apiVersion":"apps/v1","metadata":{"name":"b","namespace":"default","labels":{"k":"v"}}}
        5 {"apiVersion":"apps/v1","metadata":{"name":"a","namespace":"default"}}
        9 {"apiVersion":"apps/v1","metadata":{"name":"c","namespace":"other"}}
        """;

    private const string Writes = """
        {"group":"apps","resource":"deployments","namespace":"mine","name":"a"}
        {"group":"apps","resource":"deployments","namespace":"other","name":"b"}
        {"group":"apps","resource":"deployments","namespace":"mine","name":"c"}
        """;

    private readonly DirectoryInfo _folder = Directory.CreateTempSubdirectory("kapell-history");
    private readonly List<string> _asked = [];
    private (int Code, string Body) _answer = (200, Objects);

    private string Socket => Path.Combine(_folder.FullName, "socket");

    public void Dispose() => _folder.Delete(recursive: true);

    ValueTask<AuthorizationResult> IAuthorizer.AuthorizeAsync(AuthorizationAttributes a, CancellationToken cancel)
    {
        _asked.Add($"may {a.User.Name} {a.Verb} {a.Group}/{a.Version} {a.Resource} in {a.Namespace}?");
        return ValueTask.FromResult(a.Namespace == "mine" ? AuthorizationResult.Allow() : AuthorizationResult.NoOpinion());
    }

    [Fact]
    public async Task Objects_of_the_past_come_from_the_keeper()
    {
        await using WebApplication keeper = await StartKeeperAsync();
        Assert.Equal("200 at 7: a b", await ReadAsync("deployments", ""));
        Assert.Equal("200 at 7: b", await ReadAsync("deployments", "", "?labelSelector=k"));
        Assert.Equal("406 the history keeps nodes as apps/v1: ask for that version", await ReadAsync("nodes", ""));
        _answer = (200, Objects.Split('\n')[1]);
        Assert.Equal("200 at 5: a", await ReadAsync("deployments", "a", at: 1000));
        Assert.Equal("410 the history begins at 1970-01-01 00:00:01Z", await ReadAsync("deployments", "a", at: 999));
        _answer = (200, "");
        Assert.Equal("404 deployments.apps \"a b\" not found", await ReadAsync("deployments", "a b"));
        _answer = (400, "");
        Assert.Equal("500 Internal error occurred: the history could not answer: HTTP 400", await ReadAsync("deployments", ""));
        Assert.Equal(
        [
            "/objects?at=2000&group=apps&resource=deployments&namespace=default&name=",
            "/objects?at=2000&group=&resource=nodes&namespace=&name=",
            "/objects?at=1000&group=apps&resource=deployments&namespace=default&name=a",
            "/objects?at=999&group=apps&resource=deployments&namespace=default&name=a",
            "/objects?at=2000&group=apps&resource=deployments&namespace=default&name=a%20b",
        ], _asked.Distinct());
    }

    [Fact]
    public async Task A_caller_sees_only_writes_to_objects_that_it_may_list()
    {
        await using WebApplication keeper = await StartKeeperAsync();
        _answer = (200, Writes);
        using MemoryStream body = new();
        DefaultHttpContext context = NewContext("?after=1", body);
        await new HistoryEndpoint(new HistoryServer(Socket), this).HandleAsync(context,
            new RequestInfo { Path = "", IsResourceRequest = false, Verb = "get" }, new UserInfo { Name = "al" }, CancellationToken.None);
        string[] writes = Writes.Split('\n');
        Assert.Equal($"{writes[0]}\n{writes[2]}\n", Encoding.UTF8.GetString(body.ToArray()));
        Assert.Equal("application/x-ndjson 1000", $"{context.Response.ContentType} {context.Response.Headers[HistoryServer.BeginHeader]}");
        Assert.Equal(["/writes?after=1", "may al list apps/* deployments in mine?", "may al list apps/* deployments in other?"], _asked);
    }

    [Fact]
    public async Task An_unreachable_keeper_gives_503() =>
        Assert.StartsWith("503 the history does not answer: ", await ReadAsync("nodes", ""), StringComparison.Ordinal);

    private static DefaultHttpContext NewContext(string query, Stream body) =>
        new() { Request = { QueryString = new QueryString(query) }, Response = { Body = body } };

    /// <summary>Gets an object, or a list if the name is empty. Returns the code with the revision and names, or with the error.</summary>
    private async Task<string> ReadAsync(string plural, string name, string query = "", long at = 2000)
    {
        using MemoryStream body = new();
        DefaultHttpContext context = NewContext(query, body);
        RequestInfo info = new()
        {
            Path = "", IsResourceRequest = true, Verb = name.Length > 0 ? "get" : "list", Namespace = "default", Name = name,
        };
        try
        {
            await new PastHandler(new HistoryServer(Socket)).HandleAsync(context, info, BuiltinResources.All.First(k => k.Plural == plural),
                new PastMoment(DateTimeOffset.FromUnixTimeMilliseconds(at)), CancellationToken.None);
        }
        catch (StatusException e)
        {
            return $"{e.Status.Code} {e.Message}";
        }

        await context.Response.BodyWriter.FlushAsync(CancellationToken.None);
        JsonObject json = JsonBytes.ParseObject(body.ToArray());
        IEnumerable<JsonNode?> items = name.Length > 0 ? new[] { json } : json["items"]!.AsArray();
        return $"{context.Response.StatusCode} at {json["metadata"]!["resourceVersion"]}: "
            + string.Join(' ', items.Select(static i => $"{i!["metadata"]!["name"]}"));
    }

    private async Task<WebApplication> StartKeeperAsync()
    {
        WebApplicationBuilder builder = WebApplication.CreateEmptyBuilder(new WebApplicationOptions());
        builder.WebHost.UseKestrelCore().ConfigureKestrel(k => k.ListenUnixSocket(Socket));
        WebApplication app = builder.Build();
        app.Run(context =>
        {
            _asked.Add($"{context.Request.Path}{context.Request.QueryString}");
            context.Response.StatusCode = _answer.Code;
            context.Response.Headers[HistoryServer.BeginHeader] = "1000";
            return context.Response.WriteAsync(_answer.Body, context.RequestAborted);
        });
        await app.StartAsync(CancellationToken.None);
        return app;
    }
}
