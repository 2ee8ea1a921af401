using System.Buffers.Binary;
using System.Net;
using System.Net.Sockets;
using Kapell.Base;

namespace Kapell.Network.Dns;

/// <summary>Forwards a query to the upstream servers in order, over UDP, and over TCP if the response is truncated.</summary>
internal sealed class Forwarder(IReadOnlyList<IPEndPoint> servers, TimeProvider time, Prng random) : IForwarder
{
    private const int AnswerBytesMax = 65535;
    private const int UnderWayMax = 1000;
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(2);
    private readonly Lock _gate = new(); // guards random
    private int _underWay;

    public async Task<DnsAnswer> AskAsync(string name, DnsType type, CancellationToken cancellation)
    {
        if (Interlocked.Increment(ref _underWay) > UnderWayMax)
        {
            Interlocked.Decrement(ref _underWay);
            return DnsAnswer.Failed(DnsCode.ServerFailure);
        }

        try
        {
            DnsAnswer last = DnsAnswer.Failed(DnsCode.ServerFailure);
            foreach (IPEndPoint server in servers)
            {
                using CancellationTokenSource patience = new(Patience, time);
                using CancellationTokenSource either = CancellationTokenSource.CreateLinkedTokenSource(cancellation, patience.Token);
                try
                {
                    last = await AskAsync(server, name, type, either.Token);
                    if (last.Code is DnsCode.NoError or DnsCode.NoSuchName)
                    {
                        return last;
                    }
                }
                catch (Exception e) when (e is SocketException or DnsFormatException or IOException
                    || (e is OperationCanceledException && !cancellation.IsCancellationRequested))
                {
                    // Try the next upstream server.
                }
            }

            return last;
        }
        finally
        {
            Interlocked.Decrement(ref _underWay);
        }
    }

    private async Task<DnsAnswer> AskAsync(IPEndPoint server, string name, DnsType type, CancellationToken cancellation)
    {
        ushort id;
        lock (_gate)
        {
            id = (ushort)random.NextUInt64();
        }

        byte[] question = DnsWriter.Question(id, name, type);
        using Socket socket = new(server.AddressFamily, SocketType.Dgram, ProtocolType.Udp);
        await socket.ConnectAsync(server, cancellation);
        await socket.SendAsync(question, cancellation);
        byte[] buffer = new byte[AnswerBytesMax];
        int length = await socket.ReceiveAsync(buffer, cancellation);
        (DnsAnswer answer, bool truncated) = DnsReader.Answer(buffer.AsSpan(0, length), id);
        return truncated ? await AskWholeAsync(server, question, id, cancellation) : answer;
    }

    private static async Task<DnsAnswer> AskWholeAsync(IPEndPoint server, byte[] question, ushort id, CancellationToken cancellation)
    {
        using Socket socket = new(server.AddressFamily, SocketType.Stream, ProtocolType.Tcp);
        await socket.ConnectAsync(server, cancellation);
        await using NetworkStream stream = new(socket);
        byte[] length = new byte[2];
        BinaryPrimitives.WriteUInt16BigEndian(length, (ushort)question.Length);
        await stream.WriteAsync((byte[])[.. length, .. question], cancellation);
        await stream.ReadExactlyAsync(length, cancellation);
        byte[] message = new byte[BinaryPrimitives.ReadUInt16BigEndian(length)];
        await stream.ReadExactlyAsync(message, cancellation);
        return DnsReader.Answer(message, id).Answer;
    }
}
