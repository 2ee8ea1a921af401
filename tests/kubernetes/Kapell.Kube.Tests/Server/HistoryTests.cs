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

    private const string Collections = """
        {"group":"apps","resource":"deployments","namespace":"mine"}
        {"group":"apps","resource":"deployments","namespace":"other"}
        """;

    private readonly DirectoryInfo _folder = Directory.CreateTempSubdirectory("kapell-history");
    private readonly List<string> _asked = [];
    private (int Code, string Body) _answer = (200, Objects);
    private string _gaps = "[]", _access = "";

    private HistoryAccess Access => new(this,
        static (_, _) => Task.FromResult<NamespaceCreation?>(new(7, DateTimeOffset.FromUnixTimeMilliseconds(500))), static (_, _) => false);

    private string Socket => Path.Combine(_folder.FullName, "socket");

    public void Dispose() => _folder.Delete(recursive: true);

    ValueTask<AuthorizationResult> IAuthorizer.AuthorizeAsync(AuthorizationAttributes a, CancellationToken cancel)
    {
        bool isAllowed = a.Verb == "list" && (a.Namespace == "mine" || a.User.Name != "al");
        return ValueTask.FromResult(isAllowed ? AuthorizationResult.Allow() : AuthorizationResult.NoOpinion());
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
        _gaps = """[{"cause":"undated","text":"the history has a gap"}]""";
        Assert.Equal("200 at 0: ", await ReadAsync("deployments", ""));
        _gaps = """[{"cause":"stopped","text":"the history has a gap"}]""";
        Assert.Equal("410 the history has a gap", await ReadAsync("deployments", ""));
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
    public async Task The_keeper_searches_only_what_the_caller_may_list()
    {
        await using WebApplication keeper = await StartKeeperAsync();
        (_answer, _gaps) = ((200, "writes"), """[{"cause":"stopped","text":"a gap"}]""");
        using MemoryStream body = new();
        DefaultHttpContext context = NewContext("?since=1", body);
        await new HistoryEndpoint(new HistoryServer(Socket), Access, new HistoryAudit(null, TimeProvider.System)).HandleAsync(context,
            new RequestInfo { Path = "", IsResourceRequest = false, Verb = "get" }, new UserInfo { Name = "al" }, CancellationToken.None);
        Assert.Equal("writes", Encoding.UTF8.GetString(body.ToArray()));
        Assert.Equal("application/x-ndjson 1000", $"{context.Response.ContentType} {context.Response.Headers[HistoryServer.BeginHeader]}");
        Assert.Equal("299 - \"the history begins at 1970-01-01 00:00:01Z\",299 - \"a gap\"", context.Response.Headers.Warning.ToString());
        Assert.Equal(["/collections?since=1", "/writes?since=1"], _asked);
        Assert.Equal("""
            {"user":"al","grants":[{"group":"apps","resource":"deployments","namespace":"mine","revision":7,"since":500,"isEncrypted":false}],"seesBindings":false}
            """, _access);
    }

    [Fact]
    public async Task The_accounts_of_a_namespace_search_one_at_a_time_and_others_do_not_wait_for_them()
    {
        await using WebApplication keeper = await StartKeeperAsync();
        HistoryServer history = new(Socket);
        TaskCompletionSource<JsonObject> slow = new();
        List<string> begun = [];
        Task<HttpResponseMessage> Search(string account) => history.SearchAsync(new UserInfo { Name = "system:serviceaccount:" + account },
            "writes", () =>
            {
                begun.Add(account);
                return account == "a:one" ? slow.Task : Task.FromResult(new JsonObject());
            }, CancellationToken.None);
        (Task<HttpResponseMessage> first, Task<HttpResponseMessage> second) = (Search("a:one"), Search("a:two"));
        using HttpResponseMessage other = await Search("b:one");
        Assert.Equal(["a:one", "b:one"], begun);
        slow.SetResult([]);
        using HttpResponseMessage one = await first, two = await second;
        Assert.Equal(["a:one", "b:one", "a:two"], begun);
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
            await new PastHandler(new HistoryServer(Socket), Access, new HistoryAudit(null, TimeProvider.System)).HandleAsync(context, info,
                BuiltinResources.All.First(k => k.Plural == plural), new PastMoment(DateTimeOffset.FromUnixTimeMilliseconds(at)),
                CancellationToken.None);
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
        app.Run(async context =>
        {
            _asked.Add($"{context.Request.Path}{context.Request.QueryString}");
            using StreamReader body = new(context.Request.Body);
            _access = await body.ReadToEndAsync(context.RequestAborted);
            context.Response.StatusCode = _answer.Code;
            context.Response.Headers[HistoryServer.BeginHeader] = "1000";
            context.Response.Headers[HistoryServer.GapsHeader] = _gaps;
            await context.Response.WriteAsync(context.Request.Path == "/collections" ? Collections : _answer.Body, context.RequestAborted);
        });
        await app.StartAsync(CancellationToken.None);
        return app;
    }
}
