namespace Kapell.Transport.Sockets;

/// <summary>A socket that an <see cref="ISocketPoller"/> watches.</summary>
internal interface ILoopSocket
{
    /// <summary>Handles epoll events. A <see cref="SharedPoller"/> may call it on several threads at once.</summary>
    void Happened(uint events);

    void Abort();
}
