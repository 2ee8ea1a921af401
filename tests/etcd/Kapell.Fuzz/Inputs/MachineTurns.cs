using Kapell.Etcd.Replica.Machine;
using Kapell.Raft;

namespace Kapell.Fuzz.Inputs;

/// <summary>Drives a replica synchronously, treating every log write as durable at once.</summary>
internal static class MachineTurns
{
    /// <summary>Processes all pending <c>Ready</c> batches.</summary>
    /// <param name="applying">Called with the committed entries before they are applied.</param>
    public static void Work(this ReplicaMachine replica, IReplicaWaiters waiters, Action<IReadOnlyList<Entry>>? applying = null)
    {
        while (replica.Raft.HasReady)
        {
            Ready ready = replica.TakeReady();
            if (ready.NeedsPersist)
            {
                replica.Raft.Persisted(ready.Number);
            }

            applying?.Invoke(ready.Committed);
            replica.Apply(ready.Committed, waiters);
        }
    }
}
