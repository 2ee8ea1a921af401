using System.Runtime.InteropServices;

namespace Kapell.Transport.Sockets;

/// <summary>Tells sockets their epoll events, edge-triggered.</summary>
internal interface ISocketPoller
{
    /// <summary>Runs work, now or later, on a thread that may call <see cref="Add"/> and <see cref="Remove"/>.</summary>
    void Ask(Action work);

    /// <summary>Routes the socket's events to the connection.</summary>
    /// <returns>The key for <see cref="Remove"/>.</returns>
    /// <exception cref="IOException">The poller has stopped, or epoll refused the socket.</exception>
    int Add(ILoopSocket connection, SafeHandle socket);

    /// <summary>Unregisters a socket, which must still be open.</summary>
    void Remove(int key, SafeHandle socket);
}
