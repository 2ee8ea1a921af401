using System.Net;
using System.Net.Sockets;

namespace Kapell.Testing;

/// <summary>
/// Reserves free loopback ports. On Linux they stay bound until disposal, so that no other program takes one before a component starts or
/// while it restarts; the component can still listen on a port that is only bound. Other systems release them at once.
/// </summary>
internal sealed class Ports : IDisposable
{
    private readonly Socket[] _reserved;

    public Ports(int count)
    {
        _reserved = [.. Enumerable.Range(0, count)
            .Select(static _ => new Socket(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp))];
        foreach (Socket socket in _reserved)
        {
            socket.Bind(new IPEndPoint(IPAddress.Loopback, 0));
        }

        Numbers = [.. _reserved.Select(static s => ((IPEndPoint)s.LocalEndPoint!).Port)];
        if (!OperatingSystem.IsLinux())
        {
            Dispose();
        }
    }

    public IReadOnlyList<int> Numbers { get; }

    /// <summary>False if another program has taken one of the ports.</summary>
    public bool AreFree()
    {
        try
        {
            foreach (int port in Numbers)
            {
                using Socket probe = new(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp);
                probe.Bind(new IPEndPoint(IPAddress.Loopback, port));
            }

            return true;
        }
        catch (SocketException)
        {
            return false;
        }
    }

    public void Dispose()
    {
        foreach (Socket socket in _reserved)
        {
            socket.Dispose();
        }
    }
}
