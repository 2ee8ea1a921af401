using System.Runtime.CompilerServices;

namespace Kapell.Etcd.Client;

/// <summary>
/// A copy in memory of all keys below a prefix, which a watch keeps current. While the store is unreachable the cache keeps its last
/// content, and lists again afterwards, so it also follows a store that was replaced or restored. Safe for concurrent use. Keys must be
/// UTF-8.
/// </summary>
public sealed class EtcdCache : IEtcdCache
{
    private readonly CancellationTokenSource _stop = new();
    private readonly Task _following;
    private volatile State _state = new(null, new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously));

    private EtcdCache(EtcdClient client, string prefix) => _following = FollowAsync(client, prefix);

    /// <summary>The newest content that the cache has seen. It can lag behind the store, also behind your own writes.</summary>
    /// <exception cref="EtcdException">The store has ended the watch for good, for example because a permission was revoked.</exception>
    /// <exception cref="ObjectDisposedException">The cache is disposed.</exception>
    public EtcdSnapshot Current
    {
        get
        {
            ThrowIfEnded();
            return _state.Snapshot!; // StartAsync has waited for the first snapshot.
        }
    }

    /// <summary>Reads all keys below a prefix, and returns a cache that follows them until it is disposed.</summary>
    /// <exception cref="EtcdException">The first read failed.</exception>
    public static async Task<EtcdCache> StartAsync(EtcdClient client, string prefix, CancellationToken cancellation = default)
    {
        ArgumentNullException.ThrowIfNull(client);
        ArgumentNullException.ThrowIfNull(prefix);
        EtcdCache cache = new(client, prefix);
        try
        {
            await cache.WaitUntilAsync(static _ => true, cancellation).ConfigureAwait(false);
            return cache;
        }
        catch
        {
            await cache.DisposeAsync().ConfigureAwait(false);
            throw;
        }
    }

    /// <summary>Yields the current content, then the content after changes. A slow reader skips to the newest content.</summary>
    /// <exception cref="EtcdException">The store has ended the watch for good.</exception>
    /// <exception cref="ObjectDisposedException">The cache is disposed.</exception>
    public async IAsyncEnumerable<EtcdSnapshot> ReadAllAsync([EnumeratorCancellation] CancellationToken cancellation = default)
    {
        while (true)
        {
            ThrowIfEnded();
            State state = _state;
            if (state.Snapshot is not null)
            {
                yield return state.Snapshot;
            }

            await Task.WhenAny(state.Replaced.Task, _following).WaitAsync(cancellation).ConfigureAwait(false);
        }
    }

    /// <summary>Waits until the content satisfies a condition, and returns that content.</summary>
    public async Task<EtcdSnapshot> WaitUntilAsync(Func<EtcdSnapshot, bool> holds, CancellationToken cancellation = default)
    {
        ArgumentNullException.ThrowIfNull(holds);
        return await ReadAllAsync(cancellation).UntilAsync(holds).ConfigureAwait(false);
    }

    /// <summary>Ends the watch.</summary>
    public void Dispose() => _stop.Cancel();

    /// <summary>Ends the watch.</summary>
    public async ValueTask DisposeAsync()
    {
        await _stop.CancelAsync().ConfigureAwait(false);
        await _following.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing); // Readers already get the exception.
    }

    private void ThrowIfEnded()
    {
        ObjectDisposedException.ThrowIf(_stop.IsCancellationRequested, this);
        if (_following.IsCompleted)
        {
            _following.GetAwaiter().GetResult();
        }
    }

    private async Task FollowAsync(EtcdClient client, string prefix)
    {
        await foreach (EtcdSnapshot snapshot in PrefixFollower.FollowAsync(client, prefix, _stop.Token).ConfigureAwait(false))
        {
            State old = _state;
            _state = new State(snapshot, new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously));
            old.Replaced.SetResult();
        }
    }

    private sealed record State(EtcdSnapshot? Snapshot, TaskCompletionSource Replaced);
}
