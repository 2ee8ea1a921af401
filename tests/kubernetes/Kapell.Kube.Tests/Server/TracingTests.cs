using System.Diagnostics;
using System.Text;
using Kapell.ApiServer.Http;
using Kapell.ApiServer.Registry;
using Kapell.ApiServer.Tracing;
using Kapell.Etcd.Client;
using Microsoft.AspNetCore.Http;
using OpenTelemetry;
using OpenTelemetry.Trace;
using Xunit;

namespace Kapell.Kube.Tests.Server;

/// <summary>Tests the API server's trace spans, which are exported to a list instead of a collector.</summary>
public sealed class TracingTests
{
    private const string Trace = "0af7651916cd43dd8448eb211c80319c";
    private const string Head = "apiVersion: apiserver.config.k8s.io/v1\nkind: TracingConfiguration\n";
    private static readonly DateTimeOffset Arrived = new(2026, 1, 2, 3, 4, 5, TimeSpan.Zero);

    [Fact]
    public async Task A_privileged_client_continues_its_trace_down_to_the_store()
    {
        Activity[] spans = await SpansAsync(0, "system:masters");
        Assert.Equal(["etcdserverpb.KV/Range", "GET /apis/apps/v1/namespaces/{:namespace}/deployments/{:name}/scale"],
            spans.Select(static s => s.DisplayName));
        Assert.All(spans, static s => Assert.Equal(Trace, s.TraceId.ToString()));
        Assert.Equal((spans[1].SpanId, TimeSpan.FromSeconds(2), 200),
            (spans[0].ParentSpanId, spans[1].Duration, spans[1].GetTagItem("http.response.status_code")));
    }

    [Fact]
    public async Task Another_client_cannot_have_its_requests_sampled() => Assert.Empty(await SpansAsync(0, "staff"));

    [Fact]
    public async Task A_sampled_request_of_another_client_begins_a_trace_that_links_to_the_clients()
    {
        Activity request = (await SpansAsync(TracingSettings.Million, "staff"))[^1];
        Assert.NotEqual(Trace, request.TraceId.ToString());
        Assert.Equal(Trace, request.Links.Single().Context.TraceId.ToString());
    }

    [Theory]
    [InlineData("", "http://localhost:4317/ 0")]
    [InlineData("endpoint: dns:///a.example:1\nsamplingRatePerMillion: 100", "http://a.example:1/ 100")]
    [InlineData("endpoint: http://a.example:1", "f: line 3: endpoint: \"http://a.example:1\" is not HOST:PORT of a collector")]
    [InlineData("samplingRatePerMillion: 1000001", "f: line 3: samplingRatePerMillion: must be a number from 0 to 1000000")]
    [InlineData("rate: 1", "f: line 3: rate: unknown field; there are apiVersion, kind, endpoint, samplingRatePerMillion")]
    public void The_file_names_collector_and_rate(string fields, string expected)
    {
        TracingSettings? settings = null;
        Exception? refusal = Record.Exception(() => settings = TracingSettings.Parse("f", Encoding.UTF8.GetBytes(Head + fields)));
        Assert.Equal(expected, refusal?.Message ?? $"{settings!.Collector} {settings.SamplingPerMillion}");
    }

    private static async Task<Activity[]> SpansAsync(long rate, string group)
    {
        using Collected collected = new();
        using RequestTraces traces = new(rate, "a", builder => builder.AddProcessor(collected));
        await using TracedStore store = new(new MemoryEtcd(), traces);
        DefaultHttpContext context = new() { Request = { Method = "GET", Headers = { TraceParent = $"00-{Trace}-b7ad6b7169203331-01" } } };
        traces.Begin(context, RequestInfo.Parse("GET", "/apis/apps/v1/namespaces/a/deployments/b/scale", context.Request.Query),
            new UserInfo { Name = "u", Groups = [group] }, Arrived);
        await store.RangeAsync(new EtcdRange("k"u8.ToArray()), TestContext.Current.CancellationToken);
        RequestTraces.End(context, Arrived.AddSeconds(2));
        return [.. collected.Spans];
    }

    private sealed class Collected : BaseProcessor<Activity>
    {
        public List<Activity> Spans { get; } = [];

        public override void OnEnd(Activity data) => Spans.Add(data);
    }
}
