using System.Diagnostics.Metrics;
using Kapell.Component.Metrics;
using Xunit;

namespace Kapell.Kube.Tests.Server;

public class RequestMetricsTests
{
    private const string Maps = "/api/v1/namespaces/default/configmaps";

    [Fact]
    public async Task Requests_have_the_verbs_and_scopes_that_upstreams_rules_select()
    {
        await using TestServer server = await TestServer.StartAsync();
        (await server.Post(Maps, """{"metadata":{"name":"a"}}""")).Is(201);
        (await server.Get(Maps)).Is(200);
        (await server.Get("/api/v1/made-up")).Is(404);
        (await server.Get(Maps + "/a/made-up")).Is(404);
        string metrics = (await server.Get("/metrics")).Text;
        const string Resource = "group=\"\",version=\"v1\",resource=\"configmaps\",subresource=\"\"";
        const string Component = "component=\"apiserver\"";
        Assert.All(
            [
                $"apiserver_request_total{{verb=\"POST\",{Resource},scope=\"resource\",{Component},dry_run=\"\",code=\"201\"}} 1",
                $"apiserver_request_sli_duration_seconds_bucket{{verb=\"LIST\",{Resource},scope=\"namespace\",{Component},le=\"5\"}} 1",
                "apiserver_current_inflight_requests{request_kind=\"mutating\"} 0",
                "apiserver_current_inflight_requests{request_kind=\"readOnly\"} 1",
                "apiserver_storage_objects{resource=\"namespaces\"} 4",
            ],
            line => Assert.Contains($"\n{line}\n", metrics, StringComparison.Ordinal));
        Assert.DoesNotContain("made-up", metrics, StringComparison.Ordinal);
    }

    [Fact]
    public async Task The_series_of_a_deleted_custom_resource_go_away()
    {
        const string Definitions = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", Widgets = "/apis/a.example/v1/widgets";
        await using TestServer server = await TestServer.StartAsync();
        (await server.Post(Definitions, """
            {"metadata":{"name":"widgets.a.example"},"spec":{"group":"a.example","scope":"Cluster",
             "names":{"plural":"widgets","kind":"Widget"},
             "versions":[{"name":"v1","served":true,"storage":true,"schema":{"openAPIV3Schema":{"type":"object"}}}]}}
            """)).Is(201);
        await server.Until(() => server.Get(Widgets), static a => Task.FromResult(a.Text.Contains("WidgetList", StringComparison.Ordinal)));
        (await server.Post(Widgets, """{"apiVersion":"a.example/v1","kind":"Widget","metadata":{"name":"w"}}""")).Is(201);
        Assert.Contains("version=\"v1\",resource=\"widgets\"", (await server.Get("/metrics")).Text, StringComparison.Ordinal);

        (await server.Send("DELETE", Definitions + "/widgets.a.example", "")).Is(200);
        TestAnswer metrics = await server.Until(
            () => server.Get("/metrics"), static a => Task.FromResult(!a.Text.Contains("widgets", StringComparison.Ordinal)));
        Assert.Contains("version=\"v1\",resource=\"customresourcedefinitions\"", metrics.Text, StringComparison.Ordinal);
    }

    [Fact]
    public void Series_have_a_limit_and_observed_ones_end()
    {
        using Meter meter = new("Kapell.Test", null, null, scope: this);
        using MeterText text = new(scope: this);
        Counter<long> counter = meter.CreateCounter<long>("many");
        for (int i = 0; i < 10_002; i++)
        {
            counter.Add(1, new KeyValuePair<string, object?>("n", i));
        }

        string name = "first";
        meter.CreateObservableGauge("seen", () => new Measurement<long>(1, new KeyValuePair<string, object?>("name", name)));
        Assert.Contains("\nmany_total{overflow=\"true\"} 2\n", text.Write(), StringComparison.Ordinal);
        name = "second";
        Assert.Contains("# TYPE seen gauge\nseen{name=\"second\"} 1\n", text.Write(), StringComparison.Ordinal);
    }
}
