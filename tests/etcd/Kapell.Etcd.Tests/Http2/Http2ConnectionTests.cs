using System.Buffers;
using System.Buffers.Binary;
using CsCheck;
using Kapell.TestKit;
using Kapell.Transport.Http2;
using Microsoft.Extensions.Time.Testing;
using Xunit;
using static Kapell.Etcd.Tests.Http2.Http2Peer;

namespace Kapell.Etcd.Tests.Http2;

public sealed class Http2ConnectionTests
{
    private static CancellationToken Cancellation => TestContext.Current.CancellationToken;

    [Fact]
    public async Task A_request_gets_its_response_and_the_stream_ends()
    {
        Http2Peer peer = new(answer: [1, 2, 3]);
        await peer.SendAsync([.. Preface, .. Frame(4, 0, 0), .. Frame(1, 5, 1, Get)]);
        List<(FrameHead Head, byte[] Payload)> frames = await peer.UntilAsync(f => f.Head.Stream == 1 && f.Head.Has(FrameHead.EndStream));
        Assert.Contains(frames, f => f.Head is { Type: FrameType.Settings } && f.Head.Has(FrameHead.Ack));
        Assert.Equal([1, 2, 3], frames.Single(f => f.Head.Type == FrameType.Data).Payload);
    }

    [Fact]
    public async Task Flow_control_holds_data_back_until_the_windows_open()
    {
        Http2Peer peer = new(answer: new byte[200_000]);
        await peer.SendAsync([.. Preface, .. Frame(4, 0, 0), .. Frame(1, 5, 1, Get)]);
        List<(FrameHead Head, byte[] Payload)> first = await peer.UntilAsync(
            f => f.Head.Type == FrameType.Data, total: 65_535);
        Assert.Equal(65_535, first.Where(f => f.Head.Type == FrameType.Data).Sum(f => f.Payload.Length));
        await peer.SendAsync([.. Frame(8, 0, 0, Number(1_000_000)), .. Frame(8, 0, 1, Number(50_000))]);
        await peer.UntilAsync(f => f.Head.Type == FrameType.Data, total: 50_000);
        await peer.SendAsync(Frame(8, 0, 1, Number(1_000_000)));
        await peer.UntilAsync(f => f.Head.Stream == 1 && f.Head.Has(FrameHead.EndStream));
    }

    [Theory]
    [InlineData(4, 1, 0, "000300000001", 6)] // §6.5: an acknowledgement with settings
    [InlineData(4, 1, 1, "", 1)] // §6.5: an acknowledgement on a stream
    [InlineData(4, 0, 0, "000200000002", 1)] // §6.5.2: ENABLE_PUSH is 0 or 1
    [InlineData(7, 0, 1, "0000000000000000", 1)] // §6.8: GOAWAY on a stream
    [InlineData(7, 0, 0, "00", 6)] // §4.2: GOAWAY too short
    [InlineData(2, 0, 0, "0000000100", 1)] // §6.3: PRIORITY without a stream
    [InlineData(2, 0, 1, "00", 6)] // §6.3: PRIORITY of a wrong size
    [InlineData(8, 0, 5, "00000001", 1)] // §5.1: WINDOW_UPDATE on an idle stream
    [InlineData(0, 0, 2, "00", 1)] // §5.1: DATA on a stream of the server, which opens none
    [InlineData(1, 5, 1, "82", 1)] // §8.1: a pseudo-header in trailers
    [InlineData(0, 0, 3, "00", 5)] // §5.1: DATA after END_STREAM
    public async Task A_frame_that_RFC_9113_forbids_gets_its_error_code(byte type, byte flags, int stream, string payload, int code)
    {
        Http2Peer peer = new(answer: null);
        await peer.SendAsync([.. Preface, .. Frame(4, 0, 0), .. Frame(1, 4, 1, Get), .. Frame(1, 5, 3, Get)]);
        await peer.SendAsync(Frame(type, flags, stream, Convert.FromHexString(payload)));
        await peer.EndAsync();
        Assert.Equal(code, (await peer.UntilAsync(static f => f.Head.Type is FrameType.GoAway or FrameType.ResetStream))[^1].Payload[^1]);
    }

    [Theory]
    [InlineData("settings-missing", 1)]
    [InlineData("data-on-nothing", 1)]
    [InlineData("even-stream", 1)]
    [InlineData("continuation-of-nothing", 1)]
    [InlineData("window-of-nothing", 1)]
    [InlineData("ping-of-seven", 6)]
    [InlineData("frame-too-large", 6)]
    [InlineData("bad-headers", 9)]
    [InlineData("window-too-large", 3)]
    public async Task A_protocol_violation_closes_the_connection_with_its_error_code(string what, int code)
    {
        Http2Peer peer = new(answer: []);
        byte[] settings = Frame(4, 0, 0);
        byte[] wrong = what switch
        {
            "data-on-nothing" => [.. settings, .. Frame(0, 0, 1, [1])],
            "even-stream" => [.. settings, .. Frame(1, 5, 2, Get)],
            "continuation-of-nothing" => [.. settings, .. Frame(9, 4, 1, Get)],
            "window-of-nothing" => [.. settings, .. Frame(8, 0, 0, Number(0))],
            "ping-of-seven" => [.. settings, .. Frame(6, 0, 0, new byte[7])],
            "frame-too-large" => [.. settings, 0x01, 0, 0, 0, 0, 0, 0, 0, 1],
            "bad-headers" => [.. settings, .. Frame(1, 5, 1, [0x80])],
            "window-too-large" => [.. settings, .. Frame(8, 0, 0, Number(int.MaxValue))],
            _ => Frame(1, 5, 1, Get),
        };
        await peer.SendAsync([.. Preface, .. wrong]);
        List<(FrameHead Head, byte[] Payload)> frames = await peer.UntilAsync(f => f.Head.Type == FrameType.GoAway);
        Assert.Equal((uint)code, BinaryPrimitives.ReadUInt32BigEndian(frames[^1].Payload.AsSpan(4)));
        await peer.Running.WaitAsync(Wait.Deadline, Cancellation);
    }

