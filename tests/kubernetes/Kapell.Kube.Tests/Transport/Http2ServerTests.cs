using System.Buffers;
using System.Net;
using System.Security.Cryptography;
using Kapell.TestKit;
using Kapell.Transport.Http2;
using Microsoft.AspNetCore.Http;
using Xunit;

namespace Kapell.Kube.Tests.Transport;

/// <summary>Above all, neither side may take a part of a body for the whole, and no request may hold up another.</summary>
public sealed class Http2ServerTests
{
    private static readonly (string, string)[] Post = [(":method", "POST"), (":scheme", "https"), (":path", "/")];

    [Fact]
    public async Task Bodies_larger_than_all_windows_arrive_whole_and_unmixed()
    {
        await using Http2Port port = await Http2Port.StartAsync(async context =>
        {
            using MemoryStream body = new();
            await Task.Yield();
            await context.Request.Body.CopyToAsync(body);
            await context.Response.Body.WriteAsync(body.ToArray());
        });
        await Task.WhenAll(Enumerable.Range(0, 40).Select(async i =>
        {
            byte[] sent = RandomNumberGenerator.GetBytes(i % 4 == 0 ? 3 << 20 : i * 1000);
            using ByteArrayContent content = new(sent);
            using HttpResponseMessage answer = await port.Client.PostAsync("/", content);
            Assert.Equal(SHA256.HashData(sent), SHA256.HashData(await answer.Content.ReadAsByteArrayAsync()));
        }));
    }

    [Fact]
    public async Task Bodies_that_nobody_reads_give_their_room_back()
    {
        await using Http2Port port = await Http2Port.StartAsync(static async context =>
        {
            // After the first byte, the rest of its frame is in the body's buffer.
            await context.Request.Body.ReadExactlyAsync(new byte[context.Request.Path == "/read" ? 500_000 : 1]);
        });
        foreach (string path in Enumerable.Repeat("/ignore", 40).Append("/read"))
        {
            using ByteArrayContent content = new(new byte[500_000]);
            using HttpResponseMessage answer = await port.Client.PostAsync(path, content);
            Assert.Equal(HttpStatusCode.OK, answer.StatusCode);
        }
    }

    [Theory]
    [InlineData("/throws")]
    [InlineData("/short")]
    public async Task A_response_that_breaks_off_is_an_error_for_the_client(string path)
    {
        await using Http2Port port = await Http2Port.StartAsync(static async context =>
        {
            context.Response.ContentLength = context.Request.Path == "/short" ? 10 : null;
            await context.Response.WriteAsync("part");
            _ = context.Request.Path == "/throws" ? throw new InvalidOperationException() : 0;
        });
        await Assert.ThrowsAsync<HttpRequestException>(() => port.Client.GetStringAsync(path));
        Assert.Equal("part", await port.Client.GetStringAsync("/"));
    }

    [Fact]
    public async Task A_handler_that_fails_before_its_first_flush_answers_500_without_its_bytes()
    {
        await using Http2Port port = await Http2Port.StartAsync(static async context =>
            await context.Response.BodyWriter.WriteAsync(new byte[5], new CancellationToken(canceled: true)));
        using HttpResponseMessage answer = await port.Client.GetAsync("/");
        Assert.Equal((HttpStatusCode.InternalServerError, ""), (answer.StatusCode, await answer.Content.ReadAsStringAsync()));
    }

    [Fact]
    public async Task Handlers_that_block_their_threads_hold_up_no_other_request()
    {
        const int Requests = 8;
        using Barrier all = new(Requests);
        await using Http2Port port = await Http2Port.StartAsync(context =>
            context.Response.WriteAsync(all.SignalAndWait(TimeSpan.FromMinutes(1)) ? "met" : "alone"));
        Assert.All(await Task.WhenAll(Enumerable.Range(0, Requests).Select(_ => port.Client.GetStringAsync("/"))),
            static answer => Assert.Equal("met", answer));
    }

