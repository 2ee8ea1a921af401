using System.Net;
using System.Net.Sockets;

namespace Kapell.Client;

/// <summary>
/// Opens TCP connections that detect a network partition, and recover from one, within seconds. With its default settings the kernel would
/// back off retransmissions for up to two minutes.
/// </summary>
internal static class ServerConnection
{
    private const int TcpLevel = 6; // IPPROTO_TCP
    private const int TcpUserTimeout = 18; // RFC 5482; linux/tcp.h
    private const int KeepAliveAfterSeconds = 5;
    private const int KeepAliveEverySeconds = 2;
    private const int KeepAliveProbes = 3;

    /// <summary>The TCP_USER_TIMEOUT. A busy peer's kernel still sends ACKs, so only a dead or partitioned machine exceeds it.</summary>
    private static readonly TimeSpan SilenceMax = TimeSpan.FromSeconds(12);

    /// <summary>The timeout of one connect attempt. A new attempt sends a SYN at once, while the old one would back off.</summary>
    private static readonly TimeSpan AttemptMax = TimeSpan.FromSeconds(3);

    /// <summary>
    /// Tries the host's addresses in turn until one accepts, all of them refuse, or the handler's ConnectTimeout is over.
    /// </summary>
    public static async ValueTask<Stream> OpenAsync(SocketsHttpConnectionContext context, CancellationToken cancellation)
    {
        DnsEndPoint server = context.DnsEndPoint;
        while (true)
        {
            IPAddress[] addresses = IPAddress.TryParse(server.Host.Trim('[', ']'), out IPAddress? literal) ? [literal]
                : await Dns.GetHostAddressesAsync(server.Host, cancellation).OffContext();
            SocketException? refusal = addresses.Length == 0 ? new SocketException((int)SocketError.HostNotFound) : null;
            bool isSilent = false;
            foreach (IPAddress address in addresses)
            {
                try
                {
                    if (await TryAsync(new IPEndPoint(address, server.Port), cancellation).OffContext() is { } stream)
                    {
                        return stream;
                    }

                    isSilent = true;
                }
                catch (SocketException e)
                {
                    refusal = e;
                }
            }

            if (refusal is not null && !isSilent)
            {
                throw refusal;
            }
        }
    }

    /// <returns>Null if the attempt timed out.</returns>
    private static async Task<Stream?> TryAsync(IPEndPoint server, CancellationToken cancellation)
    {
        Socket socket = new(server.AddressFamily, SocketType.Stream, ProtocolType.Tcp) { NoDelay = true };
        try
        {
            using CancellationTokenSource attempt = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
            attempt.CancelAfter(AttemptMax);
            LimitSilence(socket);
            await socket.ConnectAsync(server, attempt.Token).OffContext();
            return new NetworkStream(socket, ownsSocket: true);
        }
        catch (OperationCanceledException) when (!cancellation.IsCancellationRequested)
        {
            socket.Dispose();
            return null;
        }
        catch
        {
            socket.Dispose();
            throw;
        }
    }

    private static void LimitSilence(Socket socket)
    {
        socket.SetSocketOption(SocketOptionLevel.Socket, SocketOptionName.KeepAlive, true);
        socket.SetSocketOption(SocketOptionLevel.Tcp, SocketOptionName.TcpKeepAliveTime, KeepAliveAfterSeconds);
        socket.SetSocketOption(SocketOptionLevel.Tcp, SocketOptionName.TcpKeepAliveInterval, KeepAliveEverySeconds);
        socket.SetSocketOption(SocketOptionLevel.Tcp, SocketOptionName.TcpKeepAliveRetryCount, KeepAliveProbes);
        if (OperatingSystem.IsLinux())
        {
            // Keep-alive probes cover only idle connections. TCP_USER_TIMEOUT covers unacknowledged data.
            socket.SetRawSocketOption(TcpLevel, TcpUserTimeout, BitConverter.GetBytes((int)SilenceMax.TotalMilliseconds));
        }
    }
}