    /// <summary>Each case lists name and value pairs that are appended to <c>GET http /</c> as literal header fields.</summary>
    [Theory]
    [InlineData("connection", "keep-alive")]
    [InlineData("transfer-encoding", "chunked")]
    [InlineData("Upper", "x")]
    [InlineData("a b", "x")]
    [InlineData(":path", "/other")]
    [InlineData(":status", "200")]
    [InlineData("", "x")]
    [InlineData("x", "a\r\nb: c")]
    [InlineData("x", "a\0")]
    [InlineData("x", "y", ":authority", "late")]
    public async Task A_malformed_request_is_reset_and_the_connection_stays_open(params string[] fields)
    {
        Http2Peer peer = new(answer: [1]);
        ArrayBufferWriter<byte> block = new();
        block.Write(Get);
        for (int i = 0; i < fields.Length; i += 2)
        {
            HpackWriter.Write(block, fields[i], fields[i + 1]);
        }

        await peer.SendAsync([.. Preface, .. Frame(4, 0, 0), .. Frame(1, 5, 1, block.WrittenSpan), .. Frame(1, 5, 3, Get)]);
        List<(FrameHead Head, byte[] Payload)> frames = await peer.UntilAsync(f => f.Head.Stream == 3 && f.Head.Has(FrameHead.EndStream));
        (FrameHead _, byte[] reset) = frames.Single(f => f.Head.Stream == 1);
        Assert.Equal(Number((int)Http2ErrorCode.ProtocolError), reset);
    }

    [Fact]
    public async Task A_rapid_reset_flood_closes_the_connection()
    {
        Http2Peer peer = new(answer: null);
        ArrayBufferWriter<byte> flood = new();
        flood.Write(Preface);
        flood.Write(Frame(4, 0, 0));
        for (int i = 0; i < 30_000; i++)
        {
            flood.Write(Frame(1, 5, (2 * i) + 1, Get));
            flood.Write(Frame(3, 0, (2 * i) + 1, Number(8)));
        }

        Task sending = peer.SendAsync(flood.WrittenSpan.ToArray());
        List<(FrameHead Head, byte[] Payload)> frames = await peer.UntilAsync(f => f.Head.Type == FrameType.GoAway);
        Assert.Equal((uint)Http2ErrorCode.EnhanceYourCalm, BinaryPrimitives.ReadUInt32BigEndian(frames[^1].Payload.AsSpan(4)));
        await peer.Running.WaitAsync(Wait.Deadline, Cancellation);
        await sending;
    }

    [Fact]
    public async Task Pings_over_many_minutes_are_no_flood()
    {
        FakeTimeProvider time = new();
        Http2Peer peer = new(answer: null, time: time);
        await peer.SendAsync([.. Preface, .. Frame(4, 0, 0)]);
        byte[] pings = [.. Enumerable.Repeat(Frame(6, 0, 0, new byte[8]), 10_000).SelectMany(static ping => ping)];
        for (byte round = 1; round <= 3; round++)
        {
            await peer.SendAsync([.. pings, .. Frame(6, 0, 0, [round, 0, 0, 0, 0, 0, 0, 0])]);
            List<(FrameHead Head, byte[] Payload)> frames =
                await peer.UntilAsync(f => f.Head.Type == FrameType.GoAway || (f.Head.Type == FrameType.Ping && f.Payload[0] == round));
            Assert.Equal(FrameType.Ping, frames[^1].Head.Type);
            time.Advance(TimeSpan.FromMinutes(2));
        }
    }

    [Fact]
    public void Random_frames_never_crash_or_hang_the_connection()
    {
        Gen<byte[]> frame = Gen.Select(Gen.Int[0, 11], Gen.Byte, Gen.Int[0, 5], Gen.Byte.Array[0, 24])
            .Select((type, flags, stream, payload) => Frame((byte)type, flags, stream, payload));
        frame.List[1, 12].Sample(
            frames =>
            {
                Http2Peer peer = new(answer: [1]);
                byte[] all = [.. Preface, .. Frame(4, 0, 0), .. frames.SelectMany(static f => f)];
                peer.SendAsync(all).Wait(TimeSpan.FromSeconds(10));
                peer.EndAsync().Wait(TimeSpan.FromSeconds(10));
                Assert.True(peer.Running.Wait(Wait.Deadline));
            },
            iter: 2000);
    }
}