    [Fact]
    public async Task A_request_that_arrives_after_other_handlers_have_blocked_is_read()
    {
        using ManualResetEventSlim released = new();
        using SemaphoreSlim entered = new(0);
        await using Http2Port port = await Http2Port.StartAsync(context =>
        {
            entered.Release();
            return context.Response.WriteAsync(released.Wait(TimeSpan.FromMinutes(1)) ? "released" : "alone");
        });
        List<Task<string>> answers = [];
        for (int i = 0; i < 6; i++)
        {
            answers.Add(port.Client.GetStringAsync("/"));
            await entered.WaitAsync();
        }

        released.Set();
        Assert.All(await Task.WhenAll(answers), static answer => Assert.Equal("released", answer));
    }

    [Fact]
    public async Task A_client_that_does_not_read_stops_its_own_writer_only()
    {
        long written = 0;
        TaskCompletionSource stalled = new(), ended = new();
        await using Http2Port port = await Http2Port.StartAsync(async context =>
        {
            while (context.Request.Path == "/endless" && !context.RequestAborted.IsCancellationRequested)
            {
                Task flush = context.Response.BodyWriter.WriteAsync(new byte[10_000]).AsTask();
                written += 10_000;
                _ = flush.IsCompleted || stalled.TrySetResult();
                await flush;
            }

            _ = context.Request.Path == "/endless" && ended.TrySetResult();
        });
        using (await port.Client.GetAsync("/endless", HttpCompletionOption.ResponseHeadersRead))
        {
            await stalled.Task;
            Assert.Equal("", await port.Client.GetStringAsync("/"));
            Assert.InRange(written, 1, 4 << 20);
        }

        await ended.Task;
    }

    [Fact]
    public async Task Long_and_repeated_headers_pass_in_both_directions_and_HEAD_gets_no_body()
    {
        await using Http2Port port = await Http2Port.StartAsync(static context =>
        {
            context.Response.Headers["X-Long"] = context.Request.Headers["x-long"];
            context.Response.Headers.Warning = new(["299 - \"a\"", "299 - \"b\""]);
            return context.Response.WriteAsync("body");
        });
        using HttpRequestMessage request = new(HttpMethod.Head, "/")
        {
            Version = HttpVersion.Version20,
            Headers = { { "X-Long", new string('x', 40_000) } },
        };
        using HttpResponseMessage answer = await port.Client.SendAsync(request);
        Assert.Equal((40_000, 2, ""),
            (answer.Headers.GetValues("X-Long").Single().Length, answer.Headers.Warning.Count, await answer.Content.ReadAsStringAsync()));
    }

    [Fact]
    public async Task A_client_that_waits_for_100_Continue_is_asked_for_its_body()
    {
        await using Http2Port port = await Http2Port.StartAsync(static context => context.Request.Body.CopyToAsync(context.Response.Body));
        port.Client.DefaultRequestHeaders.ExpectContinue = true;
        using StringContent content = new("body");
        using HttpResponseMessage answer = await port.Client.PostAsync("/", content);
        Assert.Equal("body", await answer.Content.ReadAsStringAsync());
    }

    [Theory]
    [InlineData("5", "end")]
    [InlineData("2", "end")]
    [InlineData(null, "reset")]
    [InlineData(null, "close")]
    public async Task A_request_body_that_is_not_whole_fails_its_reader(string? length, string how)
    {
        TaskCompletionSource<Task> read = new();
        await using Http2Port port = await Http2Port.StartAsync(context =>
        {
            read.SetResult(context.Request.Body.CopyToAsync(Stream.Null));
            return read.Task.Unwrap();
        });
        await using Stream client = await port.ConnectAsync();
        SendHeaders(client, 1, 0, length is null ? Post : [.. Post, ("content-length", length)]);
        Task reading = await read.Task;
        Send(client, FrameType.Data, how == "end" ? FrameHead.EndStream : (byte)0, 1, "abc"u8);
        if (how == "reset")
        {
            Send(client, FrameType.ResetStream, 0, 1, [0, 0, 0, (byte)Http2ErrorCode.NoError]);
        }
        else if (how == "close")
        {
            await client.DisposeAsync();
        }

        await Assert.ThrowsAsync<IOException>(() => reading);
    }

