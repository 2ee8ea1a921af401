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
