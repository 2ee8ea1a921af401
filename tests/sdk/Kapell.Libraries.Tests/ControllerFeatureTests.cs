using System.Collections.Concurrent;
using System.Diagnostics;
using System.Text.Json;
using System.Text.Json.Nodes;
using k8s.Models;
using Kapell.Client;
using Kapell.Client.Models;
using Kapell.Client.Queues;
using Kapell.Machinery;
using Kapell.Testing;
using Kapell.TestKit;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;
using Microsoft.Extensions.Time.Testing;
using Xunit;

namespace Kapell.Libraries.Tests;

/// <summary>Each operator here runs in the namespace <c>operators</c>, with only its generated rights.</summary>
public sealed class ControllerFeatureTests : IAsyncLifetime
{
    private readonly ConcurrentQueue<string> _calls = [];
    private TestCluster _cluster = null!;
    private IKubeApi _kube = null!;

    private delegate Task Logic(Widget widget, IKubeApi kube, IKubeCache cache);

    public async ValueTask InitializeAsync()
    {
        _cluster = await TestCluster.StartAsync(new() { ApiServerOnly = true, StartTimeout = TimeSpan.FromMinutes(3) });
        _kube = _cluster.CreateClient().Typed("test");
    }

    public ValueTask DisposeAsync() => _cluster.DisposeAsync();

    [Theory]
    [InlineData(true, "default", 0)]
    [InlineData(false, "operators", 1)]
    public async Task A_call_without_a_namespace_reaches_the_objects_or_is_warned_of(bool isOn, string reached, int warnings)
    {
        Warnings log = new();
        await using TestOperator running = await StartAsync(
            static (_, kube, _) => kube.ApplyAsync(new V1ConfigMap { Metadata = new() { Name = "made" } }),
            more: services => services.AddSingleton<ILogger<IKubeApi>>(log).ConfigureKubeOperator(o => o.UseObjectNamespace = isOn));
        await CreateAsync("a");
        await CreateAsync("b");
        await UntilCallsAsync("a", "b");
        Assert.Equal(reached, (await _kube.In("").ListAsync<V1ConfigMap>()).Single(static map => map.Name() == "made").Namespace());
        Assert.Equal(warnings, log.Lines.Count);
    }

    [Fact]
    public async Task A_status_that_was_set_on_the_object_first_is_still_written()
    {
        await using TestOperator running = await StartAsync(static (_, _, _) => Task.CompletedTask);
        Widget widget = await CreateAsync("a");
        widget.Status = new WidgetStatus("set");
        await _kube.PatchStatusAsync(widget, copy => copy.Status = widget.Status);
        Assert.Equal(widget.Status, (await _kube.GetAsync<Widget>("a"))!.Status);
    }

    [Fact]
    public async Task An_operator_for_one_namespace_watches_a_cluster_wide_kind_through_an_index()
    {
        ConcurrentQueue<int> nodes = [];
        await using TestOperator running = await StartAsync(
            (_, _, cache) => Task.Run(() => nodes.Enqueue(cache.List<V1Node>("").Count)),
            static c => c.Index<Widget>("node", static w => [w.Name()[..2]])
                .Watch<V1Node>(static (node, cache) => cache.ByIndex<Widget>("node", node.Name())),
            static services => services.ConfigureKubeOperator(static o => o.Namespace = "default"));
        await CreateAsync("x"); // too short for the index function
        await CreateAsync("n1-a");
        await CreateAsync("n2-a");
        await UntilCallsAsync("x", "n1-a", "n2-a");
        await _kube.CreateAsync(new V1Node { Metadata = new() { Name = "n2" } });
        await UntilCallsAsync("x", "n1-a", "n2-a", "n2-a");
        Assert.Equal([0, 0, 0, 1], nodes);
    }

    [Fact]
    public async Task The_list_of_cluster_wide_kinds_is_the_servers()
    {
        KubeClient client = _cluster.CreateClient();
        IEnumerable<JsonElement> groups = (await client.GetPathAsync("/apis", default)).Root.Items("groups");
        static (string, string) Preferred(JsonElement group) => (group.Text("name"), group.Get("preferredVersion").Text("version"));
        foreach ((string name, string version) in groups.Select(Preferred).Append(("", "v1")))
        {
            GroupVersionResource group = new(name, version, "");
            foreach (JsonElement served in (await client.GetPathAsync(group.BasePath, default)).Root.Items("resources"))
            {
                GroupVersionResource resource = new(name, version, served.Text("name").Split('/')[0]);
                Assert.True(served.Bool("namespaced") != Scopes.IsClusterWide(resource), $"{resource}");
            }
        }
    }

