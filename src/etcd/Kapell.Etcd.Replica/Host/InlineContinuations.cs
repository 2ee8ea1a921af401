using Kapell.Etcd.Replica.Machine;
using Kapell.Transport;

namespace Kapell.Etcd.Replica.Host;

/// <summary>
/// Runs short continuations inline at the end of the replica's round, when no lock is held. Their responses then go out with the batch, and
/// no other thread has to be woken.
/// </summary>
internal sealed class InlineContinuations
{
    private readonly List<IPrompt> _ready = []; // Used only by the thread that holds the turn.
    private int _owner;

    private interface IPrompt
    {
        void Tell();
    }

    /// <summary>True if the current thread holds the replica's turn.</summary>
    public bool IsOwner => Environment.CurrentManagedThreadId == Volatile.Read(ref _owner);

    /// <summary>Marks the current thread as the holder of the replica's turn.</summary>
    public void BeginTurn() => Volatile.Write(ref _owner, Environment.CurrentManagedThreadId);

    public void EndTurn() => Volatile.Write(ref _owner, 0);

    /// <summary>Completes the collected outcomes. The thread that holds the turn calls this after each round.</summary>
    public void Tell()
    {
        if (_ready.Count == 0)
        {
            return;
        }

        bool batch = WorkBatch.TryBegin();
        for (int i = 0; i < _ready.Count; i++)
        {
            _ready[i].Tell();
        }

        _ready.Clear();
        if (batch)
        {
            WorkBatch.End();
        }
    }

    /// <summary>
    /// An outcome whose continuation runs inline: after the round if it is set within the turn, otherwise on the setting thread. If
    /// <paramref name="answers"/> is null, it runs on the thread pool.
    /// </summary>
    public sealed class Outcome<T>(InlineContinuations? answers)
        : TaskCompletionSource<T>(answers is null ? TaskCreationOptions.RunContinuationsAsynchronously : TaskCreationOptions.None),
            IOutcome<T>, IPrompt
    {
        private T _outcome = default!;

        public void Set(T outcome)
        {
            _outcome = outcome;
            if (answers is { IsOwner: true })
            {
                answers._ready.Add(this);
            }
            else
            {
                Tell();
            }
        }

        public void Tell() => TrySetResult(_outcome);
    }
}
