using System.Buffers.Binary;
using System.Net;
using System.Net.Sockets;
using Kapell.Base;
using Kapell.Transport.Sockets;
using Microsoft.Extensions.Logging;

namespace Kapell.Transport.Names;

/// <summary>Serves DNS queries over UDP and TCP. A malformed or slow query does not block other clients.</summary>
/// <param name="sharesPort">True sets SO_REUSEPORT, so that another server may listen on the same address.</param>
internal sealed class DnsServer(IPEndPoint address, bool sharesPort, IResolver resolver, DnsMetrics metrics, TimeProvider time, ILogger log)
    : IDisposable
{
    private const int QuestionBytesMax = 4096;
    private const int ConnectionsMax = 200;
    private const int SocketLevel = 1; // SOL_SOCKET
    private const int ReusePort = 15; // SO_REUSEPORT; linux/socket.h
    private static readonly TimeSpan QuietMax = TimeSpan.FromSeconds(10), OpenAgainAfter = TimeSpan.FromSeconds(2);
    private static readonly TimeSpan OtherRestartsWithin = TimeSpan.FromMinutes(1);
    private readonly Socket _udp = new(address.AddressFamily, SocketType.Dgram, ProtocolType.Udp);
    private readonly Socket _tcp = new(address.AddressFamily, SocketType.Stream, ProtocolType.Tcp);
    private readonly IdleSockets _connections = new(ConnectionsMax);

    /// <exception cref="SocketException">The address is in use, or is not an address of this machine.</exception>
    /// <param name="isDualStack">True makes the IPv6 sockets accept IPv4 too.</param>
    public void Open(bool isDualStack = false)
    {
        SetOptions(isDualStack);

        // With port 0, TCP chooses the number: a machine has far more TCP ports in use than UDP ports.
        _tcp.Bind(address);
        _udp.Bind(address.Port == 0 ? (IPEndPoint)_tcp.LocalEndPoint! : address);
        _tcp.Listen();
    }

    /// <summary>Opens the ports and serves. While another program has the port of one protocol, the other protocol is served.</summary>
    /// <param name="report">Is told every few seconds that the port of a protocol is taken (true), and once that it is open.</param>
    /// <exception cref="SocketException">The address is not one of this machine, or needs a privilege.</exception>
    public Task OpenWhenFreeAsync(bool isDualStack, Action<ProtocolType, bool> report, CancellationToken stopping)
    {
        async Task ServeWhenFreeAsync(Socket socket, Func<CancellationToken, Task> serve, CancellationToken running)
        {
            while (!TryOpen(socket))
            {
                // The other program could not start again if its TCP port were taken during its restart.
                long takenAt = time.GetTimestamp();
                do
                {
                    report(socket.ProtocolType, true);
                    await Task.Delay(OpenAgainAfter, time, running);
                    takenAt = socket == _tcp && IsTcpPortTaken() ? time.GetTimestamp() : takenAt;
                }
                while (socket == _tcp && time.GetElapsedTime(takenAt) < OtherRestartsWithin);
            }

            report(socket.ProtocolType, false);
            await serve(running);
        }

        SetOptions(isDualStack);
        return Supervisor.RunAsync([running => ServeWhenFreeAsync(_udp, DatagramsAsync, running),
            running => ServeWhenFreeAsync(_tcp, ConnectionsAsync, running)], stopping);
    }

    public IPEndPoint Address => (IPEndPoint)_udp.LocalEndPoint!;

    public Task RunAsync(CancellationToken stopping) => Supervisor.RunAsync([DatagramsAsync, ConnectionsAsync], stopping);

    public void Dispose()
    {
        _udp.Dispose();
        _tcp.Dispose();
    }

    private void SetOptions(bool isDualStack)
    {
        if (isDualStack)
        {
            _udp.DualMode = _tcp.DualMode = true;
        }

        if (sharesPort && OperatingSystem.IsLinux())
        {
            _udp.SetRawSocketOption(SocketLevel, ReusePort, BitConverter.GetBytes(1));
            _tcp.SetRawSocketOption(SocketLevel, ReusePort, BitConverter.GetBytes(1));
        }

        _tcp.SetSocketOption(SocketOptionLevel.Socket, SocketOptionName.ReuseAddress, true);
    }

    private bool IsTcpPortTaken()
    {
        // With SO_REUSEADDR, a socket that does not listen is in nobody's way.
        using Socket probe = new(address.AddressFamily, SocketType.Stream, ProtocolType.Tcp);
        probe.SetSocketOption(SocketOptionLevel.Socket, SocketOptionName.ReuseAddress, true);
        try
        {
            probe.Bind(address);
            return false;
        }
        catch (SocketException e) when (e.SocketErrorCode == SocketError.AddressAlreadyInUse)
        {
            return true;
        }
    }

    private bool TryOpen(Socket socket)
    {
        try
        {
            if (!socket.IsBound)
            {
                socket.Bind(address);
            }

            if (socket == _tcp)
            {
                socket.Listen();
            }

            return true;
        }
        catch (SocketException e) when (e.SocketErrorCode == SocketError.AddressAlreadyInUse)
        {
            // dnsmasq, on all addresses, sets this option too. For UDP, the socket with the more specific address then gets the queries.
            socket.SetSocketOption(SocketOptionLevel.Socket, SocketOptionName.ReuseAddress, true);
            return false;
        }
    }

    private async Task DatagramsAsync(CancellationToken stopping)
    {
        byte[] buffer = new byte[QuestionBytesMax];
        IPEndPoint any = new(address.AddressFamily == AddressFamily.InterNetworkV6 ? IPAddress.IPv6Any : IPAddress.Any, 0);
        while (!stopping.IsCancellationRequested)
        {
            try
            {
                SocketReceiveFromResult got = await _udp.ReceiveFromAsync(buffer, SocketFlags.None, any, stopping);
                _ = AnswerDatagramAsync(buffer.AsMemory(0, got.ReceivedBytes).ToArray(), got.RemoteEndPoint, stopping);
            }
            catch (SocketException)
            {
                // The kernel reports an ICMP error for an earlier response on the next read. Ignore it.
            }
        }
    }

    private async Task AnswerDatagramAsync(byte[] message, EndPoint client, CancellationToken stopping)
    {
        try
        {
            if (await AnswerAsync(message, "udp", stopping) is { } answer)
            {
                await _udp.SendToAsync(answer, SocketFlags.None, client, stopping);
            }
        }
        catch (Exception e) when (e is SocketException or ObjectDisposedException or OperationCanceledException)
        {
            // The response is lost; a DNS client retries after its timeout.
        }
    }

    private async Task ConnectionsAsync(CancellationToken stopping)
    {
        while (!stopping.IsCancellationRequested)
        {
            Socket client = await Acceptor.NextAsync(_tcp, time, stopping);
            _connections.Add(client);
            _ = ServeAsync(client, stopping);
        }
    }

    private async Task ServeAsync(Socket client, CancellationToken stopping)
    {
        try
        {
            await using NetworkStream stream = new(client, ownsSocket: true);
            byte[] length = new byte[2];
            while (true)
            {
                using CancellationTokenSource quiet = new(QuietMax, time);
                using CancellationTokenSource either = CancellationTokenSource.CreateLinkedTokenSource(stopping, quiet.Token);
                await stream.ReadExactlyAsync(length, either.Token);
                _connections.Used(client);
                byte[] message = new byte[Math.Min(BinaryPrimitives.ReadUInt16BigEndian(length), (ushort)QuestionBytesMax)];
                await stream.ReadExactlyAsync(message, either.Token);
                if (await AnswerAsync(message, "tcp", either.Token) is not { } answer)
                {
                    return;
                }

                BinaryPrimitives.WriteUInt16BigEndian(length, (ushort)answer.Length);
                await stream.WriteAsync((byte[])[.. length, .. answer], either.Token);
            }
        }
        catch (Exception e) when (e is IOException or SocketException or ObjectDisposedException or OperationCanceledException)
        {
            // The client closed the connection, or the idle timeout expired.
        }
        finally
        {
            _connections.Remove(client);
        }
    }

    private async Task<byte[]?> AnswerAsync(byte[] message, string protocol, CancellationToken stopping)
    {
        DnsQuestion question;
        try
        {
            question = DnsReader.Question(message);
        }
        catch (DnsFormatException)
        {
            // Answer a malformed query with a bare FORMERR header. Ignore responses and messages shorter than a header.
            metrics.Count(protocol, DnsType.Any, DnsCode.FormatError, TimeSpan.Zero);
            return message.Length < 12 || (message[2] & 0x80) != 0 ? null
                : [message[0], message[1], 0x80, (byte)DnsCode.FormatError, 0, 0, 0, 0, 0, 0, 0, 0];
        }

        long began = time.GetTimestamp();
        DnsAnswer answer;
        try
        {
            answer = await resolver.ResolveAsync(question.Name, question.Type, stopping);
        }
        catch (Exception e) when (e is not OperationCanceledException)
        {
            TransportLog.QuestionFailed(log, e, question.Name);
            answer = DnsAnswer.Failed(DnsCode.ServerFailure);
        }

        metrics.Count(protocol, question.Type, answer.Code, time.GetElapsedTime(began));
        return DnsWriter.Answer(question, answer, protocol == "udp" ? question.AnswerBytesMax : ushort.MaxValue);
    }
}
