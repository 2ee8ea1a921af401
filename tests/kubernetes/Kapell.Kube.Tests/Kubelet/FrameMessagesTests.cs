using System.Net.WebSockets;
using System.Text;
using Kapell.Kubelet.Server;
using Xunit;

namespace Kapell.Kube.Tests.Kubelet;

public sealed class FrameMessagesTests
{
    /// <summary>The official C# client sends a large text in this form: each frame of one message begins with the channel byte.</summary>
    [Theory]
    [InlineData(1)]
    [InlineData(3)]
    [InlineData(100_000)]
    public async Task Each_frame_of_a_message_has_its_own_channel_byte(int chunk)
    {
        byte[] large = new byte[70_000];
        large[0] = (byte)'L';
        byte[] sent = [.. Frame(2, false, "\0ab"u8), .. Frame(9, true, "ping"u8), .. Frame(0, false, "\0cd"u8), .. Frame(0, true, large),
            .. Frame(1, true, "x"u8), .. Frame(8, true, [])];
        using WebSocket socket = WebSocket.CreateFromStream(new FrameMessages(new Chunks(sent, chunk)),
            new WebSocketCreationOptions { IsServer = true });
        List<string> messages = [];
        byte[] buffer = new byte[100_000];
        int length = 0;
        while (await socket.ReceiveAsync(buffer.AsMemory(length),
            TestContext.Current.CancellationToken) is { MessageType: not WebSocketMessageType.Close } part)
        {
            length += part.Count;
            if (part.EndOfMessage)
            {
                messages.Add($"{length} {Encoding.ASCII.GetString(buffer, 0, 1)}");
                length = 0;
            }
        }

        Assert.Equal(["3 \0", "3 \0", "70000 L", "1 x"], messages);
    }

    private static byte[] Frame(int opcode, bool isFinal, ReadOnlySpan<byte> payload)
    {
        byte[] length = payload.Length < 126 ? [(byte)(0x80 | payload.Length)]
            : payload.Length < 65536 ? [0x80 | 126, (byte)(payload.Length >> 8), (byte)payload.Length]
            : [0x80 | 127, 0, 0, 0, 0, 0, (byte)(payload.Length >> 16), (byte)(payload.Length >> 8), (byte)payload.Length];
        return [(byte)((isFinal ? 0x80 : 0) | opcode), .. length, 0, 0, 0, 0, .. payload]; // a mask of zeros changes nothing
    }

    /// <summary>A stream that returns its bytes in small chunks, as a network can, and discards writes.</summary>
    private sealed class Chunks(byte[] bytes, int size) : MemoryStream(bytes, writable: false)
    {
        public override bool CanWrite => true;

        public override ValueTask<int> ReadAsync(Memory<byte> buffer, CancellationToken cancellationToken = default) =>
            base.ReadAsync(buffer[..Math.Min(size, buffer.Length)], cancellationToken);

        public override ValueTask WriteAsync(ReadOnlyMemory<byte> buffer, CancellationToken cancellationToken = default) =>
            ValueTask.CompletedTask;
    }
}