    [Fact]
    public async Task Filters_skip_other_labels_and_the_status_and_a_trigger_reconciles()
    {
        await using TestOperator running = await StartAsync(Nothing, static c => c.WithLabels("!ignored").OnlyNewGenerations());
        Widget a = await CreateAsync("a");
        await UntilCallsAsync("a");
        await _kube.PatchStatusAsync(a, static w => w.Status = new("seen"));
        await _cluster.ApplyAsync("{apiVersion: example.com/v1, kind: Widget, metadata: {name: b, labels: {ignored: x}}, spec: {text: x}}");
        await CreateAsync("c");
        await UntilCallsAsync("a", "c");
        await _kube.PatchAsync((await _kube.GetAsync<Widget>("b"))!, static w => w.Metadata.Labels.Clear());
        await _kube.PatchAsync(a, static w => w.Spec = new("changed"));
        await UntilCallsAsync("a", "c", "b", "a");
        Assert.True(running.Services.GetRequiredService<IKubeTrigger>().Enqueue<Widget>("default", "c"));
        await UntilCallsAsync("a", "c", "b", "a", "c");
    }

    [Theory]
    [InlineData(0)]
    [InlineData(-5)]
    public async Task A_requeue_without_a_delay_waits_for_the_clock(int seconds)
    {
        FakeTimeProvider clock = new();
        await (await StartAsync(Nothing)).DisposeAsync(); // With the rights in place, no retry needs the stopped clock.
        await using TestOperator running = await StartAsync(
            Nothing, more: s => s.AddSingleton<TimeProvider>(clock).AddSingleton(new Requeue(TimeSpan.FromSeconds(seconds))));
        await CreateAsync("a");
        await UntilCallsAsync("a");
        await CreateAsync("b");
        await UntilCallsAsync("a", "b");
        await Wait.AdvancingAsync(() => clock.Advance(TimeSpan.FromSeconds(1)), () => Task.FromResult(_calls.Count > 2));
    }

    [Fact]
    public async Task A_failing_reconciler_is_traced_and_does_not_settle()
    {
        ConcurrentQueue<Activity> spans = [];
        using ActivityListener listener = new()
        {
            ShouldListenTo = static source => source.Name == "Kapell.Operators",
            Sample = static (ref _) => ActivitySamplingResult.AllData,
            ActivityStopped = spans.Enqueue,
        };
        ActivitySource.AddActivityListener(listener);
        await using TestOperator running = await StartAsync(static (_, kube, _) => kube.GetAsync<V1Secret>("undeclared"));
        await CreateAsync("traced");
        TestClusterException error = await Assert.ThrowsAsync<TestClusterException>(() => running.SettleAsync());
        Assert.Matches("Reconciler for default/traced fails: .*forbidden", error.Message);
        Assert.Contains(spans, static span => span.GetTagItem("k8s.object.name") is "traced" && span.Status == ActivityStatusCode.Error);
    }

