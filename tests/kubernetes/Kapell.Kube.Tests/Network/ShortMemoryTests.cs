using System.IO.Pipelines;
using System.Net;
using System.Net.Sockets;
using System.Net.WebSockets;
using System.Security.Cryptography;
using System.Text;
using Kapell.TestKit;
using Kapell.Transport.Traffic;
using Xunit;
using static Kapell.Kube.Tests.Network.IngressSite;

namespace Kapell.Kube.Tests.Network;

/// <summary>Honest visitors of an ingress with a budget of 16 MiB are slowed down, and never cut.</summary>
public sealed class ShortMemoryTests : IAsyncLifetime
{
    private readonly IngressSite _site = new();
    private readonly List<IDisposable> _opened = [];

    private static CancellationToken Cancel => TestContext.Current.CancellationToken;

    public async ValueTask InitializeAsync() => await _site.ServeAsync(Ingress("kapell", ""));

    public async ValueTask DisposeAsync()
    {
        _opened.ForEach(static opened => opened.Dispose());
        await Wait.UntilAsync(() => (_site.Budget.UsedBytes, _site.Budget.BufferedBytes) == (0, 0), () => "a charge is left");
        await _site.DisposeAsync();
    }

    [Fact]
    public async Task Pages_of_many_photos_arrive_whole_at_one_address()
    {
        HttpClient[] browsers = [.. Enumerable.Range(0, 4).Select(_ => NewClient(HttpVersion.Version20))];
        byte[][] photos = await Task.WhenAll(
            browsers.SelectMany(static browser => Enumerable.Range(0, 80).Select(_ => browser.GetByteArrayAsync("/bytes?200000", Cancel))));
        Assert.All(photos, static photo => Assert.Equal(200_000, photo.Length));
        Assert.Equal(0, _site.Budget.Refusals);
    }

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    public async Task Paused_downloads_go_on_and_do_not_stop_another(int version)
    {
        const int Film = 8 << 20;
        HttpClient player = NewClient(new Version(version, 2 - version));
        Stream[] paused = await Task.WhenAll(Enumerable.Range(0, 60).Select(_ => player.GetStreamAsync($"/bytes?{Film}", Cancel)));
        Assert.Equal(Film, (await player.GetByteArrayAsync($"/bytes?{Film}", Cancel)).Length);
        foreach (Stream film in paused)
        {
            await film.CopyToAsync(Stream.Null, Cancel); // throws if the body is cut
        }
    }

    [Fact]
    public async Task An_upload_passes_others_whose_backend_does_not_read()
    {
        byte[] file = new byte[16 << 20];
        using CancellationTokenSource leaving = new();
        Task<HttpResponseMessage>[] stalled = [.. Enumerable.Range(0, 20).Select(i =>
            NewClient(i % 2 == 0 ? HttpVersion.Version11 : HttpVersion.Version20)
                .PostAsync("/stall", new ByteArrayContent(file), leaving.Token))];
        await Wait.UntilAsync(() => _site.Budget.BufferedBytes > _site.Budget.BufferBytesMax / 4);
        foreach (Version version in (Version[])[HttpVersion.Version11, HttpVersion.Version20])
        {
            using HttpResponseMessage response = await NewClient(version).PostAsync("/count", new ByteArrayContent(file), Cancel);
            Assert.Equal($"{file.Length}", await response.Content.ReadAsStringAsync(Cancel));
        }

        Assert.Empty((await Task.WhenAll(stalled.Where(static upload => upload.IsCompleted))).Select(static answer => answer.StatusCode));
        await leaving.CancelAsync();
    }

