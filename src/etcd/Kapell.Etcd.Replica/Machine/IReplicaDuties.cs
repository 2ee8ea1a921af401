using Kapell.Etcd.Protocol;
using Kapell.Raft;

namespace Kapell.Etcd.Replica.Machine;

/// <summary>Sends Raft messages to the other members.</summary>
public interface IMessageSender
{
    /// <summary>
    /// Sends messages in order per member, except that small ones may overtake large ones. Undeliverable messages are dropped.
    /// </summary>
    void Send(IReadOnlyList<Message> messages);
}

/// <summary>The write-ahead log, as <see cref="ReplicaTurns"/> uses it.</summary>
public interface IReadyLog
{
    /// <summary>
    /// Persists a <see cref="Ready"/> after all earlier ones, with fsync if required. Its number must then reach
    /// <see cref="ReplicaTurns.Persisted"/> in a later round, so requests that arrived meanwhile are written as one batch before the
    /// responses go out.
    /// </summary>
    void Write(Ready ready);
}

/// <summary>The callbacks that a host provides to <see cref="ReplicaTurns"/>; all are called within the replica's turn.</summary>
public interface IReplicaDuties
{
    /// <summary>Runs an action immediately, under the store's write lock.</summary>
    void Own(Action work);

    /// <summary>
    /// Calls <see cref="ReplicaMachine.Apply"/> under the store's write lock, then does follow-up work such as starting a checkpoint.
    /// </summary>
    void Apply(IReadOnlyList<Entry> entries);

    /// <summary>Called when the known leader or this member's role has changed.</summary>
    void LeaderChanged(SoftState soft);

    /// <summary>Called after a snapshot from the leader has been persisted and has replaced the store.</summary>
    void Installed(CheckpointHead head);

    /// <summary>Called when the members or their addresses may have changed; this member may have been removed.</summary>
    void MembersChanged();
}

/// <summary>Receives the result of an asynchronous operation once.</summary>
public interface IOutcome<in T>
{
    /// <summary>Delivers the result.</summary>
    void Set(T outcome);
}
