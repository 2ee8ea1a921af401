using System.Collections.Concurrent;
using System.Net;
using System.Net.Http.Headers;
using System.Net.Sockets;
using System.Net.WebSockets;
using Grpc.Core;
using Grpc.Net.Client;
using Kapell.SystemTests.Harness;

namespace Kapell.SystemTests.Sites;

/// <summary>The honest visitors of a site, all at once. A seed draws how many there are of each kind, and what they send.</summary>
internal sealed class Crowd(int seed, Lines lines, Shell machine, CancellationToken cancellation)
{
    private const int Photos = 80, PhoneLine = 2_500_000;
    private static readonly Marshaller<byte[]> AsIs = Marshallers.Create(static bytes => bytes, static bytes => bytes);
    private static readonly Method<byte[], byte[]> Echo = new(MethodType.DuplexStreaming, "site.Echo", "Stream", AsIs, AsIs);
    private readonly ConcurrentDictionary<string, int> _failures = [];
    private readonly Random _random = new(seed);

    /// <returns>Each kind of failure, with its count.</returns>
    public async Task<string[]> VisitAsync()
    {
        List<Task> visits = [];
        void Add(int least, int most, string kind, Func<Random, Task> visit)
        {
            for (int left = _random.Next(least, most + 1); left > 0; left--)
            {
                visits.Add(RunAsync(kind, new Random(_random.Next()), visit));
            }
        }

        Add(1, 1, "Chromium", BrowseAsync);
        Add(20, 30, "gallery", LoadPhotosAsync);
        Add(20, 40, "video", WatchAsync);
        Add(20, 40, "upload", UploadAsync);
        Add(20, 40, "gRPC", CallAsync);
        Add(100, 200, "WebSocket", ChatAsync);
        Add(20, 40, "form", PostFormsAsync);
        await Task.WhenAll(visits);
        return [.. _failures.Select(static failure => $"{failure.Value} times {failure.Key}").Order(StringComparer.Ordinal)];
    }

    private static Version AnyVersion(Random random) => random.Next(2) == 0 ? HttpVersion.Version11 : HttpVersion.Version20;

    private async Task RunAsync(string kind, Random random, Func<Random, Task> visit)
    {
        await Task.Delay(random.Next(2000), cancellation);
        if (await Record.ExceptionAsync(() => visit(random)) is { } failure)
        {
            _failures.AddOrUpdate($"{kind}: {failure.GetBaseException().Message}", 1, static (_, count) => count + 1);
        }
    }

    private HttpClient NewClient(Version version, int bytesPerSecond = 0) => new(lines.NewVisitor(bytesPerSecond))
    {
        BaseAddress = new Uri("https://site.test"),
        DefaultRequestVersion = version,
        DefaultVersionPolicy = HttpVersionPolicy.RequestVersionExact,
        Timeout = Timeout.InfiniteTimeSpan,
    };

    private async Task BrowseAsync(Random random)
    {
        using Socket listener = await lines.ListenAsync(cancellation);
        _ = lines.RelayAsync(listener, PhoneLine, cancellation); // ends with the listener
        await machine.SaysAsync($"<body>{Photos} whole", "nice chromium --headless --no-sandbox --disable-gpu "
            + "--disable-background-networking "
            + $"--no-proxy-server --host-resolver-rules='MAP site.test {listener.LocalEndPoint}, MAP * ~NOTFOUND' "
            + "--ignore-certificate-errors --user-data-dir=$(mktemp -d) --virtual-time-budget=600000 "
            + $"--dump-dom 'https://site.test/page?photos={Photos}&bytes={random.Next(50_000, 200_000)}'");
    }

    private async Task LoadPhotosAsync(Random random)
    {
        using HttpClient browser = NewClient(HttpVersion.Version20, PhoneLine);
        int[] sizes = [.. Enumerable.Range(0, Photos).Select(_ => random.Next(1000, 400_000))];
        await Task.WhenAll(sizes.Select(async bytes =>
        {
            await using Stream photo = await browser.GetStreamAsync($"/file?bytes={bytes}", cancellation);
            await Pattern.ExpectAsync(photo, 0, bytes, cancellation);
        }));
    }

