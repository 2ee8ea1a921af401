using System.Net;
using Kapell.Base;
using Kapell.Client;

namespace Kapell.Network.ApiServers;

/// <summary>
/// Selects the API server that this node uses, and keeps it while it is ready. Nodes start at random servers to spread the load. When the
/// current server is unreachable or not ready, a ready one replaces it, and <see cref="Left"/> closes the old connections.
/// </summary>
/// <param name="preferred">The server to use whenever it is ready, or null for no preference.</param>
internal sealed class ApiServerSelector(Func<IReadOnlyList<IPEndPoint>> known, IServerProbe probe, IPEndPoint? preferred, TimeProvider time,
    Prng random)
{
    /// <summary>The probe interval. With the probe timeout, it keeps a failover below two seconds.</summary>
    public static readonly TimeSpan ProbeEvery = TimeSpan.FromMilliseconds(700);

    public static readonly TimeSpan ProbePatience = TimeSpan.FromSeconds(1);

    private readonly int _first = random.NextInt(0, 1 << 16);
    private volatile IPEndPoint? _current;

    /// <summary>Raised on failover, with the old server and the new one.</summary>
    public event Action<IPEndPoint, IPEndPoint>? Left;

    public IPEndPoint? Current => _current ?? (InOrder() is [{ } first, ..] ? first : null);

    /// <summary>The servers in the order in which a connection tries them: the current one first.</summary>
    public IReadOnlyList<IPEndPoint> InOrder()
    {
        IReadOnlyList<IPEndPoint> all = preferred is null ? known() : [preferred, .. known()];
        IEnumerable<IPEndPoint> turned = all.Count == 0 || preferred is not null ? all
            : all.Skip(_first % all.Count).Concat(all.Take(_first % all.Count));
        return _current is { } current ? [current, .. turned.Where(s => !s.Equals(current))] : [.. turned];
    }

    public async Task RunAsync(CancellationToken stopping)
    {
        while (true)
        {
            await LookAsync(stopping);
            await time.DelayAsync(ProbeEvery, stopping);
        }
    }

    /// <summary>Probes the current server and fails over if it is not ready. If no server is ready, the current one is kept.</summary>
    public async Task LookAsync(CancellationToken stopping)
    {
        if (preferred is not null && _current is { } other && !other.Equals(preferred) && await probe.IsReadyAsync(preferred, stopping))
        {
            _current = preferred; // open connections keep their old server
            return;
        }

        if (Current is not { } current || await probe.IsReadyAsync(current, stopping))
        {
            _current = Current;
            return;
        }

        List<Task<IPEndPoint?>> asked =
            [.. InOrder().Where(s => !s.Equals(current)).Select(async s => await probe.IsReadyAsync(s, stopping) ? s : null)];
        while (asked.Count > 0)
        {
            Task<IPEndPoint?> answered = await Task.WhenAny(asked);
            asked.Remove(answered);
            if (await answered is { } ready)
            {
                _current = ready;
                Left?.Invoke(current, ready);
                return;
            }
        }
    }
}
