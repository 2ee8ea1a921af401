using System.Net.Sockets;
using System.Runtime.InteropServices;
using Kapell.Base;

namespace Kapell.Transport.Traffic;

/// <summary>The kernel's queue of a TCP socket's outgoing bytes, which a reset discards.</summary>
internal static class SendQueue
{
    private const int Tcp = 6, TcpInfo = 11;

    /// <summary>The offsets of <c>tcpi_unacked</c> and <c>tcpi_notsent_bytes</c> in Linux's <c>tcp_info</c>.</summary>
    private const int Unacknowledged = 24, Unsent = 144;

    /// <returns>False also for a closed socket, and on other systems than Linux.</returns>
    public static bool HasBytes(Socket? socket)
    {
        Span<byte> info = stackalloc byte[Unsent + sizeof(uint)];
        try
        {
            return Platform.IsLinux && socket?.GetRawSocketOption(Tcp, TcpInfo, info) == info.Length
                && (MemoryMarshal.Read<uint>(info[Unacknowledged..]) > 0 || MemoryMarshal.Read<uint>(info[Unsent..]) > 0);
        }
        catch (Exception e) when (e is ObjectDisposedException or SocketException)
        {
            return false;
        }
    }
}