    /// <summary>A player jumps, reads a little, pauses with the rest unread, and goes on.</summary>
    private async Task WatchAsync(Random random)
    {
        const int Film = 1 << 30;
        using HttpClient player = NewClient(HttpVersion.Version11);
        for (int jumps = 2; jumps > 0; jumps--)
        {
            (int from, int bytes) = (random.Next(Film / 2), random.Next(1, 500_000));
            player.DefaultRequestHeaders.Range = new RangeHeaderValue(from, null);
            await using Stream film = await player.GetStreamAsync($"/file?bytes={Film}", cancellation);
            await Pattern.ExpectAsync(film, from, bytes, cancellation);
            await Task.Delay(random.Next(3000), cancellation);
            await Pattern.ExpectAsync(film, from + bytes, bytes, cancellation);
        }
    }

    /// <summary>The backend is busy for a while before it reads the file.</summary>
    private async Task UploadAsync(Random random)
    {
        using HttpClient client = NewClient(AnyVersion(random));
        int bytes = random.Next(1, 8_000_000);
        using PatternContent file = new(bytes) { Headers = { ContentLength = random.Next(2) == 0 ? bytes : null } };
        using HttpResponseMessage response = await client.PostAsync($"/upload?bytes={bytes}&delay={random.Next(4000)}", file, cancellation);
        response.EnsureSuccessStatusCode();
    }

    private async Task PostFormsAsync(Random random)
    {
        using HttpClient client = NewClient(AnyVersion(random));
        for (int forms = 10; forms > 0; forms--)
        {
            using PatternContent form = new(100) { Headers = { ContentLength = 100 } };
            using HttpResponseMessage response = await client.PostAsync($"/upload?bytes=100&delay={random.Next(1000)}", form, cancellation);
            response.EnsureSuccessStatusCode();
        }
    }

    private async Task CallAsync(Random random)
    {
        using GrpcChannel channel = GrpcChannel.ForAddress("https://grpc.test",
            new GrpcChannelOptions { HttpHandler = lines.NewVisitor(), DisposeHttpClient = true });
        using AsyncDuplexStreamingCall<byte[], byte[]> call =
            channel.CreateCallInvoker().AsyncDuplexStreamingCall(Echo, null, new CallOptions(cancellationToken: cancellation));
        for (int messages = 40; messages > 0; messages--)
        {
            byte[] message = Pattern.At(random.Next(), random.Next(100_000)).ToArray();
            await call.RequestStream.WriteAsync(message, cancellation);
            Assert.True(await call.ResponseStream.MoveNext(cancellation), "the stream has ended");
            Assert.True(message.AsSpan().SequenceEqual(call.ResponseStream.Current), "the message has wrong bytes");
            await Task.Delay(random.Next(300), cancellation);
        }

        await call.RequestStream.CompleteAsync();
        Assert.False(await call.ResponseStream.MoveNext(cancellation));
    }

    private async Task ChatAsync(Random random)
    {
        using HttpMessageInvoker client = new(lines.NewVisitor());
        using ClientWebSocket socket = new();
        await socket.ConnectAsync(new Uri("wss://site.test/socket"), client, cancellation);
        await using WebSocketStream stream = WebSocketStream.Create(socket, WebSocketMessageType.Binary);
        for (int messages = 3; messages > 0; messages--)
        {
            await Task.Delay(random.Next(4000), cancellation);
            int bytes = random.Next(10) == 0 ? random.Next(1, 300_000) : random.Next(1, 200);
            await Task.WhenAll(Pattern.WriteAsync(stream, 0, bytes, cancellation), Pattern.ExpectAsync(stream, 0, bytes, cancellation));
        }

        await socket.CloseAsync(WebSocketCloseStatus.NormalClosure, "", cancellation);
    }

    private sealed class PatternContent(long bytes) : HttpContent
    {
        protected override Task SerializeToStreamAsync(Stream stream, TransportContext? context) =>
            Pattern.WriteAsync(stream, 0, bytes, CancellationToken.None);

        protected override bool TryComputeLength(out long length)
        {
            length = 0;
            return false;
        }
    }
}
