using System.Net;
using System.Net.Sockets;
using System.Security.Cryptography;
using System.Text;
using Kapell.Cluster.DataFolder;
using Kapell.Node.Images;
using Kapell.TestKit;
using Microsoft.Extensions.Logging.Abstractions;
using Microsoft.Extensions.Time.Testing;
using Xunit;

namespace Kapell.Cluster.Tests.Development;

/// <summary>The statuses and error codes are those of the OCI distribution specification.</summary>
public sealed class RegistryTests : IAsyncLifetime
{
    private const string Uploads = "/v2/app/blobs/uploads/";
    private readonly TestFolder _folder = new();
    private readonly FakeTimeProvider _time = new();
    private readonly int _port = Ports.Next();
    private readonly HttpClient _http = new(new SocketsHttpHandler { UseProxy = false });
    private readonly List<string> _tagged = [];
    private readonly PushedImages _images;
    private readonly RegistryServer _server;

    public RegistryTests()
    {
        _images = new PushedImages(new ClusterLayout(_folder.Path), _time);
        _server = new RegistryServer(_images, name => Task.Run(() => _tagged.Add(name)), _time);
    }

    private static CancellationToken Token => TestContext.Current.CancellationToken;

    private string[] Stored => [.. Directory.GetFiles(_folder.Path, "*", SearchOption.AllDirectories)
        .Where(static file => Path.GetFileName(file) != "host")];

    public async ValueTask InitializeAsync() => await _server.StartAsync(_port, Token);

    public async ValueTask DisposeAsync()
    {
        _http.Dispose();
        await _server.DisposeAsync();
        _folder.Dispose();
    }

    [Fact]
    public async Task Chunks_must_come_in_order_and_a_known_blob_need_not_travel()
    {
        string session = (await SendAsync("POST", Uploads, 202)).Location;
        await SendAsync("PATCH", session, 202, "abc", ("Content-Range", "0-2"));
        await SendAsync("PATCH", session, 416, "x", ("Content-Range", "7-7"));
        await SendAsync("GET", session, 204);
        string blob = (await SendAsync("PUT", $"{session}?digest={Digest("abcd")}", 201, "d")).Location;

        Assert.Equal("abcd", (await SendAsync("GET", blob, 200)).Body);
        await SendAsync("GET", session, 404);
        await SendAsync("POST", $"/v2/other/blobs/uploads/?mount={Digest("abcd")}&from=app", 201);
        await SendAsync("POST", $"/v2/other/blobs/uploads/?mount={Digest("new")}&from=app", 202);
    }

    [Fact]
    public async Task Refused_abandoned_and_broken_uploads_leave_nothing()
    {
        Assert.Contains("DIGEST_INVALID", (await SendAsync("POST", $"{Uploads}?digest={Digest("a")}", 400, "b")).Body);
        Assert.Contains("DIGEST_INVALID", (await SendAsync("PUT", $"/v2/app/manifests/{Digest("a")}", 400, Manifest("a"))).Body);
        Assert.Contains("MANIFEST_BLOB_UNKNOWN", (await SendAsync("PUT", "/v2/app/manifests/1", 400, Manifest("a"))).Body);
        Assert.Contains("MANIFEST_INVALID", (await SendAsync("PUT", "/v2/app/manifests/1", 400, "[1]")).Body);
        Assert.Contains("NAME_INVALID", (await SendAsync("POST", "/v2/App/blobs/uploads/", 400)).Body);
        await SendAsync("POST", Uploads, 403, "", ("Origin", "https://example.org"));
        await SendAsync("POST", Uploads, 403, "", ("Host", "example.org"));
        Assert.Empty(Stored);

        await SendAsync("POST", Uploads, 202);
        _time.Advance(BlobUploads.IdleMax);
        Assert.Empty(Stored);

        using (TcpClient client = new("127.0.0.1", _port))
        {
            client.Client.Send(Encoding.ASCII.GetBytes($"POST {Uploads} HTTP/1.1\r\nHost: localhost\r\nContent-Length: 9\r\n\r\nhalf"));
            await Wait.UntilAsync(() => Stored.Length == 1);
        }

        await Wait.UntilAsync(() => Stored.Length == 0);
    }

