using System.Buffers.Binary;
using System.Net;
using System.Net.Sockets;
using Kapell.Base;

namespace Kapell.Transport.Names;

/// <summary>
/// Forwards a query to the upstream servers in order, over UDP, and over TCP if the response is truncated. As in CoreDNS, a server that
/// has failed twice in a row goes last, until it answers a probe.
/// </summary>
internal sealed class Forwarder(IReadOnlyList<IPEndPoint> servers, TimeProvider time, Prng random) : IForwarder
{
    private const int AnswerBytesMax = 65535;
    private const int UnderWayMax = 1000;
    private const int FailuresMax = 2;
    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(2);
    private readonly Lock _gate = new(); // guards random
    private readonly Upstream[] _servers = [.. servers.Select(static s => new Upstream(s))];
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
            foreach (Upstream down in _servers.Where(static s => s.Failures >= FailuresMax))
            {
                if (down.Probe.IsCompleted)
                {
                    down.Probe = TryAskAsync(down, "", DnsType.Ns, cancellation); // the root's servers: any answer will do
                }
            }

            foreach (Upstream server in _servers.OrderBy(static s => s.Failures >= FailuresMax))
            {
                last = await TryAskAsync(server, name, type, cancellation) ?? last;
                cancellation.ThrowIfCancellationRequested();
                if (last.Code is DnsCode.NoError or DnsCode.NoSuchName)
                {
                    break;
                }
            }

            return last;
        }
        finally
        {
            Interlocked.Decrement(ref _underWay);
        }
    }

    /// <returns>Null if the server gives no valid answer in time.</returns>
    private async Task<DnsAnswer?> TryAskAsync(Upstream server, string name, DnsType type, CancellationToken cancellation)
    {
        using CancellationTokenSource late = new(Timeout, time);
        using CancellationTokenSource either = CancellationTokenSource.CreateLinkedTokenSource(cancellation, late.Token);
        try
        {
            DnsAnswer answer = await AskAsync(server.Address, name, type, either.Token);
            server.Failures = 0;
            return answer;
        }
        catch (Exception e) when (e is SocketException or DnsFormatException or IOException or OperationCanceledException)
        {
            server.Failures = Math.Min(FailuresMax, server.Failures + 1);
            return null;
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

    /// <summary>A server's health. Concurrent queries may lose a count or send a probe twice, which does no harm.</summary>
    private sealed class Upstream(IPEndPoint address)
    {
        public IPEndPoint Address => address;

        public int Failures { get; set; }

        public Task Probe { get; set; } = Task.CompletedTask;
    }
}
