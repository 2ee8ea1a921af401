using System.Net.Sockets;
using System.Runtime.InteropServices;

namespace Kapell.Network.Proxy;

/// <summary>Opens netlink sockets to netfilter, for which .NET has no address family.</summary>
internal static partial class NetfilterSocket
{
    private const int Netlink = 16, RawAndCloseOnExec = 3 | 0x80000, Netfilter = 12;

    /// <param name="groups">The bits of the notifications to receive.</param>
    /// <exception cref="SocketException">The kernel refuses.</exception>
    public static Socket Open(uint groups)
    {
        int handle = socket(Netlink, RawAndCloseOnExec, Netfilter);
        if (handle < 0)
        {
            throw new SocketException((int)SocketError.ProtocolNotSupported, $"netlink: error {Marshal.GetLastPInvokeError()}");
        }

        SafeSocketHandle owned = new(handle, ownsHandle: true);
        byte[] address = [Netlink, 0, 0, 0, 0, 0, 0, 0, .. BitConverter.GetBytes(groups)]; // sockaddr_nl: family, padding, port, groups
        if (bind(handle, address, address.Length) != 0)
        {
            owned.Dispose();
            throw new SocketException((int)SocketError.AccessDenied, $"netlink: error {Marshal.GetLastPInvokeError()}");
        }

        return new Socket(owned) { ReceiveBufferSize = 1 << 20 };
    }

    [LibraryImport("libc", SetLastError = true)]
    private static partial int socket(int domain, int type, int protocol);

    [LibraryImport("libc", SetLastError = true)]
    private static partial int bind(int socket, byte[] address, int length);
}
