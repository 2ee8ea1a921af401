using System.Collections.Concurrent;
using System.Threading.Channels;
using Kapell.Machinery;

namespace Kapell.ApiServer.ServiceAllocation;

/// <summary>
/// Releases addresses and ports once the watch shows that their service no longer uses them. Only the server that handled the delete or
/// update does this, so nothing is released twice. The repair loop frees what a crash leaks.
/// </summary>
internal sealed class ReleaseQueue(Func<KubeObject, IEnumerable<Allocation>> heldBy, Func<Allocation, CancellationToken, Task> release)
{
    private const int WaitingMax = 10_000;

    private readonly ConcurrentDictionary<ObjectKey, Waiting> _waiting = new();
    private readonly Channel<Allocation> _ready = Channel.CreateBounded<Allocation>(
        new BoundedChannelOptions(WaitingMax) { FullMode = BoundedChannelFullMode.DropWrite });

    /// <summary>Registers allocations to release after a pending write. If the queue is full, they are left to the repair loop.</summary>
    public void Expect(ObjectKey service, string uid, IReadOnlyList<Allocation> allocations)
    {
        if (allocations.Count > 0 && _waiting.Count < WaitingMax)
        {
            _waiting[service] = new Waiting(uid, allocations);
        }
    }

    public void Forget(ObjectKey service) => _waiting.TryRemove(service, out _);

    /// <summary>Handles a service's update event: releases the registered allocations that it no longer uses.</summary>
    public void Seen(KubeObject service)
    {
        if (!_waiting.TryGetValue(service.Key, out Waiting? waiting))
        {
            return;
        }

        HashSet<Allocation> held = waiting.Uid == service.Uid ? [.. heldBy(service)] : [];
        Allocation[] free = [.. waiting.Allocations.Where(a => !held.Contains(a))];
        if (free.Length > 0 && _waiting.TryRemove(service.Key, out _))
        {
            Array.ForEach(free, a => _ready.Writer.TryWrite(a));
        }
    }

    /// <summary>Handles a service's delete event: releases all its registered allocations.</summary>
    public void Gone(ObjectKey service)
    {
        if (_waiting.TryRemove(service, out Waiting? waiting))
        {
            foreach (Allocation allocation in waiting.Allocations)
            {
                _ready.Writer.TryWrite(allocation);
            }
        }
    }

    public async Task RunAsync(CancellationToken cancellation)
    {
        await foreach (Allocation allocation in _ready.Reader.ReadAllAsync(cancellation))
        {
            await release(allocation, cancellation);
        }
    }

    private sealed record Waiting(string Uid, IReadOnlyList<Allocation> Allocations);
}

/// <summary>An IP address or node port that a service uses, with the name of its range.</summary>
internal readonly record struct Allocation(string Range, string Member);
