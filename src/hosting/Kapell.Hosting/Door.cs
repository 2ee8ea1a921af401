using System.Net;
using Kapell.Transport.Traffic;

namespace Kapell.Hosting;

/// <summary>
/// The state that the router and the reconciler share for one cluster: whether it should be awake, its open connections, and where it
/// serves. Thread-safe.
/// </summary>
/// <param name="changed">Asks for a reconciliation.</param>
internal sealed class Door(bool isAwake, Action changed, TimeProvider time)
{
    public const int ConnectionsMax = 2000;

    /// <summary>A client may have this many connections for each place that is still free, so that no client takes the last ones.</summary>
    private const int ShareOfClient = 9;

    private static readonly TimeSpan LongAgo = TimeSpan.FromDays(365);
    private readonly Lock _gate = new(); // guards all fields
    private readonly Dictionary<ulong, int> _byClient = [];
    private TaskCompletionSource<IPAddress> _open = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private TaskCompletionSource _asleep = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private (IPAddress? Address, TaskCompletionSource Replaced) _last = (null, new());
    private volatile bool _isAwake = isAwake;
    private long? _lastUse = time.GetTimestamp(); // null if only an upgrade has woken the cluster
    private int _connections, _waiters;
    private long _lastCut;

    /// <summary>Is called when the first connection enters, and when one has to wait.</summary>
    public Action? Entered { get; init; }

    /// <summary>Is called when the last connection leaves, or one that may have waited.</summary>
    public Action? Left { get; init; }

    /// <summary>Is called when <see cref="Served"/> or <see cref="LastCut"/> may have changed.</summary>
    public Action? Rerouted { get; init; }

    /// <summary>Identifies the last sleep that ended connections; 0 before the first.</summary>
    public long LastCut => Volatile.Read(ref _lastCut);

    public bool IsAwake => _isAwake;

    public bool IsInUse => Volatile.Read(ref _connections) > 0;

    public bool HasWaiters => Volatile.Read(ref _waiters) > 0;

    /// <summary>The address of the pod that gets new connections; null while they wait.</summary>
    public IPAddress? Served => Address is { IsCompleted: true } open ? open.Result : null;

    /// <summary>The time since the last connection ended; zero while one is open.</summary>
    public TimeSpan IdleFor
    {
        get
        {
            lock (_gate)
            {
                if (_connections > 0)
                {
                    return TimeSpan.Zero;
                }

                return _lastUse is { } last ? time.GetElapsedTime(last) : LongAgo;
            }
        }
    }

    /// <summary>Completes with the pod's address once the cluster serves.</summary>
    public Task<IPAddress> Address => Volatile.Read(ref _open).Task;

    /// <summary>Counts a connection, and wakes the cluster. Call <see cref="Leave"/> after a success.</summary>
    /// <param name="client">See <see cref="TrafficBudget.ClientOf"/>.</param>
    /// <returns>A task that completes when the cluster is put to sleep; null at the limit of connections.</returns>
    public Task? TryEnter(bool isOfApplication = false, ulong client = 0)
    {
        lock (_gate)
        {
            // A busy application must leave room for the nodes and for kubectl.
            int free = (isOfApplication ? ConnectionsMax * 3 / 4 : ConnectionsMax) - _connections;
            int own = _byClient.GetValueOrDefault(client);
            if (own >= ShareOfClient * free)
            {
                return null;
            }

            _byClient[client] = own + 1;
            if (++_connections == 1)
            {
                Entered?.Invoke();
            }

            Wake();
            return _asleep.Task;
        }
    }

    public async Task<IPAddress> WaitForAddressAsync(CancellationToken cancellation)
    {
        if (Served is { } served)
        {
            return served;
        }

        Interlocked.Increment(ref _waiters);
        try
        {
            Entered?.Invoke();
            return await Address.WaitAsync(cancellation);
        }
        finally
        {
            Interlocked.Decrement(ref _waiters);
        }
    }

    /// <summary>Takes the state over from another leader, and begins the idle time anew.</summary>
    public void Resume(bool isAwake)
    {
        lock (_gate)
        {
            _isAwake = isAwake || _connections > 0;
            _lastUse = time.GetTimestamp();
        }
    }

    public void Leave(ulong client = 0)
    {
        lock (_gate)
        {
            (_connections, _lastUse) = (_connections - 1, time.GetTimestamp());
            if (--_byClient[client] == 0)
            {
                _byClient.Remove(client);
            }

            if (_connections == 0 || Served is null)
            {
                Left?.Invoke();
            }
        }
    }

    public void Wake()
    {
        lock (_gate)
        {
            _lastUse = time.GetTimestamp();
            if (!_isAwake)
            {
                _isAwake = true;
                changed();
            }
        }
    }

    /// <summary>Wakes a sleeping cluster so that it counts as idle until a client comes.</summary>
    public void WakeForUpgrade()
    {
        lock (_gate)
        {
            if (!_isAwake)
            {
                Wake();
                _lastUse = null;
            }
        }
    }

    /// <summary>Puts the cluster to sleep if it has been idle for so long. Zero also ends its connections.</summary>
    public void SleepIfIdle(TimeSpan idle)
    {
        lock (_gate)
        {
            if (IdleFor >= idle)
            {
                _isAwake = false;
                _lastCut = _connections > 0 ? time.GetUtcNow().UtcTicks : _lastCut;
                Serve(null);
                _asleep.SetResult();
                _asleep = new(TaskCreationOptions.RunContinuationsAsynchronously);
            }
        }
    }

    /// <param name="address">Null makes new connections wait.</param>
    public void Serve(IPAddress? address)
    {
        lock (_gate)
        {
            if (_open.Task.IsCompleted && !_open.Task.Result.Equals(address))
            {
                _open = new(TaskCreationOptions.RunContinuationsAsynchronously);
            }

            if (address is not null && _open.TrySetResult(address) && !address.Equals(_last.Address))
            {
                _last.Replaced.SetResult();
                _last = (address, new(TaskCreationOptions.RunContinuationsAsynchronously));
            }

            Rerouted?.Invoke();
        }
    }

    /// <summary>Completes once another pod serves. A lost machine does not close its connections.</summary>
    public Task WhenReplaced(IPAddress address)
    {
        lock (_gate)
        {
            return address.Equals(_last.Address) ? _last.Replaced.Task : Task.CompletedTask;
        }
    }

    /// <summary>Reports that the address refuses connections. New ones wait until a pod answers.</summary>
    public void Refused()
    {
        Serve(null);
        changed();
    }
}
