using System.Net.Sockets;

namespace Kapell.Transport.Names;

/// <summary>Limits a server's open connections by closing the one that has been idle longest. Safe for concurrent use.</summary>
internal sealed class IdleSockets(int max)
{
    private readonly Lock _gate = new();
    private readonly LinkedList<Socket> _byUse = []; // least recently used first
    private readonly Dictionary<Socket, LinkedListNode<Socket>> _nodes = [];

    public void Add(Socket socket)
    {
        lock (_gate)
        {
            _nodes.Add(socket, _byUse.AddLast(socket));
            if (_byUse.Count > max)
            {
                Socket idle = _byUse.First!.Value; // Count > max, so the list is not empty
                Forget(idle);
                idle.Dispose();
            }
        }
    }

    public void Used(Socket socket)
    {
        lock (_gate)
        {
            if (_nodes.TryGetValue(socket, out LinkedListNode<Socket>? node))
            {
                _byUse.Remove(node);
                _byUse.AddLast(node);
            }
        }
    }

    public void Remove(Socket socket)
    {
        lock (_gate)
        {
            Forget(socket);
        }
    }

    private void Forget(Socket socket)
    {
        if (_nodes.Remove(socket, out LinkedListNode<Socket>? node))
        {
            _byUse.Remove(node);
        }
    }
}
