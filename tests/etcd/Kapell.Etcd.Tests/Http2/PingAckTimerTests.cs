using Kapell.Transport.Http2;
using Microsoft.Extensions.Time.Testing;
using Xunit;
using static Kapell.Etcd.Tests.Http2.Http2Peer;

namespace Kapell.Etcd.Tests.Http2;

/// <summary>
/// Tests when a PING is acknowledged. A grpc-go client sends a PING after nearly every response, so acknowledgements are delayed.
/// </summary>
public sealed class PingAckTimerTests
{
    private const byte HeadersType = 1;
    private const byte PingType = 6;
    private static readonly byte[] Mark = "ping-one"u8.ToArray();

    private readonly FakeTimeProvider _time = new();
    private readonly Http2Peer _peer;

    public PingAckTimerTests() => _peer = new Http2Peer(answer: [1], time: _time, pongs: new PingAckTimer(_time));

    [Fact]
    public async Task A_ping_without_preceding_data_is_acknowledged_at_once()
    {
        await _peer.SendAsync([.. Preface, .. Frame(4, 0, 0), .. Frame(PingType, 0, 0, Mark)]);
        await PongAsync();

        // A second keep-alive PING is acknowledged at once too.
        await _peer.SendAsync(Frame(PingType, 0, 0, Mark));
        await PongAsync();
    }

    [Fact]
    public async Task A_ping_after_data_is_acknowledged_with_the_next_response()
    {
        await BeginAsync();
        _time.Advance(PingAckTimer.LongestWait / 2);
        List<(FrameHead Head, byte[] Payload)> frames = await AskAsync(5, more: []);
        Assert.Equal([FrameType.Headers, FrameType.Data, FrameType.Ping],
            [.. frames.Concat(await PongAsync()).Select(static f => f.Head.Type)]);
    }

    [Fact]
    public async Task A_delayed_acknowledgement_is_sent_alone_after_the_longest_wait()
    {
        await BeginAsync();
        _time.Advance(PingAckTimer.LongestWait);
        await PongAsync();
    }

    [Fact]
    public async Task Many_pings_are_acknowledged_at_once_and_in_order()
    {
        await BeginAsync();
        List<(FrameHead Head, byte[] Payload)> frames = [];
        for (byte i = 1; i <= 4; i++)
        {
            frames.AddRange(await AskAsync(3 + (2 * i), Ping(i)));
        }

        byte[][] pongs = [.. frames.Where(static f => f.Head.Type == FrameType.Ping).Select(static f => f.Payload)];
        Assert.Equal([Mark[0], 1, 2, 3, 4], pongs.Select(static p => p[0]));
    }

    private static byte[] Ping(byte number) => Frame(PingType, 0, 0, [number, 0, 0, 0, 0, 0, 0, 0]);

    /// <summary>Exchanges a response with data, then sends a PING that the server has read but not yet acknowledged.</summary>
    private async Task BeginAsync()
    {
        await _peer.SendAsync([.. Preface, .. Frame(4, 0, 0)]);
        await _peer.UntilAsync(static f => f.Head.Type == FrameType.Settings && f.Head.Has(FrameHead.Ack));
        await AskAsync(1, more: []);
        List<(FrameHead Head, byte[] Payload)> frames = await AskAsync(3, Frame(PingType, 0, 0, Mark));
        Assert.DoesNotContain(frames, static f => f.Head.Type == FrameType.Ping);
    }

    /// <param name="more">Frames sent before the request, in the same write.</param>
    private async Task<List<(FrameHead Head, byte[] Payload)>> AskAsync(int stream, byte[] more)
    {
        await _peer.SendAsync([.. more, .. Frame(HeadersType, FrameHead.EndHeaders | FrameHead.EndStream, stream, Get)]);
        return await _peer.UntilAsync(f => f.Head.Type == FrameType.Data && f.Head.Stream == stream);
    }

    private async Task<List<(FrameHead Head, byte[] Payload)>> PongAsync() =>
        await _peer.UntilAsync(static f => f.Head.Type == FrameType.Ping && f.Head.Has(FrameHead.Ack) && f.Payload.SequenceEqual(Mark));
}
