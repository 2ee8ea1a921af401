using System.Buffers.Binary;
using Kapell.Client;
using Kapell.Transport.Traffic;

namespace Kapell.Node.Traffic;

/// <summary>The visitors that a traffic process has refused for lack of memory, since it started.</summary>
/// <param name="Ago">The time since the last refusal.</param>
internal sealed record Refusals(long Count, TimeSpan Ago, long MemoryBytes)
{
    private const int Bytes = 3 * sizeof(long);

    /// <returns>Null if the bytes have another form.</returns>
    public static Refusals? Read(ReadOnlySpan<byte> bytes) => bytes.Length < Bytes ? null
        : new(BinaryPrimitives.ReadInt64BigEndian(bytes), new TimeSpan(BinaryPrimitives.ReadInt64BigEndian(bytes[8..])),
            BinaryPrimitives.ReadInt64BigEndian(bytes[16..]));

    public byte[] ToBytes()
    {
        byte[] bytes = new byte[Bytes];
        BinaryPrimitives.WriteInt64BigEndian(bytes, Count);
        BinaryPrimitives.WriteInt64BigEndian(bytes.AsSpan(8), Ago.Ticks);
        BinaryPrimitives.WriteInt64BigEndian(bytes.AsSpan(16), MemoryBytes);
        return bytes;
    }
}

/// <summary>Notes when a budget last refused a visitor, to the minute. Idle connections that it closes do not count. Thread-safe.</summary>
internal sealed class RefusalWatch(TrafficBudget budget, long memoryBytes, TimeProvider time)
{
    private static readonly TimeSpan Period = TimeSpan.FromMinutes(1);
    private readonly Lock _gate = new(); // guards _seen and _seenAt
    private long _seen, _seenAt;

    public async Task RunAsync(CancellationToken stopping)
    {
        while (!stopping.IsCancellationRequested)
        {
            await time.DelayAsync(Period, stopping).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            Look();
        }
    }

    public Refusals Look()
    {
        lock (_gate)
        {
            if (budget.Refusals != _seen)
            {
                (_seen, _seenAt) = (budget.Refusals, time.GetTimestamp());
            }

            return new Refusals(_seen, time.GetElapsedTime(_seenAt), memoryBytes);
        }
    }
}
