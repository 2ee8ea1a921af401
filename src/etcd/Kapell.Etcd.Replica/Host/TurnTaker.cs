using System.Collections.Concurrent;
using Kapell.Etcd.Replica.Machine;
using Kapell.Transport;

namespace Kapell.Etcd.Replica.Host;

/// <summary>The work of a replica, done in rounds by one thread at a time.</summary>
internal interface IRounds
{
    /// <summary>Takes up to <paramref name="items"/> items from the inbox and does the resulting work.</summary>
    void Round(int items);

    /// <summary>Called once after the last round, to fail the pending requests.</summary>
    void Stopped();
}

/// <summary>
/// Serializes a replica's work through one inbox. The "turn" is the exclusive right to process it. The thread that posted the work usually
/// takes the turn itself (<see cref="WorkBatch"/>), because waking another thread costs more than most rounds. A dedicated thread handles
/// the remaining work and the ticks.
/// </summary>
internal sealed class TurnTaker : IDeferred, IDisposable
{
    private const int InboxMax = 65536;
    private const int RoundsForOthers = 6;
    private const int FewWaiting = 2;

    private readonly IRounds _work;
    private readonly TickClock _clock;
    private readonly MaintenanceSteps _maintenance;
    private readonly Thread _thread;
    private readonly ConcurrentQueue<object> _inbox = new();
    private readonly AutoResetEvent _wake = new(false);
    private readonly TaskCompletionSource<Exception?> _ended = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private int _queued;
    private long _proposalBytes;
    private int _turn; // 1 while a thread holds the turn.
    private int _signaled;
    private int _isLookDue; // 1 while a ClockMark is in the inbox.
    private volatile bool _abandoned;
    private volatile bool _stopping;

    public TurnTaker(IRounds work, TickClock clock, MaintenanceSteps maintenance)
    {
        (_work, _clock, _maintenance) = (work, clock, maintenance);
        _thread = new Thread(Run) { Name = "kapell-replica", IsBackground = true };
    }

    /// <summary>Completes with the exception that stopped the replica, or with null after <see cref="StopAsync"/>.</summary>
    public Task<Exception?> Ended => _ended.Task;

    public InlineContinuations Answers { get; } = new();

    public bool IsStopping => _stopping;

    /// <summary>True if the inbox is over its limit.</summary>
    public bool IsFull => Volatile.Read(ref _queued) > InboxMax;

    public long ProposalBytesMax { get; init; } = long.MaxValue;

    /// <summary>True if the inbox takes no more proposals. Peers' messages are limited by Raft's flow control instead.</summary>
    public bool RefusesProposals => IsFull || Volatile.Read(ref _proposalBytes) > ProposalBytesMax;

    /// <summary>For tests: true if the inbox is empty and the dedicated thread is waiting.</summary>
    public bool IsResting => _thread.ThreadState.HasFlag(ThreadState.WaitSleepJoin) && _inbox.IsEmpty;

    /// <summary>Starts the thread with a first round, which replays the log without waiting for a tick.</summary>
    public void Start()
    {
        AskForRound();
        _thread.Start();
    }

    public async Task StopAsync()
    {
        _stopping = true;
        _wake.Set();
        if (_thread.IsAlive)
        {
            await _ended.Task;
            _thread.Join();
        }
    }

    /// <summary>Stops the replica because of a fatal error.</summary>
    public void Fail(Exception cause)
    {
        _ended.TrySetResult(cause);
        _stopping = true;
        _wake.Set();
    }

    public void Post(object item)
    {
        Interlocked.Increment(ref _queued);
        if (item is Proposal proposal)
        {
            Interlocked.Add(ref _proposalBytes, proposal.Data.Length);
        }

        _inbox.Enqueue(item);
        if (!Answers.IsOwner && !WorkBatch.TakesTurn(this))
        {
            WakeOwner();
        }
    }

