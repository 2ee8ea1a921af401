using System.Collections.Concurrent;
using System.Diagnostics;
using Kapell.Sim.Checks;

namespace Kapell.Faults.Clients;

/// <summary>The client operations of one round, with their real-time start and end. Thread-safe.</summary>
internal sealed class History(string prefix)
{
    private readonly ConcurrentQueue<Operation> _operations = new();
    private readonly ConcurrentDictionary<string, LeaseLife> _leases = new();
    private int _numbers;

    /// <summary>The prefix of all keys of the round.</summary>
    public string Prefix { get; } = prefix;

    public IReadOnlyList<Operation> Operations => [.. _operations];

    public ConcurrentQueue<StaleRead> StaleReads { get; } = new();

    /// <summary>The guaranteed lifetime of each lease, by the key attached to it.</summary>
    public IReadOnlyDictionary<string, LeaseLife> Leases => _leases;

    public static ulong Now => (ulong)Stopwatch.GetTimestamp();

    /// <summary>A new value, which is long enough to go into a value file.</summary>
    public string Unique() => $"v{Interlocked.Increment(ref _numbers)}".PadRight(128, '.');

    public Operation Begin(OperationKind kind, int member, string key, string? value = null, string? expected = null, string? other = null)
    {
        Operation operation = new(Interlocked.Increment(ref _numbers), kind, member, key) { Value = value, Expected = expected,
            OtherKey = other, Begun = Now };
        _operations.Enqueue(operation);
        return operation;
    }

    public LeaseLife LeaseOf(string key) => _leases.GetOrAdd(key, static _ => new LeaseLife());
}

/// <summary>The result of a serializable read, which may reflect an old revision.</summary>
internal sealed record StaleRead(int Member, string Key, string? Found, long Revision);

/// <summary>
/// The time until which a lease must stay alive, in <c>Stopwatch</c> ticks. The TTL is counted from when the request was sent, so this is a
/// lower bound.
/// </summary>
internal sealed class LeaseLife
{
    public long AliveUntil { get; private set; }

    public bool EndWanted { get; set; }

    public void Asked(long asked, long ttlSeconds) => AliveUntil = Math.Max(AliveUntil, asked + (ttlSeconds * Stopwatch.Frequency));
}
