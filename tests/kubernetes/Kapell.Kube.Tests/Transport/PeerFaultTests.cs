using System.Collections.Concurrent;
using System.Net;
using System.Net.Http.Json;
using System.Net.Sockets;
using System.Text.Json.Nodes;
using Kapell.Kube.Tests.Server;
using Kapell.TestKit;
using Microsoft.AspNetCore.Connections.Features;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;
using Xunit;

namespace Kapell.Kube.Tests.Transport;

/// <summary>The API server's HTTP/2 with slow, stalled and vanishing clients.</summary>
public sealed class PeerFaultTests
{
    private enum Peer
    {
        Slow,
        StallsReading,
        StallsSending,
        Vanishes,
    }

    [Fact]
    public async Task A_flush_waits_until_the_client_has_room_for_an_answer_of_known_length()
    {
        TaskCompletionSource<bool> waits = new();
        await using Http2Port port = await Http2Port.StartAsync(async context =>
        {
            context.Response.ContentLength = 900_000;
            Task flush = context.Response.BodyWriter.WriteAsync(new byte[900_000]).AsTask();
            waits.SetResult(!flush.IsCompleted);
            await flush;
        });
        using HttpResponseMessage answer = await port.Client.GetAsync("/", HttpCompletionOption.ResponseHeadersRead);
        Assert.True(await waits.Task);
        Assert.Equal(900_000, (await answer.Content.ReadAsByteArrayAsync()).Length);
    }

    [Theory]
    [InlineData("/big", "identity")]
    [InlineData("/big", "gzip")]
    [InlineData("", "gzip")]
    public async Task An_unread_answer_is_reset_at_its_deadline(string path, string encoding)
    {
        const string Maps = "/api/v1/namespaces/default/configmaps";
        await using TestPort port = await TestPort.StartAsync();
        using HttpClient client = port.Client(null, HttpVersion.Version20);
        client.DefaultRequestHeaders.Add("Authorization", "Bearer admin");
        await Wait.UntilAsync(async () => (await client.GetAsync("/readyz")).IsSuccessStatusCode);
        JsonObject big = new()
        {
            ["metadata"] = new JsonObject { ["name"] = "big" },
            ["data"] = new JsonObject { ["a"] = Convert.ToBase64String(Bytes(new Random(1), 600_000)) },
        };
        (await client.PostAsJsonAsync(Maps, big)).EnsureSuccessStatusCode();
        async Task<string> TerminationsAsync() => string.Concat((await client.GetStringAsync("/metrics")).Split('\n')
            .Where(static line => line.StartsWith("apiserver_request_terminations_total{", StringComparison.Ordinal)));

        // On a busy machine the deadline may pass before the answer begins.
        string before = "";
        using HttpResponseMessage answer = await Wait.ForAsync(async () =>
        {
            before = await TerminationsAsync();
            using HttpRequestMessage request = new(HttpMethod.Get, $"{Maps}{path}?timeout=500ms") { Version = HttpVersion.Version20 };
            request.Headers.Add("Accept-Encoding", encoding);
            return await client.SendAsync(request, HttpCompletionOption.ResponseHeadersRead);
        }, static response => response.IsSuccessStatusCode);
        await Wait.ForAsync(TerminationsAsync, now => now != before);
        await Assert.ThrowsAsync<HttpRequestException>(() => answer.Content.ReadAsByteArrayAsync());
    }

    [Fact]
    public async Task Bodies_of_waiting_requests_leave_room_for_a_running_one()
    {
        TaskCompletionSource seat = new();
        await using Http2Port port = await Http2Port.StartAsync(async context =>
        {
            if (context.Request.Path == "/waits")
            {
                await seat.Task.WaitAsync(context.RequestAborted);
            }

            await context.Request.Body.CopyToAsync(Stream.Null);
        });
        PacedContent[] bodies = [.. Enumerable.Range(1, Http2Port.StreamsMax - 1).Select(_ => new PacedContent(new byte[200_000], 50_000))];
        Task<HttpResponseMessage>[] waiting = [.. bodies.Select(body => port.Client.PostAsync("/waits", body))];
        await Task.WhenAll(bodies.Select(static body => body.Sent)).WaitAsync(Wait.Deadline);
        using ByteArrayContent running = new(new byte[1 << 20]);
        Assert.Equal(HttpStatusCode.OK, (await port.Client.PostAsync("/", running)).StatusCode);
        seat.SetResult();
        Assert.All(await Task.WhenAll(waiting), static answer => Assert.Equal(HttpStatusCode.OK, answer.StatusCode));
    }

