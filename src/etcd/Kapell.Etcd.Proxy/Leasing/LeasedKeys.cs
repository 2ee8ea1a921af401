using Google.Protobuf;
using Kapell.Etcd.Protocol;

namespace Kapell.Etcd.Proxy.Leasing;

/// <summary>
/// The cache of the keys that one proxy leases, and the callers that wait for each. It never returns a value after the lease may have
/// expired, during a write, or after a revocation. Thread-safe; does no I/O.
/// </summary>
internal sealed class LeasedKeys(TimeProvider time)
{
    /// <summary>Keys that are read only once must not fill the proxy, nor the store with leasing keys.</summary>
    public const int KeysMax = 65_536;
    public const long BytesMax = 256 << 20;

    /// <summary>After a revocation the key is not leased again for this long, so that writers can proceed.</summary>
    /// <remarks>etcd: client/v3/leasing/cache.go revokeBackoff</remarks>
    public static readonly TimeSpan Backoff = TimeSpan.FromSeconds(2);

    private readonly Lock _gate = new();
    private readonly Dictionary<ByteString, LeasedKey> _keys = [];
    private readonly Dictionary<ByteString, long> _askedBack = [];
    private readonly Dictionary<ByteString, Waiter> _waiters = [];
    private long _bytes;
    private long _validUntil; // The timestamp until which the lease is certain to be valid.

    /// <summary>The ID of the lease that the leasing keys are attached to; 0 without a lease.</summary>
    public long Lease { get; private set; }

    /// <summary>Records a new or renewed lease.</summary>
    /// <param name="lease">The lease ID.</param>
    /// <param name="until">The timestamp until which the lease is certain to be valid.</param>
    public void Renew(long lease, long until)
    {
        lock (_gate)
        {
            (Lease, _validUntil) = (lease, until);
            long now = time.GetTimestamp();
            foreach ((ByteString key, long at) in _askedBack)
            {
                if (time.GetElapsedTime(at, now) > Backoff)
                {
                    _askedBack.Remove(key);
                }
            }
        }
    }

    /// <summary>Clears the cache, because the lease has ended.</summary>
    public void End()
    {
        lock (_gate)
        {
            Lease = 0;
            _keys.Clear();
            _bytes = 0;
        }
    }

    /// <summary>Returns the key's cached response, or a task to await before retrying. Both are null on a cache miss.</summary>
    public (RangeResponse? Answer, Task? Busy) Read(ByteString key)
    {
        lock (_gate)
        {
            return !_keys.TryGetValue(key, out LeasedKey? found) || Lease == 0 || time.GetTimestamp() >= _validUntil ? default
                : found.Busy is { } busy ? (null, busy.Task) : (found.Answer, null);
        }
    }

    /// <summary>
    /// Returns the cached responses of all keys atomically, or a task to await before retrying. Both are null if any key is not cached.
    /// </summary>
    public (IReadOnlyDictionary<ByteString, RangeResponse>? Answers, Task? Busy) Read(IReadOnlyCollection<ByteString> wanted)
    {
        Dictionary<ByteString, RangeResponse> answers = [];
        lock (_gate)
        {
            foreach (ByteString key in wanted)
            {
                (RangeResponse? answer, Task? busy) = Read(key);
                if (answer is null)
                {
                    return (null, busy);
                }

                answers[key] = answer;
            }
        }

        return (answers, null);
    }

    /// <summary>
    /// Locks a key for acquisition until <see cref="Release"/>. Returns null if the key may not be leased now, or is already leased or
    /// locked.
    /// </summary>
    public LeasedKey? Begin(ByteString key)
    {
        lock (_gate)
        {
            long now = time.GetTimestamp();
            if (Lease == 0 || now >= _validUntil || _keys.Count >= KeysMax || _bytes >= BytesMax || _keys.ContainsKey(key)
                || (_askedBack.TryGetValue(key, out long at) && time.GetElapsedTime(at, now) <= Backoff))
            {
                return null;
            }

            LeasedKey begun = new(key) { Busy = NewBusy() };
            _keys.Add(key, begun);
            _bytes += key.Length;
            return begun;
        }
    }

