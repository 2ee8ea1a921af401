using Kapell.Etcd.Replica.Machine;
using Kapell.Etcd.Replica.Times;
using Kapell.Mvcc;

namespace Kapell.Etcd.Replica.Host;

/// <summary>
/// Frees compacted history in short steps between the replica's other work: at most one millisecond in two, and less while steps are slow
/// (<see cref="MaintenancePace"/>).
/// </summary>
internal sealed class MaintenanceSteps(ReplicaMachine replica, CompactionTimes times, TimeProvider time)
{
    private const int RecordsAtOnce = 4;
    private const int RecordsMax = 2048;

    private long _endedAt; // The TimeProvider timestamp of the end of the last step.
    private long _lastTook; // The duration of the last step, in timestamp units.
    private volatile bool _isAsked;

    private MvccStore Store => replica.Applier.Store;

    /// <summary>How long to wait before the next step: zero when one is due, null when there is nothing to free.</summary>
    public TimeSpan? Rest()
    {
        if (!replica.IsMaintaining)
        {
            return null;
        }

        TimeSpan rest = MaintenancePace.RestAfter(time.GetElapsedTime(0, Volatile.Read(ref _lastTook)), Store.IsTidying);
        return !_isAsked && time.GetElapsedTime(Volatile.Read(ref _endedAt)) >= rest ? TimeSpan.Zero : rest;
    }

    /// <summary>
    /// Records that a step is queued. Only one may be queued at a time, or a second would run right after the first, without a pause.
    /// </summary>
    public void Asked() => _isAsked = true;

    /// <summary>Runs one step. Call it within the replica's turn, under the store's write lock.</summary>
    public void Step()
    {
        long began = time.GetTimestamp();
        long ended = began;
        Measured(began, () =>
        {
            int records = 0;
            do
            {
                replica.Maintain(RecordsAtOnce);
                records += RecordsAtOnce;
                ended = time.GetTimestamp();
            }
            while (replica.IsMaintaining && records < RecordsMax && time.GetElapsedTime(began, ended) < MaintenancePace.StepTime);
        });
        Volatile.Write(ref _lastTook, ended - began);
        Volatile.Write(ref _endedAt, ended);
        _isAsked = false;
    }

    /// <summary>Runs work that may advance a compaction, and records how long it blocked the store.</summary>
    public void Measured(long began, Action work)
    {
        bool compacting = Store.IsCompacting && Store.Readers == 0;
        work();
        if (compacting)
        {
            times.Step(began, ended: !Store.IsCompacting);
        }
    }
}
