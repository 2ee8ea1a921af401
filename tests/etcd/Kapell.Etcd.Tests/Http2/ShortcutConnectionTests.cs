using System.Buffers;
using System.Net;
using System.Net.Sockets;
using Google.Protobuf;
using Grpc.Core;
using Kapell.Etcd.Protocol;
using Kapell.Etcd.Rpc.Shortcut;
using Kapell.Transport.Http2;
using Microsoft.Extensions.Time.Testing;
using Xunit;

namespace Kapell.Etcd.Tests.Http2;

/// <summary>Plays the server's frames. Above all, a call may be handed back for another attempt only if it was not processed.</summary>
public sealed class ShortcutConnectionTests : IAsyncLifetime
{
    private readonly FakeTimeProvider _time = new();
    private NetworkStream _server = null!;
    private ShortcutConnection _connection = null!;
    private Task _running = null!;

    public async ValueTask InitializeAsync()
    {
        using TcpListener listener = new(IPAddress.Loopback, 0);
        listener.Start();
        Socket client = new(SocketType.Stream, ProtocolType.Tcp);
        await client.ConnectAsync(listener.LocalEndpoint);
        _server = new NetworkStream(await listener.AcceptSocketAsync(), ownsSocket: true);
        _connection = new ShortcutConnection(new NetworkStream(client, ownsSocket: true), new Uri("http://store"), _time);
        _running = _connection.RunAsync();
        await _server.ReadExactlyAsync(new byte[24]); // the preface
        await ExpectAsync(FrameType.WindowUpdate);
        Send(FrameType.Settings, 0, 0, [0, 3, 0, 0, 0, 5]); // at most five streams
        await ExpectAsync(FrameType.Settings);
    }

    public async ValueTask DisposeAsync()
    {
        await _server.DisposeAsync();
        await _running;
    }

    [Fact]
    public async Task Answers_in_pieces_and_errors_reach_their_own_calls()
    {
        Task<byte[]?> first = Call(), second = Call();
        Send(FrameType.Data, 0, 3, [0, 0, 0]);
        End(1, ("grpc-status", "8"), ("grpc-message", "no%20room"), ("kapell-disk-full", "1"));
        Send(FrameType.Data, FrameHead.Padded, 3, [1, 0, 2, 7, 0]);
        Send(FrameType.Data, 0, 3, [8]);
        End(3, ("grpc-status", "0"));
        RpcException e = await Assert.ThrowsAsync<RpcException>(() => first);
        Assert.Equal((StatusCode.ResourceExhausted, "no room", "1"),
            (e.StatusCode, e.Status.Detail, e.Trailers.GetValue("kapell-disk-full")));
        Assert.Equal([7, 8], await second);
    }

    [Fact]
    public async Task Only_calls_that_the_server_has_not_processed_are_handed_back()
    {
        Task<byte[]?> reset = Call(), refused = Call(), cutShort = Call(), lost = Call(), late = Call();
        Assert.Null(await Call()); // beyond the limit of streams
        Send(FrameType.ResetStream, 0, 1, [0, 0, 0, (byte)Http2ErrorCode.InternalError]);
        Send(FrameType.ResetStream, 0, 3, [0, 0, 0, (byte)Http2ErrorCode.RefusedStream]);
        Send(FrameType.Data, 0, 5, [0, 0, 0, 0, 2, 7]);
        End(5, ("grpc-status", "0"));
        Send(FrameType.GoAway, 0, 0, [0, 0, 0, 7, 0, 0, 0, 0]);
        Assert.Equal((null, null, null), (await refused, await late, await Call()));
        await _server.DisposeAsync();
        await Assert.AllAsync([reset, cutShort, lost],
            static async call => Assert.Equal(StatusCode.Unavailable, (await Assert.ThrowsAsync<RpcException>(() => call)).StatusCode));
    }

    [Fact]
    public async Task A_call_beyond_a_frame_or_the_window_is_handed_back()
    {
        Assert.Null(await Call(17_000));
        Assert.All([Call(16_000), Call(16_000), Call(16_000), Call(16_000)], static call => Assert.False(call.IsCompleted));
        Assert.Null(await Call(16_000));
        Send(FrameType.WindowUpdate, 0, 0, [0, 1, 0, 0]);
        Send(FrameType.Ping, 0, 0, new byte[8]);
        await ExpectAsync(FrameType.Ping);
        Assert.False(Call(16_000).IsCompleted);
    }

