using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Machinery;
using Kapell.Scheduler.Configuration;
using Kapell.Scheduler.Extenders;
using Kapell.Scheduler.Framework;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.Logging;
using Xunit;

namespace Kapell.Kube.Tests.Scheduler;

/// <summary>Tests scheduler extenders with a loopback extender that records its requests.</summary>
public sealed class ExtenderTests : IAsyncLifetime
{
    private readonly List<(string Path, JsonObject Body)> _asked = [];
    private readonly Dictionary<string, string> _answers = new()
    {
        ["/x/filter"] = """{"nodenames":["b","c"],"failedNodes":{"a":"too old"}}""",
        ["/x/prioritize"] = """[{"Host":"b","Score":1},{"host":"c","score":10}]""", ["/x/bind"] = "{}",
    };
    private readonly List<string> _ignored = [];
    private readonly WebApplication _server;

    public ExtenderTests()
    {
        WebApplicationBuilder builder = WebApplication.CreateSlimBuilder();
        builder.Logging.ClearProviders();
        _server = builder.Build();
    }

    private string Address => _server.Urls.First() + "/x";

    public async ValueTask InitializeAsync()
    {
        _server.Urls.Add("http://127.0.0.1:0");
        _server.Run(async context =>
        {
            _asked.Add((context.Request.Path, (await JsonNode.ParseAsync(context.Request.Body))!.AsObject()));
            context.Response.StatusCode = _answers.ContainsKey(context.Request.Path) ? 200 : 404;
            await context.Response.WriteAsync(_answers.GetValueOrDefault(context.Request.Path, ""));
        });
        await _server.StartAsync(TestContext.Current.CancellationToken);
    }

    public async ValueTask DisposeAsync() => await _server.DisposeAsync();

    [Fact]
    public async Task An_extender_filters_scores_and_binds()
    {
        using ExtenderSet extenders = Open(
            "filterVerb: filter, prioritizeVerb: prioritize, bindVerb: bind, weight: 2, nodeCacheCapable: true");
        Candidates candidates = Fitting("a", "b", "c");
        await extenders.FilterAsync(Pod(), candidates, CancellationToken.None);
        Assert.Equal(["b", "c"], candidates.Fitting.Select(static n => n.Name));
        Assert.Equal("""["a","b","c"]""", _asked[0].Body["NodeNames"]!.ToJsonString());
        Assert.Equal("p", _asked[0].Body["Pod"]!["metadata"].Text("name"));

        IReadOnlyDictionary<string, long>? points = await extenders.PrioritizeAsync(Pod(), candidates.Fitting, CancellationToken.None);
        Assert.Equal((20, 200), (points!["b"], points["c"]));
        Assert.Equal("c", new SchedulingAlgorithm([], [], new Base.Prng(1)).Choose(Pod(), candidates, points).NodeName);

        Assert.True(await extenders.BindAsync(Pod(), "c", CancellationToken.None));
        Assert.Equal("""{"PodName":"p","PodNamespace":"d","PodUID":"u","Node":"c"}""", _asked[^1].Body.ToJsonString());
    }

    [Fact]
    public async Task Whole_nodes_are_sent_to_an_extender_without_a_node_cache()
    {
        _answers["/x/filter"] = """{"Nodes":{"items":[{"metadata":{"name":"a"}}]},"FailedAndUnresolvableNodes":{"b":"never"}}""";
        using ExtenderSet extenders = Open("filterVerb: filter");
        Candidates candidates = Fitting("a", "b");
        await extenders.FilterAsync(Pod(), candidates, CancellationToken.None);
        Assert.Equal("a", candidates.Fitting.Single().Name);
        Assert.Equal("b", candidates.Hopeless.Single());
        Assert.Equal("a", _asked[0].Body["Nodes"]!["items"]![0]!["metadata"].Text("name"));
    }

    [Fact]
    public async Task Without_an_answer_pods_wait_unless_the_extender_may_be_ignored()
    {
        using ExtenderSet needed = Open("filterVerb: nothing-there");
        ExtenderException e = await Assert.ThrowsAsync<ExtenderException>(
            () => needed.FilterAsync(Pod(), Fitting("a"), CancellationToken.None));
        Assert.Contains("code 404", e.Message, StringComparison.Ordinal);
        using ExtenderSet ignorable = Open("filterVerb: nothing-there, ignorable: true");
        Candidates candidates = Fitting("a");
        await ignorable.FilterAsync(Pod(), candidates, CancellationToken.None);
        Assert.Single(candidates.Fitting);
        Assert.Single(_ignored);
    }

    [Fact]
    public async Task An_extender_gets_only_pods_that_request_its_managed_resources()
    {
        using ExtenderSet extenders = Open(
            "filterVerb: filter, bindVerb: bind, nodeCacheCapable: true, managedResources: [{name: example.com/gpu, ignoredByScheduler: "
                + "true}]");
        Assert.False(await extenders.BindAsync(Pod(), "a", CancellationToken.None));
        Assert.Empty(_asked);
        Assert.True(await extenders.BindAsync(Pod("{resources: {limits: {example.com/gpu: '1'}}}"), "a", CancellationToken.None));
    }

    private ExtenderSet Open(string fields)
    {
        SchedulerSettings settings = PlacementLab.Settings($"extenders: [{{urlPrefix: '{Address}', {fields}}}]");
        return new ExtenderSet([.. settings.Extenders.Select(
            static e => new Extender(e, KubeClient.OpenTransport(e.Server), TimeProvider.System))], _ignored.Add);
    }

    private static PodInfo Pod(string container = "{}") =>
        new(YamlObject.Of($"{{metadata: {{name: p, namespace: d, uid: u}}, spec: {{containers: [{container}]}}}}"));

    private static Candidates Fitting(params string[] names)
    {
        Candidates candidates = new();
        foreach (string name in names)
        {
            NodeInfo node = new(name);
            node.SetNode(YamlObject.Of($"{{metadata: {{name: {name}}}}}"));
            candidates.Fitting.Add(node);
        }

        return candidates;
    }
}
