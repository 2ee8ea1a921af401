namespace Kapell.Etcd.Rpc.Sockets;

/// <summary>A socket that a <see cref="SocketLoop"/> watches.</summary>
internal interface ILoopSocket
{
    /// <summary>Handles epoll events. Runs on the loop's thread.</summary>
    void Happened(uint events);

    void Abort();
}