    [Theory]
    [InlineData(":method", "GET / HTTP/1.1")]
    [InlineData(":path", "/a b")]
    [InlineData(":path", "a")]
    [InlineData(":path", "/a%00")]
    [InlineData(":authority", "a b")]
    [InlineData("content-length", "-1")]
    [InlineData("transfer-encoding", "chunked")]
    [InlineData("te", "gzip")]
    [InlineData(":scheme", "")]
    [InlineData("x", "a\r\nb: c")]
    public async Task A_malformed_request_reaches_no_handler(string name, string value)
    {
        bool isHandled = false;
        await using Http2Port port = await Http2Port.StartAsync(_ =>
        {
            isHandled = true;
            return Task.CompletedTask;
        });
        await using Stream client = await port.ConnectAsync();
        SendHeaders(client, 1, FrameHead.EndStream, [.. Post.Where(f => f.Item1 != name), (name, value)]);
        await ReadUntilAsync(client, static head => head.Stream == 1 || head.Type == FrameType.GoAway);
        Assert.False(isHandled);
    }

    [Fact]
    public async Task Resets_do_not_get_a_client_more_handlers_than_its_limit_allows()
    {
        using SemaphoreSlim started = new(0);
        TaskCompletionSource release = new();
        await using Http2Port port = await Http2Port.StartAsync(_ =>
        {
            started.Release();
            return release.Task;
        });
        await using Stream client = await port.ConnectAsync();
        Task refused = ReadUntilAsync(client, static head => head.Type == FrameType.GoAway);
        int handlers = 0;
        for (int id = 1; handlers <= 4 * Http2Port.StreamsMax; id += 2, handlers++)
        {
            SendHeaders(client, id, FrameHead.EndStream, Post);
            if (await Task.WhenAny(refused, started.WaitAsync()) == refused)
            {
                break;
            }

            Send(client, FrameType.ResetStream, 0, id, [0, 0, 0, (byte)Http2ErrorCode.Cancel]);
        }

        release.SetResult();
        Assert.InRange(handlers, Http2Port.StreamsMax, 4 * Http2Port.StreamsMax);
    }

    [Fact]
    public async Task Expect_is_case_insensitive()
    {
        await using Http2Port port = await Http2Port.StartAsync(static context => context.Request.Body.CopyToAsync(Stream.Null));
        await using Stream client = await port.ConnectAsync();
        SendHeaders(client, 1, 0, [.. Post, ("expect", "100-Continue")]);
        await ReadUntilAsync(client, static head => head is { Stream: 1, Type: FrameType.Headers }).WaitAsync(Wait.Deadline);
    }

    [Fact]
    public async Task A_client_that_ignores_the_window_of_its_stream_loses_the_connection()
    {
        await using Http2Port port = await Http2Port.StartAsync(static c => new TaskCompletionSource().Task.WaitAsync(c.RequestAborted));
        await using Stream client = await port.ConnectAsync();
        SendHeaders(client, 1, 0, Post);
        for (int sent = 0; sent <= 256 << 10; sent += 8192)
        {
            Send(client, FrameType.Data, 0, 1, new byte[8192]);
        }

        await ReadUntilAsync(client, static head => head.Type == FrameType.GoAway).WaitAsync(Wait.Deadline);
    }

    private static void SendHeaders(Stream client, int stream, byte flags, (string Name, string Value)[] fields)
    {
        ArrayBufferWriter<byte> block = new();
        Array.ForEach(fields, f => HpackWriter.Write(block, f.Name, f.Value));
        Send(client, FrameType.Headers, (byte)(flags | FrameHead.EndHeaders), stream, block.WrittenSpan);
    }

    private static void Send(Stream client, FrameType type, byte flags, int stream, ReadOnlySpan<byte> payload)
    {
        byte[] frame = [.. new byte[FrameHead.Bytes], .. payload];
        new FrameHead(payload.Length, type, flags, stream).Write(frame);
        client.Write(frame);
    }

    private static async Task ReadUntilAsync(Stream client, Func<FrameHead, bool> isWanted)
    {
        byte[] head = new byte[FrameHead.Bytes];
        do
        {
            await client.ReadExactlyAsync(head);
            await client.ReadExactlyAsync(new byte[FrameHead.Read(head).Length]);
        }
        while (!isWanted(FrameHead.Read(head)));
    }
}
