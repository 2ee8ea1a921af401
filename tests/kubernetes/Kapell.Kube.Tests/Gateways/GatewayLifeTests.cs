using System.Net;
using Kapell.Client;
using Kapell.Machinery;
using Kapell.Traffic.Gateways;
using Xunit;

namespace Kapell.Kube.Tests.Gateways;

/// <summary>Follows a gateway while its definitions come and go, another controller writes, and many routes change.</summary>
public sealed class GatewayLifeTests : IAsyncLifetime
{
    private static readonly ObjectKey Gateway = new("default", "g"), Route = new("default", "r");
    private readonly GatewayLab _lab = new();

    private static CancellationToken Cancel => TestContext.Current.CancellationToken;

    public async ValueTask InitializeAsync()
    {
        await _lab.StartAsync();
        await Task.WhenAll(_lab.ServeAsync("default", "one"), _lab.ServeAsync("default", "two"));
    }

    public ValueTask DisposeAsync() => _lab.DisposeAsync();

    [Fact]
    public async Task The_gateway_follows_its_definitions_and_shares_the_status()
    {
        await HoldsAsync(() => _lab.Requests.Any(static r => r.Contains("customresourcedefinitions", StringComparison.Ordinal)));
        Assert.DoesNotContain(_lab.Requests, static r => r.Contains("gateway", StringComparison.Ordinal));
        await OpenAsync();
        await ApplyAsync(Route, ["/"], "one");
        await AnswersAsync("/", "one");

        // This controller's entry is restored beside the other one, and a second server, whose port is taken, changes nothing.
        await _lab.ApplyAsync("HTTPRoute", Route, "status: {parents: [{controllerName: other.test/gateway, parentRef: {name: x}}]}", "",
            "status");
        Assert.Null(await GatewayLab.UntilAsync(
            async () => await ControllersAsync() is ["other.test/gateway", GatewayPlan.Controller] ? null : "?"));
        KubeObject route = await _lab.Client.GetAsync(GatewayLab.ResourceOf("HTTPRoute"), Route, Cancel);
        KubeObject gateway = await ProgrammedAsync();
        _lab.StartIngress("127.0.0.2");
        await HoldsAsync(() => _lab.Requests.Any(
            static r => r.StartsWith("POST", StringComparison.Ordinal) && r.Contains("events", StringComparison.Ordinal)));
        await ApplyAsync(new("default", "later"), ["/later"], "two");
        await AnswersAsync("/later", "two");
        Assert.Equal(route.ResourceVersion,
            (await _lab.Client.GetAsync(GatewayLab.ResourceOf("HTTPRoute"), Route, Cancel)).ResourceVersion);
        Assert.Equal(gateway.Status.Get("conditions").ToString(), (await ProgrammedAsync()).Status.Get("conditions").ToString());
        Assert.InRange(_lab.Requests.Count(static r => r.StartsWith("PUT", StringComparison.Ordinal)), 5, 30);

        await _lab.Client.DeleteAsync(
            GatewayLab.ResourceOf("CustomResourceDefinition"), new("", "gateways." + GatewayInput.Group), DeleteOptions.None, Cancel);
        await AnswersAsync("/", "closed");
        Assert.Null(await GatewayLab.UntilAsync(async () =>
            (await _lab.Client.ListAsync(GatewayLab.ResourceOf("CustomResourceDefinition"), "", Cancel)).Items.Count == 6
            && await ControllersAsync() is ["other.test/gateway"] ? null : "the definition or the route's entry is still there"));
        await OpenAsync();
        await AnswersAsync("/", "one");
    }

    [Fact]
    public async Task Changing_a_thousand_rules_of_routes_under_load_drops_no_request()
    {
        // Writes to the API server cost far more than the table, so each route has as many rules as the API allows.
        const int Routes = 64, Rules = 16, RequestsPerChange = 8;
        Task ApplyRulesAsync(int route, string backend) => ApplyAsync(new("default", $"r{route}"),
            Enumerable.Range(route * Rules, Rules).Select(static i => $"/{i}"), backend);
        using HttpClient client = new(new SocketsHttpHandler { UseProxy = false });
        async Task<string> GetAsync(int i)
        {
            using HttpResponseMessage response = await client.GetAsync(new Uri($"http://127.0.0.1:{_lab.FirstPort}/{i}"), Cancel);
            Assert.Equal(HttpStatusCode.OK, response.StatusCode);
            return response.Headers.GetValues("Got").Single()[..3];
        }

        await OpenAsync();
        for (int route = 0; route < Routes; route++)
        {
            await ApplyRulesAsync(route, "one");
        }

        await AnswersAsync($"/{(Routes * Rules) - 1}", "one");
        for (int route = 0; route < Routes; route++)
        {
            // The requests go to the changing route and to those before it, whose changes the table is just taking in.
            await Task.WhenAll(Enumerable.Range(0, RequestsPerChange).Select(i => GetAsync(Math.Max(0, route - i) * Rules))
                .Prepend(ApplyRulesAsync(route, "two")));
        }

        Assert.Null(await GatewayLab.UntilAsync(async () => await GetAsync((Routes * Rules) - 1) == "two" ? null : "the old backend"));
        await Parallel.ForAsync(0, Routes * Rules, Cancel, async (i, _) => Assert.Equal("two", await GetAsync(i)));
    }

    private static async Task HoldsAsync(Func<bool> holds) =>
        Assert.Null(await GatewayLab.UntilAsync(() => Task.FromResult(holds() ? null : "the ingress has not sent this request")));

    private async Task OpenAsync()
    {
        await _lab.InstallAsync();
        await _lab.ApplyAsync("Gateway", Gateway,
            $"spec: {{gatewayClassName: test, listeners: [{{name: a, protocol: HTTP, port: {_lab.FirstPort}}}]}}");
    }

    private Task<KubeObject> ApplyAsync(ObjectKey route, IEnumerable<string> paths, string backend) => _lab.ApplyAsync("HTTPRoute", route,
        "spec: {parentRefs: [{name: g}], rules: [" + string.Join(", ", paths.Select(
            path => $"{{matches: [{{path: {{value: {path}}}}}], backendRefs: [{{name: {backend}, port: 80}}]}}")) + "]}");

    private async Task<KubeObject> ProgrammedAsync()
    {
        KubeObject? gateway = null;
        Assert.Null(await GatewayLab.UntilAsync(async () => GatewayCase.Describe(
            gateway = await _lab.Client.GetAsync(GatewayLab.ResourceOf("Gateway"), Gateway, Cancel)).Contains("Programmed=True") ? null
            : "no"));
        return gateway!;
    }

    private async Task<string[]> ControllersAsync() => [.. (await _lab.Client.GetAsync(GatewayLab.ResourceOf("HTTPRoute"), Route, Cancel))
        .Status.Items("parents").Select(static p => p.Text("controllerName"))];

    private async Task AnswersAsync(string path, string word) => Assert.Null(await GatewayLab.UntilAsync(async () =>
        await GatewayProbe.SendAsync("GET", $"http://a.test:{_lab.FirstPort}{path}", []) is var seen && seen.Contains(word) ? null
        : string.Join(' ', seen)));
}
