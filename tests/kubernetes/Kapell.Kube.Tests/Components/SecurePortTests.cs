using System.Diagnostics.Metrics;
using System.Net;
using System.Net.Sockets;
using System.Text;
using System.Text.Json;
using Kapell.Base;
using Kapell.Client;
using Kapell.Component.Metrics;
using Kapell.Component.Ports;
using Kapell.Kube.Tests.Client;
using Kapell.Machinery;
using Kapell.TestKit;
using Microsoft.Extensions.Logging.Abstractions;
using Xunit;

namespace Kapell.Kube.Tests.Components;

/// <summary>Tests the port on which a component serves health checks and metrics.</summary>
public sealed class SecurePortTests : IDisposable
{
    private static readonly CancellationToken None = TestContext.Current.CancellationToken;
    private readonly KubeClient _api = new(new RestConfig { Server = new Uri("http://127.0.0.1:1") }, new FakeServer(Answer),
        TimeProvider.System);
#pragma warning disable CA5359 // The port's certificate is self-signed.
    private readonly HttpClient _http = new(
        new SocketsHttpHandler { SslOptions = { RemoteCertificateValidationCallback = static (_, _, _, _) => true } });
#pragma warning restore CA5359
    private string? _trouble;

    public void Dispose()
    {
        _api.Dispose();
        _http.Dispose();
    }

    [Fact]
    public async Task Health_is_public_and_metrics_need_authorization()
    {
        int port = Ports.Next();
        await using SecurePort? served = await StartAsync(port, isDemanded: true);
        Assert.Equal("200 ok", await AskAsync(port, "/healthz", ""));
        _trouble = "the lease is lost";
        Assert.Equal("500 the lease is lost", await AskAsync(port, "/livez", ""));
        Assert.Equal("403 forbidden: User \"system:anonymous\" cannot get path \"/metrics\"", await AskAsync(port, "/metrics", ""));
        Assert.Equal("401 Unauthorized", await AskAsync(port, "/metrics", "bad"));
        Assert.Contains("process_resident_memory_bytes ", await AskAsync(port, "/metrics", "good"), StringComparison.Ordinal);
        Assert.Equal("404 404 page not found", await AskAsync(port, "/else", "good"));
    }

    [Fact]
    public async Task A_port_in_use_is_an_error_only_if_it_was_set_explicitly()
    {
        using TcpListener taken = new(IPAddress.Loopback, 0);
        taken.Start();
        int port = ((IPEndPoint)taken.LocalEndpoint).Port;
        Assert.Null(await StartAsync(port, isDemanded: false));
        FlagException e = await Assert.ThrowsAsync<FlagException>(() => StartAsync(port, isDemanded: true));
        Assert.StartsWith($"--secure-port={port}: ", e.Message, StringComparison.Ordinal);
    }

    [Fact]
    public void Meters_are_written_as_prometheus_reads_them()
    {
        using Meter meter = new("Kapell.Test." + Guid.NewGuid());
        using MeterText text = new();
        Counter<long> counter = meter.CreateCounter<long>("test.things", null, "Things.");
        counter.Add(2, new KeyValuePair<string, object?>("name", "a\"b"));
        counter.Add(1, new KeyValuePair<string, object?>("name", "a\"b"));
        meter.CreateHistogram("test_seconds", null, "How long.", null, new InstrumentAdvice<double> { HistogramBucketBoundaries = [1, 2] })
            .Record(1.5);
        meter.CreateObservableGauge("test_depth", static () => 7L, null, "How deep.");
        string written = text.Write();
        Assert.Contains("# HELP test_things_total Things.\n# TYPE test_things_total counter\ntest_things_total{name=\"a\\\"b\"} 3\n",
            written, StringComparison.Ordinal);
        Assert.Contains("# TYPE test_seconds histogram\ntest_seconds_bucket{le=\"1\"} 0\ntest_seconds_bucket{le=\"2\"} "
            + "1\ntest_seconds_bucket{le=\"+Inf\"} 1\ntest_seconds_sum 1.5\ntest_seconds_count 1\n",
            written, StringComparison.Ordinal);
        Assert.Contains("# TYPE test_depth gauge\ntest_depth 7\n", written, StringComparison.Ordinal);
    }

    /// <summary>Fakes an API server that accepts the token <c>good</c>, whose user may read metrics.</summary>
    private static HttpResponseMessage Answer(HttpRequestMessage request, string body)
    {
        JsonElement spec = JsonElement.Parse(body).Get("spec");
        string status = request.RequestUri!.AbsolutePath.EndsWith("/tokenreviews", StringComparison.Ordinal)
            ? spec.Text("token") == "good" ? """{"authenticated":true,"user":{"username":"prometheus"}}""" : "{}"
            : spec.Text("user") == "prometheus" && spec.Get("nonResourceAttributes").Text("path").Length > 0 ? """{"allowed":true}"""
            : """{"allowed":false}""";
        return new HttpResponseMessage(
            HttpStatusCode.Created) { Content = new StringContent($$"""{"metadata":{},"status":{{status}} }""", Encoding.UTF8,
                "application/json") };
    }

    private Task<SecurePort?> StartAsync(int port, bool isDemanded) => SecurePort.StartAsync(
        new SecurePortOptions(new IPEndPoint(IPAddress.Loopback, port), "", "", "", ["/healthz", "/livez", "/readyz"], isDemanded), _api,
        () => _trouble, TimeProvider.System, NullLogger.Instance, None);

    private async Task<string> AskAsync(int port, string path, string token)
    {
        using HttpRequestMessage request = new(HttpMethod.Get, $"https://127.0.0.1:{port}{path}");
        if (token.Length > 0)
        {
            request.Headers.Authorization = new("Bearer", token);
        }

        using HttpResponseMessage response = await _http.SendAsync(request, None);
        return $"{(int)response.StatusCode} {(await response.Content.ReadAsStringAsync(None)).TrimEnd('\n')}";
    }
}