    /// <summary>Locks the key for the caller until <see cref="Release"/>, if it is leased here.</summary>
    public async Task<LeasedKey?> LockAsync(ByteString key, CancellationToken cancellation)
    {
        while (true)
        {
            Task busy;
            lock (_gate)
            {
                if (!_keys.TryGetValue(key, out LeasedKey? found))
                {
                    return null;
                }

                if (found.Busy is null)
                {
                    found.Busy = NewBusy();
                    return found;
                }

                busy = found.Busy.Task;
            }

            await busy.WaitAsync(cancellation);
        }
    }

    /// <summary>Ends the lock of <see cref="Begin"/> or <see cref="LockAsync"/>.</summary>
    /// <param name="key">The locked key.</param>
    /// <param name="answer">The key's content now; null when it is not leased any more.</param>
    /// <returns>True if the key is still leased; it may have been revoked in the meantime.</returns>
    public bool Release(LeasedKey key, RangeResponse? answer)
    {
        lock (_gate)
        {
            bool stays = answer is not null && _keys.TryGetValue(key.Key, out LeasedKey? found) && found == key;
            if (stays)
            {
                _bytes += SizeOf(answer) - SizeOf(key.Answer);
                key.Answer = answer;
            }
            else if (_keys.TryGetValue(key.Key, out LeasedKey? own) && own == key)
            {
                Take(key);
            }

            TaskCompletionSource busy = key.Busy!;
            key.Busy = null;
            busy.SetResult();
            return stays;
        }
    }

    /// <summary>Drops the key from the cache and starts its back-off.</summary>
    public void GiveUp(ByteString key)
    {
        lock (_gate)
        {
            if (_keys.TryGetValue(key, out LeasedKey? found))
            {
                Take(found);
            }

            if (_askedBack.Count < KeysMax)
            {
                _askedBack[key] = time.GetTimestamp();
            }
        }
    }

    /// <summary>Returns a task that completes when the key's leasing key is deleted. Pair each call with <see cref="Leave"/>.</summary>
    public Task Await(ByteString key)
    {
        lock (_gate)
        {
            if (!_waiters.TryGetValue(key, out Waiter? waiter))
            {
                _waiters.Add(key, waiter = new Waiter());
            }

            waiter.Users++;
            return waiter.Gone.Task;
        }
    }

    public void Leave(ByteString key)
    {
        lock (_gate)
        {
            if (_waiters.TryGetValue(key, out Waiter? waiter) && --waiter.Users == 0)
            {
                _waiters.Remove(key);
            }
        }
    }

    /// <summary>Handles the deletion of the key's leasing key at the revision, and wakes the waiting writers.</summary>
    public void Gone(ByteString key, long revision)
    {
        Lost(key, revision);
        lock (_gate)
        {
            if (_waiters.TryGetValue(key, out Waiter? waiter))
            {
                waiter.Gone.TrySetResult();
                waiter.Gone = NewBusy();
            }
        }
    }

    /// <summary>Drops the key from the cache if its leasing key was created before the revision, or is still being acquired.</summary>
    public void Lost(ByteString key, long revision)
    {
        lock (_gate)
        {
            if (_keys.TryGetValue(key, out LeasedKey? found) && found.Since < revision)
            {
                Take(found);
            }
        }
    }

    private static TaskCompletionSource NewBusy() => new(TaskCreationOptions.RunContinuationsAsynchronously);

    private static int SizeOf(RangeResponse? answer) => answer is { Kvs.Count: > 0 } ? answer.Kvs[0].Value.Length : 0;

    private void Take(LeasedKey key)
    {
        _keys.Remove(key.Key);
        _bytes -= key.Key.Length + SizeOf(key.Answer);
    }

    private sealed class Waiter
    {
        public int Users { get; set; }

        public TaskCompletionSource Gone { get; set; } = NewBusy();
    }
}
