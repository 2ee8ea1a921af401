using System.Net;
using System.Threading.Channels;
using Kapell.Client;
using Kapell.Kubelet.Runtime;
using Kapell.Machinery;
using Kapell.TestKit;
using Microsoft.Extensions.Time.Testing;
using Xunit;

namespace Kapell.Kube.Tests.Kubelet;

/// <summary>The objects of pods while the API server accepts requests, but does not answer.</summary>
public sealed class ObjectCacheTests : IDisposable
{
    private readonly FakeTimeProvider _time = new();
    private readonly HeldAnswers _server = new();
    private readonly KubeClient _client;
    private readonly ObjectCache _cache;

    public ObjectCacheTests()
    {
        RestConfig config = new() { Server = new Uri("http://fake"), Timeout = TimeSpan.FromDays(1) };
        _client = new KubeClient(config, _server, _time);
        _cache = new ObjectCache(_client, _time);
    }

    [Fact]
    public async Task Only_the_first_caller_waits_for_a_silent_server_and_its_late_answer_counts()
    {
        _server.Answer("1");
        Assert.Equal("1", await VersionAsync());
        _time.Advance(TimeSpan.FromSeconds(30));
        Task<string?> first = VersionAsync();
        _time.Advance(TimeSpan.FromSeconds(10));
        Assert.Equal("1", await first.WaitAsync(Wait.Deadline, TestContext.Current.CancellationToken));
        Assert.Equal("1", await VersionAsync().WaitAsync(Wait.Deadline, TestContext.Current.CancellationToken));

        _server.Answer("2");
        _server.Answer("2");
        await Wait.ForAsync(VersionAsync, static version => version == "2");
    }

    [Fact]
    public async Task A_new_pod_does_not_get_the_answer_that_was_fetched_for_a_running_one()
    {
        _server.Answer("1");
        _cache.Prefetch(Resources.ConfigMaps, new("default", "a"));
        await Wait.UntilAsync(() => _server.IsDrained);
        _server.Answer("2");
        Assert.Equal("2", await VersionAsync());
    }

    [Fact]
    public async Task An_object_that_no_pod_has_used_for_long_outlasts_an_outage()
    {
        _server.Answer("1");
        Assert.Equal("1", await VersionAsync());
        _time.Advance(TimeSpan.FromMinutes(6));
        Task<string?> later = VersionAsync();
        _time.Advance(TimeSpan.FromMinutes(1));
        Assert.Equal("1", await later.WaitAsync(Wait.Deadline, TestContext.Current.CancellationToken));
    }

    [Fact]
    public async Task An_object_that_no_pod_uses_is_forgotten()
    {
        _server.Answer("1");
        Assert.Equal("1", await VersionAsync());
        _time.Advance(TimeSpan.FromMinutes(6));
        _server.Answer("1");
        await _cache.GetAsync(Resources.ConfigMaps, new("default", "other"), TestContext.Current.CancellationToken);
        Task<string?> later = VersionAsync();
        _time.Advance(TimeSpan.FromMinutes(1));
        _server.Answer("2");
        Assert.Equal("2", await later);
    }

    public void Dispose()
    {
        _client.Dispose();
        _server.Dispose();
    }

    private async Task<string?> VersionAsync() =>
        (await _cache.GetAsync(Resources.ConfigMaps, new("default", "a"), TestContext.Current.CancellationToken))?.ResourceVersion;

    private sealed class HeldAnswers : HttpMessageHandler
    {
        private readonly Channel<string> _versions = Channel.CreateUnbounded<string>();

        public bool IsDrained => _versions.Reader.Count == 0;

        public void Answer(string version) => _versions.Writer.TryWrite(version);

        protected override async Task<HttpResponseMessage> SendAsync(HttpRequestMessage request, CancellationToken cancellationToken)
        {
            string version = await _versions.Reader.ReadAsync(cancellationToken);
            string json = $$$"""{"kind":"ConfigMap","metadata":{"name":"a","resourceVersion":"{{{version}}}"}}""";
            return new HttpResponseMessage(HttpStatusCode.OK) { Content = new StringContent(json, null, "application/json") };
        }
    }
}