    [Fact]
    public async Task Nodes_get_a_pushed_image_only_under_its_own_registry()
    {
        await PushAsync("pause", "3.10", "a");
        FallbackImages standIns = new(_folder.Path, null, Assert.Fail, static (_, _) => { });
        ImageStore archives = new(_folder.Path, Assert.Fail) { OwnFolder = _folder.PathOf("own") };
        await using MirrorServer mirror = new(archives, standIns, 0, NullLoggerFactory.Instance)
        {
            Pushed = _images,
        };
        await mirror.StartAsync(Token);
        string manifest = $"http://{IPAddress.Loopback}:{mirror.Port}/v2/pause/manifests/3.10";

        Assert.Equal([$"localhost:{_port}/pause:3.10"], _tagged);
        Assert.Equal(Manifest("a"), (await SendAsync("GET", $"{manifest}?ns=localhost:{_port}", 200)).Body);
        await SendAsync("GET", manifest + "?ns=registry.k8s.io", 424);
        await SendAsync("GET", manifest, 424);
        await SendAsync("GET", $"{manifest}?ns=localhost:{_port}", 403, "", ("Origin", "https://example.org"));
        await SendAsync("GET", $"{manifest}?ns=localhost:{_port}", 403, "", ("Host", "example.org"));

        // An import into the shared folder replaces the pushed tag, until the next push.
        ImageBuilder.WritePause(_folder.PathOf("a.tar"), _tagged[0]);
        new ImageStore(_folder.Path, Assert.Fail).RecordImport(_tagged[0], "a.tar", isForAllNodes: true);
        Assert.NotEqual(Manifest("a"), (await SendAsync("GET", $"{manifest}?ns=localhost:{_port}", 200)).Body);
        archives.RecordPush(_tagged[0]);
        Assert.Equal(Manifest("a"), (await SendAsync("GET", $"{manifest}?ns=localhost:{_port}", 200)).Body);
    }

    [Fact]
    public async Task Pruning_keeps_what_a_tag_or_a_container_needs()
    {
        string[] contents = ["old", "running", "new"];
        foreach (string content in contents)
        {
            await PushAsync("a/b", "1", content);
        }

        await PushAsync("a/b", "2", "new");
        Assert.Equal("""{"name":"a/b","tags":["2"]}""", (await SendAsync("GET", "/v2/a/b/tags/list?n=1&last=1", 200)).Body);
        Assert.True(_images.Remove($"localhost:{_port}/a/b:2"));
        await _images.PruneAsync([Digest(Manifest("running"))], Token);

        Assert.Equal(["running", "new"], contents.Where(c => _images.FindBlob(Digest(c)) is not null));
        await SendAsync("GET", $"/v2/a/b/manifests/{Digest(Manifest("old"))}", 404);
    }

    [Fact]
    public async Task A_chart_is_an_artifact_and_an_image_is_not()
    {
        await PushAsync("app", "1", "a");
        foreach ((string tag, string type) in new[] { ("2", LayoutWriter.ConfigType), ("3", "application/vnd.cncf.helm.config.v1+json") })
        {
            await SendAsync("PUT", $"/v2/app/manifests/{tag}", 201, Manifest("a").Replace("\"size", $"\"mediaType\": \"{type}\", \"size"));
        }

        Assert.Equal([false, false, true], _tagged.Select(_images.IsArtifact));
    }

    [Fact]
    public void The_archive_written_last_has_the_tag_and_removal_keeps_the_other_names()
    {
        const string App = "docker.io/library/app:1", Other = "docker.io/library/other:1";
        using (LayoutWriter both = new(_folder.PathOf("z.tar")))
        {
            both.Complete([both.Image(App, both.Blob([1], "x"), []), both.Image(Other, both.Blob([1], "x"), [])]);
        }

        File.SetLastWriteTimeUtc(_folder.PathOf("z.tar"), DateTime.UnixEpoch.AddDays(1));
        ImageBuilder.WritePause(_folder.PathOf("a.tar"), App);
        ImageStore store = new(_folder.Path, Assert.Fail);

        Assert.NotEqual(store.DigestOf(Other), store.DigestOf(App));
        Assert.True(store.Remove(App));
        Assert.Equal([Other], store.References);
    }

    [Fact]
    public void A_built_image_has_one_PATH() => Assert.Equal(["PATH=/app", "A=b"], ImageBuilder.WithSearchPath(["A=b", "PATH=/app"]));

    private static string Digest(string text) => "sha256:" + Convert.ToHexStringLower(SHA256.HashData(Encoding.UTF8.GetBytes(text)));

    private static string Manifest(string config) => $$"""
        {"schemaVersion": 2, "mediaType": "{{LayoutWriter.ManifestType}}", "config": {"digest": "{{Digest(config)}}", "size": {{config.Length}} } }
        """;

    private async Task PushAsync(string repository, string tag, string config)
    {
        await SendAsync("POST", $"/v2/{repository}/blobs/uploads/?digest={Digest(config)}", 201, config);
        await SendAsync("PUT", $"/v2/{repository}/manifests/{tag}", 201, Manifest(config));
    }

    private async Task<(string Location, string Body)> SendAsync(string method, string path, int status, string body = "",
        (string Name, string Value)? header = null)
    {
        using HttpRequestMessage request = new(new HttpMethod(method), new Uri(new Uri($"http://127.0.0.1:{_port}"), path));
        request.Content = new StringContent(body);
        if (header is (string name, string value) && !request.Headers.TryAddWithoutValidation(name, value))
        {
            request.Content.Headers.TryAddWithoutValidation(name, value);
        }

        using HttpResponseMessage response = await _http.SendAsync(request, Token);
        Assert.Equal(status, (int)response.StatusCode);
        return ($"{response.Headers.Location}", await response.Content.ReadAsStringAsync(Token));
    }
}