    [Fact]
    public async Task A_long_HTTP2_stream_is_not_charged_for_delivered_bytes()
    {
        Pipe body = new(new PipeOptions(pauseWriterThreshold: 1, resumeWriterThreshold: 1));
        using HttpContent content = new FlushedContent(body.Reader);
        Task<HttpResponseMessage> answer = NewClient(HttpVersion.Version20).PostAsync("/count", content, Cancel);
        await body.Writer.WriteAsync(new byte[3 << 20], Cancel);
        await Wait.UntilAsync(() => _site.Budget.UsedBytes + _site.Budget.BufferedBytes < 512 << 10,
            () => $"{_site.Budget.UsedBytes} bytes");
        await body.Writer.CompleteAsync();
        Assert.Equal($"{3 << 20}", await (await answer).Content.ReadAsStringAsync(Cancel));
    }

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    public async Task A_WebSocket_goes_on_while_all_buffers_are_taken(int version)
    {
        using ClientWebSocket socket = new();
        (socket.Options.HttpVersion, socket.Options.HttpVersionPolicy) = (new(version, 2 - version), HttpVersionPolicy.RequestVersionExact);
        await socket.ConnectAsync(new Uri("ws://shop.example/echo"), NewClient(HttpVersion.Version11), Cancel);
        await using WebSocketStream stream = WebSocketStream.Create(socket, WebSocketMessageType.Binary);
        byte[] message = RandomNumberGenerator.GetBytes(30_000), echo = new byte[message.Length];
        TakeAllBuffers();

        await stream.WriteAsync(message, Cancel);
        await stream.ReadExactlyAsync(echo, Cancel).AsTask().WaitAsync(Wait.Deadline, Cancel);

        Assert.Equal(message, echo);
    }

    [Fact]
    public async Task A_duplex_stream_goes_on_while_all_buffers_are_taken()
    {
        await _site.ServeAsync(Ingress("kapell", "", service: "h2c"));
        byte[] sent = RandomNumberGenerator.GetBytes(4 << 20);
        using HttpContent content = new FlushedContent(PipeReader.Create(new MemoryStream(sent)));
        content.Headers.ContentType = new("application/grpc");
        TakeAllBuffers();

        using HttpResponseMessage response =
            await NewClient(HttpVersion.Version20).PostAsync("/copy", content, Cancel).WaitAsync(Wait.Deadline, Cancel);

        Assert.Equal(sent, await response.Content.ReadAsByteArrayAsync(Cancel));
    }

    [Theory]
    [InlineData("text/plain")]
    [InlineData("application/grpc")]
    public async Task A_paused_download_is_charged_for_the_window_of_its_HTTP2_backend(string type)
    {
        const int Films = 20;
        await _site.ServeAsync(Ingress("kapell", "", service: "h2c"));
        HttpClient player = NewClient(HttpVersion.Version20);
        for (int i = 0; i < Films; i++)
        {
            HttpRequestMessage request = new(HttpMethod.Post, "/bytes?50000000")
            {
                Version = HttpVersion.Version20,
                VersionPolicy = HttpVersionPolicy.RequestVersionExact,
                Content = new StringContent("a", Encoding.ASCII, type),
            };
            _opened.Add(await player.SendAsync(request, HttpCompletionOption.ResponseHeadersRead, Cancel));
        }

        await Wait.UntilAsync(() => _site.Budget.UsedBytes > Films * Transfer.WindowBytes, () => $"{_site.Budget.UsedBytes} bytes");
    }

    [Fact]
    public async Task A_large_head_without_room_costs_only_its_own_request()
    {
        const int Film = 8 << 20;
        HttpClient browser = NewClient(HttpVersion.Version20);
        await using Stream film = await browser.GetStreamAsync($"/bytes?{Film}", Cancel);

        // The connection's share has room for a further stream, but not for its head.
        long taken = _site.Budget.BytesMax - _site.Budget.UsedBytes - (90 << 10);
        using (TrafficBudget.Lease? others = _site.Budget.TryBegin(IPAddress.Any, "other", "other", taken, urgency: 1e9))
        {
            Assert.NotNull(others);
            browser.DefaultRequestHeaders.Add("X-Large", new string('a', 15_000));

            using HttpResponseMessage refused = await browser.GetAsync("/", Cancel).WaitAsync(Wait.Deadline, Cancel);

            Assert.Equal(HttpStatusCode.ServiceUnavailable, refused.StatusCode);
        }

        await film.CopyToAsync(Stream.Null, Cancel); // throws if the body is cut
    }

