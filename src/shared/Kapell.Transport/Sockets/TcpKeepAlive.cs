using System.Net;
using System.Net.Sockets;
using Microsoft.AspNetCore.Server.Kestrel.Transport.Sockets;
using Microsoft.Extensions.DependencyInjection;

namespace Kapell.Transport.Sockets;

/// <summary>TCP keepalive, which ends an idle connection within three minutes after its peer has vanished.</summary>
internal static class TcpKeepAlive
{
    private const int IdleSeconds = 30, IntervalSeconds = 15; // Linux gives up after nine probes

    /// <summary>Enables keepalive on a TCP socket. A listener's connections inherit it.</summary>
    public static Socket Enable(Socket socket)
    {
        if (socket.AddressFamily != AddressFamily.Unix)
        {
            socket.SetSocketOption(SocketOptionLevel.Socket, SocketOptionName.KeepAlive, true);
            socket.SetSocketOption(SocketOptionLevel.Tcp, SocketOptionName.TcpKeepAliveTime, IdleSeconds);
            socket.SetSocketOption(SocketOptionLevel.Tcp, SocketOptionName.TcpKeepAliveInterval, IntervalSeconds);
        }

        return socket;
    }

    /// <summary>Enables keepalive on all ports of a Kestrel server.</summary>
    public static void AddTo(IServiceCollection services) => services.PostConfigure<SocketTransportOptions>(static options =>
    {
        Func<EndPoint, Socket> bind = options.CreateBoundListenSocket;
        options.CreateBoundListenSocket = address => Enable(bind(address));
    });
}
