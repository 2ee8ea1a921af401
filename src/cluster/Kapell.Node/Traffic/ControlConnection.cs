using System.Buffers.Binary;
using System.Net.Sockets;
using System.Text;

namespace Kapell.Node.Traffic;

/// <summary>The kinds of messages. Processes of different releases exchange them, so the numbers are fixed.</summary>
internal enum ControlMessage : byte
{
    /// <summary>The answer to any request.</summary>
    Done = 0,

    /// <summary>The answer to a request that failed, with the reason.</summary>
    Failed = 1,

    /// <summary>Asks for the process's edition, and on a second line the server that started it.</summary>
    Identify = 2,
    Table = 3,
    News = 4,

    /// <summary>Asks for the listening sockets, the control socket first. They come through <see cref="SocketPassing"/>.</summary>
    Sockets = 5,
    Drain = 6,

    /// <summary>Asks for the process's <see cref="Traffic.Refusals"/>.</summary>
    Refusals = 7,
}

/// <summary>A connection to the Unix socket of a traffic process. A message is its kind, a length of four bytes, and the content.</summary>
internal sealed class ControlConnection(Socket socket) : IDisposable
{
    private const int HeadBytes = 5, AnswerBytesMax = 4 << 20;
    private readonly NetworkStream _stream = new(socket, ownsSocket: true);

    public Socket Socket => _stream.Socket;

    /// <returns>Null if no process listens.</returns>
    public static async Task<ControlConnection?> TryOpenAsync(TrafficFolder folder, CancellationToken cancellation)
    {
        Socket socket = new(AddressFamily.Unix, SocketType.Stream, ProtocolType.Unspecified);
        try
        {
            await socket.ConnectAsync(new UnixDomainSocketEndPoint(folder.Socket), cancellation);
            return new ControlConnection(socket);
        }
        catch (Exception e) when (e is SocketException or OperationCanceledException)
        {
            socket.Dispose();
            cancellation.ThrowIfCancellationRequested();
            return null;
        }
    }

    /// <exception cref="IOException">The request has failed, or the process has ended.</exception>
    public async Task<byte[]> AskAsync(ControlMessage request, byte[] content, CancellationToken cancellation)
    {
        await SendAsync(request, content, cancellation);
        (ControlMessage kind, byte[] answer) = await ReceiveAsync(AnswerBytesMax, cancellation);
        if (kind != ControlMessage.Done)
        {
            throw new IOException("the traffic process says: " + Encoding.UTF8.GetString(answer));
        }

        return answer;
    }

    public async Task SendAsync(ControlMessage kind, byte[] content, CancellationToken cancellation)
    {
        byte[] head = [(byte)kind, 0, 0, 0, 0];
        BinaryPrimitives.WriteInt32BigEndian(head.AsSpan(1), content.Length);
        await _stream.WriteAsync(head, cancellation);
        if (content.Length > 0)
        {
            await _stream.WriteAsync(content, cancellation);
        }
    }

    /// <exception cref="IOException">The other side has closed the connection, or sends too much.</exception>
    public async Task<(ControlMessage Kind, byte[] Content)> ReceiveAsync(int bytesMax, CancellationToken cancellation)
    {
        byte[] head = new byte[HeadBytes];
        await _stream.ReadExactlyAsync(head, cancellation);
        uint length = BinaryPrimitives.ReadUInt32BigEndian(head.AsSpan(1));
        if (length > bytesMax)
        {
            throw new IOException($"a message of the traffic process has {length} bytes");
        }

        byte[] content = new byte[length];
        await _stream.ReadExactlyAsync(content, cancellation);
        return ((ControlMessage)head[0], content);
    }

    public void Dispose() => _stream.Dispose();
}