    [Fact]
    public async Task A_request_of_HTTP2_waits_for_room()
    {
        HttpClient browser = NewClient(HttpVersion.Version20);
        await browser.GetByteArrayAsync("/", Cancel);
        Task<byte[]> photo;
        using (TrafficBudget.Lease others = _site.Budget.TryBegin(IPAddress.Any, "shop", "others", _site.Budget.BytesMax / 10 * 9, 1e9)!)
        {
            photo = browser.GetByteArrayAsync("/bytes?1000", Cancel);
            await Assert.ThrowsAsync<TimeoutException>(() => photo.WaitAsync(TimeSpan.FromMilliseconds(200), Cancel));
        }

        Assert.Equal(1000, (await photo).Length);
    }

    [Fact]
    public async Task A_waiting_request_does_not_take_the_neighbours_last_room()
    {
        TrafficBudget budget = _site.Budget;
        using TrafficBudget.Lease? full = budget.TryBegin(IPAddress.Any, "shop", "full", budget.BytesMax / 20 * 19, urgency: 1e9);
        Assert.Null(await budget.WaitForRoomAsync(static () => null, TimeSpan.FromDays(1), TimeProvider.System, Cancel)
            .WaitAsync(Wait.Deadline, Cancel));
    }

    [Fact]
    public async Task An_eviction_spares_a_connection_whose_answer_the_kernel_still_sends()
    {
        const int File = 200_000;
        using TcpClient slow = new() { ReceiveBufferSize = 4096 };
        await slow.ConnectAsync(IPAddress.Loopback, _site.Port, Cancel);
        await slow.Client.SendAsync(Encoding.ASCII.GetBytes($"GET /bytes?{File} HTTP/1.1\r\nHost: shop.example\r\n\r\n"), Cancel);
        await slow.GetStream().ReadExactlyAsync(new byte[1], Cancel);
        while (_site.Budget.Evictions < 20)
        {
            await NewClient(HttpVersion.Version11).GetAsync("/", Cancel);
        }

        await slow.GetStream().ReadExactlyAsync(new byte[File], Cancel); // throws after a reset
    }

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    public async Task An_empty_answer_that_ends_an_upload_keeps_its_status(int version)
    {
        await _site.ServeAsync(Ingress("kapell", "", service: "h2c"));
        HttpClient client = NewClient(new Version(version, 2 - version));
        using HttpResponseMessage response = await client.PostAsync("/refuse", new ByteArrayContent(new byte[2 << 20]), Cancel);
        Assert.Equal(HttpStatusCode.RequestEntityTooLarge, response.StatusCode);
    }

    private void TakeAllBuffers()
    {
        TrafficBudget.Lease other = _site.Budget.TryBegin(IPAddress.Any, "other", "other", 0)!;
        _opened.Add(other);
        while (other.TryBuffer(1024, urgency: 1e9))
        {
            // Each call takes more.
        }
    }

    private HttpClient NewClient(Version version)
    {
        HttpClient client = new(new SocketsHttpHandler { UseProxy = false, ConnectCallback = ConnectAsync })
        {
            BaseAddress = new Uri("http://shop.example"),
            DefaultRequestVersion = version,
            DefaultVersionPolicy = HttpVersionPolicy.RequestVersionExact,
        };
        _opened.Add(client);
        return client;
    }

    private async ValueTask<Stream> ConnectAsync(SocketsHttpConnectionContext context, CancellationToken cancellation)
    {
        // An orderly end would wait behind the bytes that the ingress does not read.
        Socket socket = new(SocketType.Stream, ProtocolType.Tcp) { NoDelay = true, LingerState = new LingerOption(true, 0) };
        await socket.ConnectAsync(IPAddress.Loopback, _site.Port, cancellation);
        return new NetworkStream(socket, ownsSocket: true);
    }

    private sealed class FlushedContent(PipeReader body) : HttpContent
    {
        protected override Task SerializeToStreamAsync(Stream stream, TransportContext? context) =>
            body.CopyToAsync(PipeWriter.Create(stream));

        protected override bool TryComputeLength(out long length)
        {
            length = 0;
            return false;
        }
    }
}