    [Fact]
    public async Task A_cancelled_call_is_reset_and_a_silent_connection_is_closed()
    {
        using CancellationTokenSource cancel = new();
        Task call = _connection.CallAsync("/a", new RangeRequest(), cancel.Token).AsTask();
        await cancel.CancelAsync();
        Assert.Equal(StatusCode.Cancelled, (await Assert.ThrowsAsync<RpcException>(() => call)).StatusCode);
        await ExpectAsync(FrameType.ResetStream);
        _time.Advance(TimeSpan.FromSeconds(20));
        Assert.Null(await Call());
        await _running;
    }

    [Fact]
    public async Task A_streaming_call_delivers_its_messages_before_its_error()
    {
        StreamingCall call = Open();
        Send(FrameType.Data, 0, 1, [0, 0, 0, 0, 1, 7, 0, 0, 0, 0, 0, 0, 0, 0, 0, 2, 8]);
        Send(FrameType.Data, 0, 1, [9]);
        End(1, ("grpc-status", "14"));
        foreach (byte[] expected in (byte[][])[[7], [], [8, 9]])
        {
            Assert.Equal(expected, await _connection.ReadAsync(call));
        }

        Assert.Equal(StatusCode.Unavailable,
            (await Assert.ThrowsAsync<RpcException>(() => _connection.ReadAsync(call).AsTask())).StatusCode);
    }

    [Fact]
    public async Task The_server_gets_more_room_only_when_the_reader_has_caught_up()
    {
        const int Messages = 100, Bytes = 16_000;
        StreamingCall call = Open();
        for (int i = 0; i < Messages; i++)
        {
            Send(FrameType.Data, 0, 1, [0, 0, 0, Bytes >> 8, Bytes & 0xff, .. new byte[Bytes]]);
        }

        Send(FrameType.Ping, 0, 0, new byte[8]);
        Assert.DoesNotContain(FrameType.WindowUpdate, await ExpectAsync(FrameType.Ping));
        for (int i = 0; i < Messages; i++)
        {
            Assert.Equal(Bytes, (await _connection.ReadAsync(call))?.Length);
        }

        await ExpectAsync(FrameType.WindowUpdate);
    }

    [Fact]
    public async Task A_streaming_call_fails_when_the_server_answers_no_ping()
    {
        Task reading = _connection.ReadAsync(Open()).AsTask();
        _time.Advance(TimeSpan.FromSeconds(30));
        await ExpectAsync(FrameType.Ping);
        Assert.False(reading.IsCompleted);
        _time.Advance(TimeSpan.FromSeconds(10));
        Assert.Contains("does not answer a ping", (await Assert.ThrowsAsync<RpcException>(() => reading)).Message);
    }

    private StreamingCall Open()
    {
        StreamingCall call = new();
        Assert.True(_connection.TryOpen(call, "/w", []));
        return call;
    }

    private Task<byte[]?> Call(int bytes = 1) =>
        _connection.CallAsync("/a", new RangeRequest { Key = ByteString.CopyFrom(new byte[bytes]) }, CancellationToken.None).AsTask();

    private void Send(FrameType type, byte flags, int stream, ReadOnlySpan<byte> payload)
    {
        byte[] frame = [.. new byte[FrameHead.Bytes], .. payload];
        new FrameHead(payload.Length, type, flags, stream).Write(frame);
        _server.Write(frame);
    }

    private void End(int stream, params (string Name, string Value)[] trailers)
    {
        ArrayBufferWriter<byte> block = new();
        Array.ForEach(trailers, t => HpackWriter.Write(block, t.Name, t.Value));
        Send(FrameType.Headers, FrameHead.EndStream, stream, block.WrittenSpan[..3]);
        Send(FrameType.Continuation, FrameHead.EndHeaders, stream, block.WrittenSpan[3..]);
    }

    /// <returns>The frames that were read.</returns>
    private async Task<List<FrameType>> ExpectAsync(FrameType type)
    {
        List<FrameType> seen = [];
        byte[] head = new byte[FrameHead.Bytes];
        do
        {
            await _server.ReadExactlyAsync(head);
            await _server.ReadExactlyAsync(new byte[FrameHead.Read(head).Length]);
            seen.Add(FrameHead.Read(head).Type);
        }
        while (seen[^1] != type);
        return seen;
    }
}