    [Fact]
    public async Task A_status_that_changes_with_each_call_does_not_settle()
    {
        await using TestOperator running =
            await StartAsync(static (widget, kube, _) => kube.PatchStatusAsync(widget, static w => w.Status = new($"{Guid.NewGuid()}")));
        await CreateAsync("a");
        TestClusterException error = await Assert.ThrowsAsync<TestClusterException>(() => running.SettleAsync());
        Assert.Contains("Reconciler for default/a: PATCH /apis/example.com/v1/namespaces/default/widgets/a/status", error.Message);
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task Faults_show_a_reconciler_that_is_not_idempotent(bool isIdempotent)
    {
        const int Widgets = 40;
        async Task MakeChildAsync(Widget widget, IKubeApi kube, IKubeCache cache)
        {
            if (widget.Status is null)
            {
                string name = isIdempotent ? widget.Name() : $"{Guid.NewGuid()}";
                await kube.In("default").ApplyAsync(new V1ConfigMap { Metadata = new() { Name = name } });
                await kube.PatchStatusAsync(widget, w => w.Status = new(name));
            }
        }

        await using TestOperator running = await StartAsync(MakeChildAsync, faultSeed: 1);
        await Task.WhenAll(Enumerable.Range(0, Widgets).Select(i => CreateAsync($"w{i}")));
        await running.SettleAsync();
        Assert.All(await _kube.ListAsync<Widget>(), static widget => Assert.NotNull(widget.Status));
        Assert.Equal(isIdempotent, (await _kube.ListAsync<V1ConfigMap>()).Count == Widgets);
    }

    [Fact]
    public async Task A_definition_that_drops_a_field_or_a_version_needs_the_option()
    {
        ModelJson json = new(ModelJson.Reflected());
        KubeOperatorOptions options = new() { Name = "sites" };
        DefinitionInstaller installer = new(_cluster.CreateClient(), options, NullLogger.Instance);
        async Task<V1CustomResourceDefinition> InstalledAsync() => (await _kube.GetAsync<V1CustomResourceDefinition>("sites.example.com"))!;
        await installer.InstallAsync(Definitions.Of(json.InfoOf<Site<ColoredPage>>(), json.InfoOf<SiteV1>()), default);

        await installer.InstallAsync(Definitions.Of(json.InfoOf<Site<ColoredPage>>()), default);
        Task RenameAsync() => installer.InstallAsync(Definitions.Of(json.InfoOf<Site<WidgetStatus>>(), json.InfoOf<SiteV1>()), default);
        Assert.Matches(
            @"gain v2 .spec.pages\[\*\].seen, but lose .*color", (await Assert.ThrowsAsync<StatusException>(RenameAsync)).Message);
        Assert.Equal(1, (await InstalledAsync()).Generation());

        options.AllowDestructiveDefinitions = true;
        await RenameAsync();
        Assert.Equal(2, (await InstalledAsync()).Generation());
        Assert.Equal(["si"], (await InstalledAsync()).Spec.Names.ShortNames);
    }

    [Fact]
    public async Task A_release_without_a_webhook_stops_serving_a_newer_version_unless_that_is_stored()
    {
        ModelJson json = new(ModelJson.Reflected());
        DefinitionInstaller installer = new(_cluster.CreateClient(), new KubeOperatorOptions { Name = "sites" }, NullLogger.Instance);
        JsonObject both = Definitions.Of(json.InfoOf<SiteV1>(), json.InfoOf<SiteV3>());
        both["spec"]!["conversion"] = JsonNode.Parse("""
            {"strategy":"Webhook","webhook":{"conversionReviewVersions":["v1"],"clientConfig":{"service":{"namespace":"default","name":"sites"}}}}
            """);
        async Task<IEnumerable<bool>> ServedAsync() =>
            (await _kube.GetAsync<V1CustomResourceDefinition>("sites.example.com"))!.Spec.Versions.Select(static v => v.Served);
        async Task InstallAsync(JsonObject definition)
        {
            try
            {
                await installer.InstallAsync(definition.DeepClone().AsObject(), default);
            }
            catch (StatusException e) when (e.Message.Contains("the object has been modified", StringComparison.Ordinal))
            {
                await InstallAsync(definition); // The server has written the status meanwhile.
            }
        }

        await InstallAsync(both);

        await InstallAsync(Definitions.Of(json.InfoOf<SiteV1>()));
        Assert.Equal([true, false], await ServedAsync());
        await InstallAsync(both);
        StatusException refused = await Assert.ThrowsAsync<StatusException>(() => InstallAsync(Definitions.Of(json.InfoOf<SiteV3>())));
        Assert.Contains("stores its objects as v1", refused.Message);
        Assert.Equal([true, true], await ServedAsync());
    }

    [Fact]
    public async Task The_first_replacement_of_a_custom_resource_is_warned_of()
    {
        Warnings log = new();
        await using TestOperator running = await StartAsync(
            static async (widget, kube, _) => await Record.ExceptionAsync(() => kube.UpdateAsync(widget)),
            more: services => services.AddSingleton<ILogger<IKubeApi>>(log));
        await CreateAsync("a");
        await CreateAsync("b");
        await Wait.UntilAsync(() => _calls.Distinct().Count() == 2);
        Assert.Contains("PatchAsync keeps them", Assert.Single(log.Lines));
    }

    private static Task Nothing(Widget widget, IKubeApi kube, IKubeCache cache) => Task.CompletedTask;

    private Task<TestOperator> StartAsync(
        Logic logic, Action<KubeControllerBuilder<Widget>>? plan = null, Action<IServiceCollection>? more = null, int? faultSeed = null)
    {
        void Configure(IServiceCollection services)
        {
            services.AddKubeController<Widget, Reconciler>(c => plan?.Invoke(c)).AddSingleton(logic).AddSingleton(_calls);
            more?.Invoke(services);
        }

        return TestOperator.StartAsync(_cluster, Configure, new() { FaultSeed = faultSeed });
    }

    private Task<Widget> CreateAsync(string name) => _kube.CreateAsync(new Widget { Metadata = new() { Name = name }, Spec = new("text") });

    private async Task UntilCallsAsync(params string[] names)
    {
        await Wait.UntilAsync(() => _calls.Count >= names.Length, () => string.Join(' ', _calls));
        Assert.Equal(names, _calls);
    }

    private sealed record Requeue(TimeSpan After);

    [Uses<V1ConfigMap>("create", "patch")]
    private sealed class Reconciler(Logic logic, IKubeApi kube, IKubeCache cache, ConcurrentQueue<string> calls, Requeue? requeue = null)
        : IKubeReconciler<Widget>
    {
        public async Task<ReconcileResult> ReconcileAsync(Widget widget, CancellationToken cancellation)
        {
            await logic(widget, kube, cache);
            calls.Enqueue(widget.Name());
            return new ReconcileResult(requeue?.After);
        }
    }

    private sealed class Warnings : ILogger<IKubeApi>
    {
        public ConcurrentQueue<string> Lines { get; } = [];

        public IDisposable? BeginScope<TState>(TState state)
            where TState : notnull => null;

        public bool IsEnabled(LogLevel logLevel) => logLevel == LogLevel.Warning;

        public void Log<TState>(
            LogLevel logLevel, EventId eventId, TState state, Exception? exception, Func<TState, Exception?, string> formatter) =>
            Lines.Enqueue(formatter(state, exception));
    }
}
