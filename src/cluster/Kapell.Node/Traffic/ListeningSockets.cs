using System.Net;
using System.Net.Sockets;

namespace Kapell.Node.Traffic;

/// <summary>The ports of a traffic process: those inherited from its predecessor, and those that it binds. Thread-safe.</summary>
internal sealed class ListeningSockets(IEnumerable<Socket> inherited, Func<IPEndPoint, Socket> bind)
{
    private readonly Lock _gate = new(); // guards both lists
    private readonly List<Socket> _unclaimed = [.. inherited], _open = [];

    /// <summary>Returns a bound socket. The caller closes it.</summary>
    public Socket Open(IPEndPoint address)
    {
        lock (_gate)
        {
            Socket socket = _unclaimed.Find(s => address.Equals(s.LocalEndPoint)) ?? bind(address);
            _unclaimed.Remove(socket);
            _open.RemoveAll(static s => s.SafeHandle.IsClosed);
            _open.Add(socket);
            return socket;
        }
    }

    public Socket[] List()
    {
        lock (_gate)
        {
            return [.. _open.Where(static s => !s.SafeHandle.IsClosed)];
        }
    }

    /// <summary>Closes the inherited sockets for which the first table had no use.</summary>
    public void CloseUnclaimed()
    {
        lock (_gate)
        {
            _unclaimed.ForEach(static s => s.Dispose());
            _unclaimed.Clear();
        }
    }
}
