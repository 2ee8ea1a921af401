using System.Net.Sockets;
using System.Runtime.InteropServices;
using System.Runtime.Versioning;

namespace Kapell.Node.Traffic;

/// <summary>
/// Passes sockets over a Unix socket (SCM_RIGHTS, unix(7)): one byte with each, then one without. Both processes then accept from one
/// backlog. With SO_REUSEPORT each would have its own, which is lost when it closes.
/// </summary>
[SupportedOSPlatform("linux")]
internal static unsafe partial class SocketPassing
{
    private const int SocketLevel = 1, Rights = 1, NoSignal = 0x4000; // SOL_SOCKET, SCM_RIGHTS, MSG_NOSIGNAL
    private static readonly TimeSpan WaitMax = TimeSpan.FromSeconds(20);

    /// <exception cref="IOException">The other process has ended, or does not read.</exception>
    public static void Send(Socket channel, IEnumerable<Socket> sockets)
    {
        foreach (Socket socket in sockets)
        {
            Transfer(channel, SelectMode.SelectWrite, (int)socket.Handle);
        }

        Transfer(channel, SelectMode.SelectWrite, null);
    }

    /// <exception cref="IOException">The other process has ended, or does not write.</exception>
    public static List<Socket> Receive(Socket channel)
    {
        List<Socket> sockets = [];
        while (Transfer(channel, SelectMode.SelectRead, -1) is { } descriptor)
        {
            // The descriptor stays non-blocking. Without this setting, NetworkStream would refuse the accepted sockets.
            sockets.Add(new Socket(new SafeSocketHandle(descriptor, ownsHandle: true)) { Blocking = true });
        }

        return sockets;
    }

    /// <summary>Sends or receives one byte, and returns the descriptor that went with it.</summary>
    private static int? Transfer(Socket channel, SelectMode direction, int? descriptor)
    {
        byte content = 0;
        IoVector vector = new() { Start = &content, Length = 1 };
        RightsMessage rights = new() { Level = SocketLevel, Type = Rights, Descriptor = descriptor ?? -1 };
        rights.Length = (nuint)(sizeof(nuint) + (3 * sizeof(int)));
        MessageHeader header = new() { Vectors = &vector, VectorCount = 1, Control = &rights };
        header.ControlLength = descriptor is null ? 0 : (nuint)sizeof(RightsMessage);
        if (!channel.Poll(WaitMax, direction))
        {
            throw new IOException($"the other traffic process has not answered within {WaitMax.TotalSeconds} s");
        }

        nint count = direction == SelectMode.SelectWrite
            ? SendMessage((int)channel.Handle, &header, NoSignal) : ReceiveMessage((int)channel.Handle, &header, 0);
        if (count != 1)
        {
            throw new IOException($"the listening sockets were not passed on: {Marshal.GetLastPInvokeErrorMessage()}");
        }

        return header.ControlLength > 0 ? rights.Descriptor : null;
    }

    [LibraryImport("libc", EntryPoint = "sendmsg", SetLastError = true)]
    private static partial nint SendMessage(int socket, MessageHeader* message, int flags);

    [LibraryImport("libc", EntryPoint = "recvmsg", SetLastError = true)]
    private static partial nint ReceiveMessage(int socket, MessageHeader* message, int flags);

    /// <summary>struct iovec.</summary>
    [StructLayout(LayoutKind.Sequential)]
    private struct IoVector
    {
        public byte* Start;
        public nuint Length;
    }

    /// <summary>struct cmsghdr, and its content.</summary>
    [StructLayout(LayoutKind.Sequential)]
    private struct RightsMessage
    {
        public nuint Length;
        public int Level, Type, Descriptor;
    }

    /// <summary>struct msghdr.</summary>
    [StructLayout(LayoutKind.Sequential)]
    private struct MessageHeader
    {
        public nint Name;
        public uint NameLength;
        public IoVector* Vectors;
        public nuint VectorCount;
        public RightsMessage* Control;
        public nuint ControlLength;
        public int Flags;
    }
}
