using System.Net.Sockets;

namespace Kapell.Etcd.Server.Peers;

/// <summary>
/// Sets the TCP user timeout: how long sent data may stay unacknowledged before the connection fails. Each OS has its own option.
/// </summary>
internal static class PeerTcpUserTimeout
{
    private const int Tcp = 6;
    private const int UserTimeout = 18; // Linux: TCP_USER_TIMEOUT, milliseconds
    private const int DropTime = 0x80; // macOS: TCP_RXT_CONNDROPTIME, seconds
    private const int RetransmitMax = 5; // Windows: TCP_MAXRT, seconds

    public static void Set(Socket socket, TimeSpan most)
    {
        (int option, double value) = OperatingSystem.IsLinux() ? (UserTimeout, most.TotalMilliseconds)
            : (OperatingSystem.IsMacOS() ? DropTime : RetransmitMax, Math.Max(1, Math.Ceiling(most.TotalSeconds)));
        socket.SetRawSocketOption(Tcp, option, BitConverter.GetBytes((int)value));
    }
}
