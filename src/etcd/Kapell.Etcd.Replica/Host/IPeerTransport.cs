using Kapell.Etcd.Protocol;
using Kapell.Etcd.Replica.Machine;
using Kapell.Mvcc;
using Kapell.Raft;

namespace Kapell.Etcd.Replica.Host;

/// <summary>
/// The transport to the other members. It never blocks: a message that cannot be sent is dropped and reported, and Raft retries.
/// </summary>
public interface IPeerTransport : IMessageSender
{
    /// <summary>True while a checkpoint file is being streamed to a lagging member. Thread-safe.</summary>
    bool IsSendingSnapshot { get; }

    /// <summary>Sets the current members and their addresses; the transport stops talking to all others.</summary>
    void Know(ulong self, IReadOnlyCollection<Member> members, IReadOnlyCollection<ulong> removed);
}

/// <summary>Receives messages and events from the peer transport. Called from any thread.</summary>
public interface IPeerEvents
{
    /// <summary>Delivers a Raft message. The caller must apply backpressure while the replica's inbox is full.</summary>
    void Received(Message message);

    /// <summary>Delivers a snapshot from the leader that is stored on disk and loaded. The receiver takes ownership of the store.</summary>
    void Received(InstallSnapshot message, CheckpointHead head, MvccStore store);

    /// <summary>Reports that a message to the member could not be delivered.</summary>
    void Unreachable(MemberId member);

    /// <summary>Reports that the connection to the member broke; if it is the leader, it may have died.</summary>
    void Disconnected(MemberId member);

    /// <summary>Reports that a peer says this member was permanently removed from the cluster.</summary>
    void RemovedHere();

    /// <summary>Reports the end of a snapshot transfer to the member; <paramref name="whole"/> is false if it failed.</summary>
    void SnapshotSent(MemberId member, bool whole);
}

/// <summary>A transport that drops all messages, for a cluster of one member.</summary>
public sealed class NoPeers : IPeerTransport
{
    /// <inheritdoc/>
    public bool IsSendingSnapshot => false;

    /// <inheritdoc/>
    public void Send(IReadOnlyList<Message> messages)
    {
    }

    /// <inheritdoc/>
    public void Know(ulong self, IReadOnlyCollection<Member> members, IReadOnlyCollection<ulong> removed)
    {
    }
}
