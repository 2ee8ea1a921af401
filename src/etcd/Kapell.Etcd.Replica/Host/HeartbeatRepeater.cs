using Kapell.Etcd.Replica.Machine;
using Kapell.Mvcc.Values;
using Kapell.Raft;

namespace Kapell.Etcd.Replica.Host;

/// <summary>
/// Repeats a member's last heartbeats, or its last responses to them, while a slow value file keeps its turn from ticking. To Raft they are
/// duplicates: they reset the election timers, and confirm no read or lease. A disk that hangs for longer than a request's timeout still
/// costs the leadership, on purpose: this member serves no write meanwhile, and another one may.
/// </summary>
internal sealed class HeartbeatRepeater(IMessageSender peers, TimeSpan tick, TimeProvider time) : IMessageSender, IDisposable
{
    private const int RecentTicks = 3;
    private static readonly TimeSpan StallMax = TimeSpan.FromMilliseconds(ReplicaTurns.RequestMilliseconds);

    private readonly ManualResetEventSlim _stopping = new(false, spinCount: 0);
    private readonly Lock _lock = new(); // guards the fields below
    private readonly Dictionary<MemberId, (Message Message, long Tick)> _last = [];
    private ValueLog? _values;
    private long _ticks;
    private long _tickedAt;
    private long _callsEnded;
    private long _reportedTick;
    private Thread? _thread; // not a timer, because readers that wait for the store may occupy the whole thread pool

    /// <summary>Called once for each stall that outlasts the repetitions, with their duration.</summary>
    public Action<TimeSpan>? GaveUp { get; init; }

    public void Send(IReadOnlyList<Message> messages)
    {
        for (int i = 0; _values is not null && i < messages.Count; i++)
        {
            if (messages[i] is Heartbeat or HeartbeatResponse)
            {
                lock (_lock)
                {
                    _last[messages[i].To] = (messages[i], _ticks);
                }
            }
        }

        peers.Send(messages);
    }

    /// <summary>Call it within the turn, at each tick.</summary>
    /// <param name="values">The store's value files, if it has any.</param>
    public void Ticked(ValueLog? values)
    {
        lock (_lock)
        {
            (_values, _ticks, _tickedAt, _callsEnded) = (values, _ticks + 1, time.GetTimestamp(), values?.Calls.Ended ?? 0);
            if (_thread is null && _last.Count > 0)
            {
                _thread = new Thread(Run) { Name = "kapell-heartbeats", IsBackground = true };
                _thread.Start();
            }
        }
    }

    /// <summary>Returns the messages to repeat now.</summary>
    public Message[] Due()
    {
        lock (_lock)
        {
            TimeSpan stall = time.GetElapsedTime(_tickedAt);
            bool waitsForFiles = _values?.Calls.Begun > _callsEnded;
            if (waitsForFiles && stall > StallMax && _reportedTick != _ticks)
            {
                _reportedTick = _ticks;
                GaveUp?.Invoke(StallMax);
            }

            if (!waitsForFiles || stall < 2 * tick || stall > StallMax)
            {
                return [];
            }

            return [.. _last.Values.Where(sent => _ticks - sent.Tick <= RecentTicks).Select(static sent => sent.Message)];
        }
    }

    public void Dispose()
    {
        _stopping.Set();
        _thread?.Join();
        _stopping.Dispose();
    }

    private void Run()
    {
        while (!_stopping.Wait(tick))
        {
            if (Due() is { Length: > 0 } messages)
            {
                peers.Send(messages);
            }
        }
    }
}
