using System.Net;

namespace Kapell.Hosting;

/// <summary>
/// The state that the router and the reconciler share for one cluster: whether it should be awake, its open connections, and where it
/// serves. Thread-safe.
/// </summary>
/// <param name="changed">Asks for a reconciliation.</param>
internal sealed class Door(bool isAwake, Action changed, TimeProvider time)
{
    public const int ConnectionsMax = 2000;
    private static readonly TimeSpan LongAgo = TimeSpan.FromDays(365);
    private readonly Lock _gate = new(); // guards all fields
    private TaskCompletionSource<IPAddress> _open = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private TaskCompletionSource _asleep = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private (IPAddress? Address, TaskCompletionSource Replaced) _last = (null, new());
    private volatile bool _isAwake = isAwake;
    private long? _lastUse = time.GetTimestamp(); // null if only an upgrade has woken the cluster
    private int _connections;

    public bool IsAwake => _isAwake;

    /// <summary>The time since the last connection ended; zero while one is open.</summary>
    public TimeSpan IdleFor
    {
        get
        {
            lock (_gate)
            {
                return _connections > 0 ? TimeSpan.Zero : _lastUse is { } last ? time.GetElapsedTime(last) : LongAgo;
            }
        }
    }

    /// <summary>Completes with the pod's address once the cluster serves.</summary>
    public Task<IPAddress> Address => Volatile.Read(ref _open).Task;

    /// <summary>Counts a connection, and wakes the cluster. Call <see cref="Leave"/> after a success.</summary>
    /// <returns>A task that completes when the cluster is put to sleep; null at the limit of connections.</returns>
    public Task? TryEnter()
    {
        lock (_gate)
        {
            if (_connections == ConnectionsMax)
            {
                return null;
            }

            _connections++;
            Wake();
            return _asleep.Task;
        }
    }

    public void Leave()
    {
        lock (_gate)
        {
            (_connections, _lastUse) = (_connections - 1, time.GetTimestamp());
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

    /// <summary>Reports that the address refuses connections. New ones wait until the reconciler has looked.</summary>
    public void Refused()
    {
        Serve(null);
        changed();
    }
}
