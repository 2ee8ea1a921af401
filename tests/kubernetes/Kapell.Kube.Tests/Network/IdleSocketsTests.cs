using System.Net.Sockets;
using Kapell.Transport.Names;
using Xunit;

namespace Kapell.Kube.Tests.Network;

public sealed class IdleSocketsTests
{
    [Fact]
    public void The_longest_idle_connection_is_closed_to_make_room()
    {
        using Socket first = New(), second = New(), third = New(), fourth = New();
        IdleSockets sockets = new(2);
        sockets.Add(first);
        sockets.Add(second);
        sockets.Used(first);
        sockets.Add(third);
        Assert.Equal([false, true, false], [IsClosed(first), IsClosed(second), IsClosed(third)]);
        sockets.Remove(third);
        sockets.Add(fourth);
        Assert.Equal([false, false], [IsClosed(first), IsClosed(fourth)]);
    }

    private static Socket New() => new(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp);

    private static bool IsClosed(Socket socket) => socket.SafeHandle.IsClosed;
}
