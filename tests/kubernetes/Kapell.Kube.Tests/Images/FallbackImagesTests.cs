using System.Net;
using System.Net.Sockets;
using Kapell.Node.Images;
using Microsoft.Extensions.Logging.Abstractions;
using Microsoft.Extensions.Time.Testing;
using Xunit;

namespace Kapell.Kube.Tests.Images;

/// <summary>
/// Tests that locally built images replace a registry's only while the registry is unreachable. The test owns all sockets.
/// </summary>
public sealed class FallbackImagesTests : IAsyncDisposable
{
    private const string Nginx = "/v2/library/nginx/manifests/latest?ns=docker.io";
    private readonly string _folder = Directory.CreateTempSubdirectory("kapell-images-").FullName;
    private readonly TcpListener _registry = new(IPAddress.Loopback, 0);
    private readonly FakeTimeProvider _time = new();
    private readonly List<string> _served = [];
    private readonly HttpClient _client = new();
    private FallbackImages? _standIns;
    private MirrorServer? _mirror;

    public FallbackImagesTests()
    {
        Directory.CreateDirectory(FallbackImages.FolderIn(_folder));
        ImageArchive.Write(Path.Combine(FallbackImages.FolderIn(_folder), "nginx.tar"), ImageBuilder.NginxReference, [],
            [LayerEntry.Text("a", "b")]);
        _registry.Start();
    }

    public async ValueTask DisposeAsync()
    {
        _registry.Dispose();
        _client.Dispose();
        await _mirror!.DisposeAsync();
        Directory.Delete(_folder, recursive: true);
    }

    [Fact]
    public async Task A_refused_connection_to_the_registry_is_reported_and_the_local_image_is_served()
    {
        int port = ((IPEndPoint)_registry.LocalEndpoint).Port;
        _registry.Stop();
        await StartAsync(To(port));
        Assert.Equal(HttpStatusCode.OK, await AskAsync(Nginx));
        Assert.StartsWith(ImageBuilder.NginxReference, Assert.Single(_served), StringComparison.Ordinal);
        KeyValuePair<string, string> said = Assert.Single(
            await FallbackImages.ReadAsync(_mirror!.Port, TestContext.Current.CancellationToken));
        Assert.Equal(ImageBuilder.NginxReference, said.Key);
        Assert.Contains("refused", said.Value, StringComparison.OrdinalIgnoreCase);
    }

    [Fact]
    public async Task A_silent_registry_is_waited_for_three_seconds()
    {
        await StartAsync(To(((IPEndPoint)_registry.LocalEndpoint).Port));
        Task<HttpStatusCode> asked = AskAsync(Nginx);
        using TcpClient connected = await _registry.AcceptTcpClientAsync(TestContext.Current.CancellationToken); // and never answer
        Assert.False(asked.IsCompleted);
        _time.Advance(RegistryProbe.Limit);
        Assert.Equal(HttpStatusCode.OK, await asked);
        Assert.EndsWith("no answer in 3 s", Assert.Single(_served), StringComparison.Ordinal);
    }

    [Theory]
    [InlineData(HttpStatusCode.OK, HttpStatusCode.NotFound)]
    [InlineData(HttpStatusCode.Unauthorized, HttpStatusCode.NotFound)] // docker.io's answer to every anonymous request
    [InlineData(HttpStatusCode.Forbidden, HttpStatusCode.OK)] // a corporate proxy blocks the registry
    [InlineData(HttpStatusCode.BadGateway, HttpStatusCode.OK)]
    public async Task A_registry_that_answers_is_left_to_containerd(HttpStatusCode registry, HttpStatusCode mirror)
    {
        await StartAsync(new Answering(registry));
        Assert.Equal(mirror, await AskAsync(Nginx));
        Assert.Equal(mirror == HttpStatusCode.OK ? 1 : 0, _served.Count);
    }

    [Theory]
    [InlineData("/v2/library/nginx/manifests/1.27?ns=docker.io")]
    [InlineData("/v2/library/nginx/manifests/latest?ns=quay.io")]
    [InlineData("/v2/someone/nginx/manifests/latest?ns=docker.io")]
    [InlineData("/v2/library/nginx/manifests/sha256:aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa?ns=docker.io")]
    public async Task Another_tag_digest_or_repository_gets_no_stand_in(string path)
    {
        await StartAsync(new Answering(HttpStatusCode.BadGateway));
        Assert.Equal(HttpStatusCode.NotFound, await AskAsync(path));
    }

    [Fact]
    public async Task A_pod_that_comes_early_waits_for_the_build()
    {
        await StartAsync(new Answering(HttpStatusCode.BadGateway));
        TaskCompletionSource building = new();
        _standIns!.Building = building.Task;
        Task<HttpStatusCode> asked = AskAsync(Nginx);
        Assert.Equal(HttpStatusCode.NotFound, await AskAsync("/v2/library/nginx/manifests/1?ns=docker.io")); // other images do not wait
        Assert.False(asked.IsCompleted);
        building.SetResult();
        Assert.Equal(HttpStatusCode.OK, await asked);
    }

    [Fact]
    public async Task Offline_mode_serves_local_images_without_contacting_the_registry()
    {
        await StartAsync(null);
        Assert.Equal(HttpStatusCode.OK, await AskAsync(Nginx));
        Assert.Empty(_served);
    }

    [Fact]
    public async Task Offline_mode_gives_the_reason_for_a_missing_image_in_the_status_line()
    {
        await StartAsync(null);
        using HttpResponseMessage answer = await _client.GetAsync(
            new Uri($"http://127.0.0.1:{_mirror!.Port}/v2/none/such/manifests/1?ns=docker.io"), TestContext.Current.CancellationToken);
        Assert.Equal(HttpStatusCode.FailedDependency, answer.StatusCode);
        Assert.Matches("--offline .* kapell images import", answer.ReasonPhrase);
        _standIns!.Building = new TaskCompletionSource().Task;
        Assert.Contains("still building", _standIns.WhyAbsent(ImageBuilder.NginxReference), StringComparison.Ordinal);
    }

    private async Task StartAsync(HttpMessageHandler? registry)
    {
        _standIns = new FallbackImages(_folder, registry is null ? null : new RegistryProbe(registry, _time), Assert.Fail,
            (image, why) => _served.Add($"{image} {why}"));
        _mirror = new MirrorServer(new ImageStore(_folder, Assert.Fail), _standIns, 0, NullLoggerFactory.Instance);
        await _mirror.StartAsync(TestContext.Current.CancellationToken);
    }

    private async Task<HttpStatusCode> AskAsync(string path)
    {
        using HttpResponseMessage answer = await _client.GetAsync(new Uri($"http://127.0.0.1:{_mirror!.Port}{path}"),
            TestContext.Current.CancellationToken);
        return answer.StatusCode;
    }

    /// <summary>Returns a handler that connects to this loopback port regardless of the requested address.</summary>
    private static SocketsHttpHandler To(int port) => new()
    {
        UseProxy = false,
        ConnectCallback = async (_, stopping) =>
        {
            Socket socket = new(SocketType.Stream, ProtocolType.Tcp);
            await socket.ConnectAsync(IPAddress.Loopback, port, stopping);
            return new NetworkStream(socket, ownsSocket: true);
        },
    };

    private sealed class Answering(HttpStatusCode status) : HttpMessageHandler
    {
        protected override Task<HttpResponseMessage> SendAsync(HttpRequestMessage request, CancellationToken cancellationToken) =>
            Task.FromResult(new HttpResponseMessage(status));
    }
}