    [Fact]
    public async Task Accepted_sockets_have_keepalive()
    {
        await using Http2Port port = await Http2Port.StartAsync(static context =>
        {
            Socket socket = context.Features.GetRequiredFeature<IConnectionSocketFeature>().Socket;
            return context.Response.WriteAsync($"{socket.GetSocketOption(SocketOptionLevel.Socket, SocketOptionName.KeepAlive)} "
                + $"{socket.GetSocketOption(SocketOptionLevel.Tcp, SocketOptionName.TcpKeepAliveTime)}");
        });
        Assert.Equal("1 30", await port.Client.GetStringAsync("/"));
    }

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    [InlineData(3)]
    public async Task Slow_clients_get_whole_answers_beside_stalled_and_vanishing_ones_and_no_handler_is_left(int seed)
    {
        ConcurrentDictionary<HttpContext, bool> handlers = new();
        await using Http2Port port = await Http2Port.StartAsync(async context =>
        {
            handlers[context] = true;
            try
            {
                using MemoryStream body = new();
                await context.Request.Body.CopyToAsync(body);
                context.Response.ContentLength = body.Length % 2 == 0 ? body.Length : null;
                await context.Response.Body.WriteAsync(body.ToArray());
            }
            finally
            {
                handlers.TryRemove(context, out _);
            }
        });
        Random random = new(seed);
        using CancellationTokenSource leaving = new();
        List<Task> finishing = [], stalling = [];
        for (int i = 0; i < 60; i++)
        {
            Peer peer = (Peer)random.Next(4);
            List<Task> group = peer is Peer.Slow or Peer.Vanishes ? finishing : stalling;
            group.Add(EchoAsync(port.Client, peer, new Random(random.Next()), leaving.Token));
        }

        await Task.WhenAll(finishing).WaitAsync(Wait.Deadline);
        await leaving.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => Task.WhenAll(stalling));
        await Wait.UntilAsync(() => handlers.IsEmpty);
    }

    private static async Task EchoAsync(HttpClient client, Peer peer, Random random, CancellationToken leaving)
    {
        byte[] sent = Bytes(random, random.Next(1 << random.Next(10, 21)));
        using HttpRequestMessage request = new(HttpMethod.Post, "/")
        {
            Version = HttpVersion.Version20,
            Content = new PacedContent(sent, random.Next(500, 40_000), stalls: peer == Peer.StallsSending),
        };
        using HttpResponseMessage answer = await client.SendAsync(request, HttpCompletionOption.ResponseHeadersRead, leaving);
        await using Stream body = await answer.Content.ReadAsStreamAsync(leaving);
        int wanted = peer == Peer.Slow ? sent.Length : random.Next(sent.Length);
        foreach (byte[] expected in sent[..wanted].Chunk(random.Next(500, 40_000)))
        {
            byte[] piece = new byte[expected.Length];
            await body.ReadExactlyAsync(piece, leaving);
            Assert.True(piece.AsSpan().SequenceEqual(expected));
            await Task.Yield();
        }

        if (peer == Peer.Slow)
        {
            Assert.Equal(0, await body.ReadAsync(new byte[1], leaving));
        }
        else if (peer == Peer.StallsReading)
        {
            await new TaskCompletionSource().Task.WaitAsync(leaving);
        }
    }

    private static byte[] Bytes(Random random, int count)
    {
        byte[] bytes = new byte[count];
        random.NextBytes(bytes);
        return bytes;
    }

    /// <param name="stalls">True for a body that never ends.</param>
    private sealed class PacedContent(byte[] bytes, int pieceBytes, bool stalls = false) : HttpContent
    {
        private readonly TaskCompletionSource _sent = new(TaskCreationOptions.RunContinuationsAsynchronously);

        public Task Sent => _sent.Task;

        protected override Task SerializeToStreamAsync(Stream stream, TransportContext? context) =>
            SerializeToStreamAsync(stream, context, CancellationToken.None);

        protected override async Task SerializeToStreamAsync(Stream stream, TransportContext? context, CancellationToken cancellationToken)
        {
            foreach (byte[] piece in bytes.Chunk(pieceBytes))
            {
                await stream.WriteAsync(piece, cancellationToken);
                await stream.FlushAsync(cancellationToken);
            }

            _sent.SetResult();
            if (stalls)
            {
                await new TaskCompletionSource().Task.WaitAsync(cancellationToken);
            }
        }

        protected override bool TryComputeLength(out long length)
        {
            length = 0;
            return false;
        }
    }
}
