using Kapell.Transport.Relays;

namespace Kapell.Transport.Traffic;

/// <summary>A <see cref="ByteRelay"/> whose buffers are charged to a lease.</summary>
internal static class MeteredRelay
{
    /// <inheritdoc cref="ByteRelay.RunAsync"/>
    public static Task<bool> RunAsync(RelayEnd front, RelayEnd back, TrafficBudget.Lease lease, TimeSpan halfClosedMax, TimeProvider time,
        CancellationToken cancellation)
    {
        Transfer up = new(lease, isReserved: false), down = new(lease, isReserved: false);
        return ByteRelay.RunAsync(Metered(front, up, down), Metered(back, down, up), halfClosedMax, time, cancellation);
    }

    private static RelayEnd Metered(RelayEnd end, Transfer reads, Transfer writes) =>
        new(new MeteredStream(end.Input, reads), new MeteredStream(end.Output, writes: writes)) { HalfClose = end.HalfClose };
}