    public bool TryTake([System.Diagnostics.CodeAnalysis.NotNullWhen(true)] out object? item)
    {
        if (!_inbox.TryDequeue(out item))
        {
            return false;
        }

        Interlocked.Decrement(ref _queued);
        if (item is Proposal proposal)
        {
            Interlocked.Add(ref _proposalBytes, -proposal.Data.Length);
        }
        else if (item is ClockMark)
        {
            Volatile.Write(ref _isLookDue, 0);
        }

        return true;
    }

    /// <summary>
    /// Runs at the end of a posting thread's batch. That thread takes the turn unless another holds it and so will see the new work. A
    /// backlog is left to the dedicated thread, because a round can block on the disk and the posting thread has sockets to read.
    /// </summary>
    void IDeferred.Run()
    {
        if (TryTurns(isOwnThread: false) && !_inbox.IsEmpty)
        {
            WakeOwner();
        }
    }

    public void Dispose() => _wake.Dispose();

    /// <summary>Wakes the dedicated thread.</summary>
    public void WakeOwner()
    {
        // Signal only once per wake-up; a turn in progress checks the inbox again before it ends.
        if (Interlocked.Exchange(ref _signaled, 1) == 0)
        {
            _wake.Set();
        }
    }

    private void Run()
    {
        while (!_stopping)
        {
            Interlocked.Exchange(ref _signaled, 0);
            LookAtClock();
            TryTurns(isOwnThread: true);
            Rest();
        }

        // No new turn starts after _stopping is set. Wait for a turn in progress, unless it failed and will never be released.
        SpinWait wait = default;
        while (!_abandoned && Interlocked.CompareExchange(ref _turn, 1, 0) != 0)
        {
            wait.SpinOnce();
        }

        _ended.TrySetResult(null);
        _work.Stopped();
        Answers.Tell();
    }

    /// <summary>
    /// Runs rounds while the inbox has work. A thread other than the dedicated one runs only a few, and only while the backlog is short.
    /// False if another thread holds the turn or the replica is stopping.
    /// </summary>
    private bool TryTurns(bool isOwnThread)
    {
        int rounds = 0;
        bool GoesOn() => !_inbox.IsEmpty && (isOwnThread || (rounds < RoundsForOthers && Volatile.Read(ref _queued) <= FewWaiting));
        do
        {
            if (_inbox.IsEmpty)
            {
                return true;
            }

            if (_stopping || Interlocked.CompareExchange(ref _turn, 1, 0) != 0)
            {
                return false;
            }

            Answers.BeginTurn();
            try
            {
                do
                {
                    // Limit the round to the items queued now, so a steady stream of new ones cannot delay their results.
                    _work.Round(Math.Max(1, Volatile.Read(ref _queued)));
                    Answers.Tell();
                    rounds++;
                }
                while (GoesOn() && !_stopping);
            }
            catch (Exception e)
            {
                // Never release the turn after an exception: the replica's state is undefined.
                _abandoned = true;
                Answers.EndTurn();
                Fail(e);
                return false;
            }

            Answers.EndTurn();
            Interlocked.Exchange(ref _turn, 0);
        }
        while (GoesOn());
        return true;
    }

    /// <summary>Waits for work, a tick, or the next step of maintenance.</summary>
    private void Rest()
    {
        while (!_stopping && _maintenance.Rest() is { } rest)
        {
            if (rest == TimeSpan.Zero)
            {
                _maintenance.Asked();
                Post(new OwnedWork(_maintenance.Step));
                return;
            }

            if (_wake.WaitOne(rest) || _clock.Left() == TimeSpan.Zero)
            {
                return;
            }
        }

        _wake.WaitOne(_clock.Sleep());
    }

    private void LookAtClock()
    {
        if (_clock.Left() == TimeSpan.Zero)
        {
            AskForRound();
        }
    }

    private void AskForRound()
    {
        if (Interlocked.Exchange(ref _isLookDue, 1) == 0)
        {
            Interlocked.Increment(ref _queued);
            _inbox.Enqueue(ClockMark.Instance);
        }
    }
}
