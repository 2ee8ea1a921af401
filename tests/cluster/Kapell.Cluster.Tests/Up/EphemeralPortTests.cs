using System.Net;
using System.Net.Sockets;
using Kapell.Transport.Sockets;
using Xunit;

namespace Kapell.Cluster.Tests.Up;

public sealed class EphemeralPortTests
{
    [Fact]
    public void The_kernel_gives_a_chosen_port_to_no_other_socket_until_its_server_listens()
    {
        HashSet<int> chosen = [.. Enumerable.Range(0, 20).Select(static _ => EphemeralPorts.Reserve())];
        for (int i = 0; i < 5000; i++)
        {
            using Socket other = new(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp);
            other.Bind(new IPEndPoint(IPAddress.Loopback, 0));
            Assert.DoesNotContain(((IPEndPoint)other.LocalEndPoint!).Port, chosen);
        }

        using TcpListener server = new(IPAddress.Loopback, chosen.First());
        server.Start();
        Assert.True(server.Server.IsBound);
    }
}
