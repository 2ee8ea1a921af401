using Google.Protobuf;

namespace Kapell.Etcd.Server.Concurrency;

/// <summary>
/// Reference-counts the calls on this member that use a lock or election key; calls with the same lease share one key. Only the last call
/// to abandon it deletes the key, and new calls wait for that deletion. Otherwise a client that retries after a timeout could acquire the
/// lock through its first call's key and then lose it, as happens in etcd.
/// </summary>
internal sealed class CandidateKeys
{
    private readonly Lock _lock = new();
    private readonly Dictionary<ByteString, Key> _keys = [];

    /// <summary>Registers a call for the key, after any pending deletion. Call before reading or creating the key.</summary>
    public async Task<Candidate> BeginAsync(ByteString name, CancellationToken cancellation)
    {
        while (true)
        {
            Task removal;
            lock (_lock)
            {
                if (!_keys.TryGetValue(name, out Key? key))
                {
                    key = new Key(name);
                    _keys.Add(name, key);
                }

                if (key.Removal is null)
                {
                    key.Calls++;
                    return new Candidate(this, key);
                }

                removal = key.Removal.Task;
            }

            await removal.WaitAsync(cancellation);
        }
    }

    private void End(Key key)
    {
        lock (_lock)
        {
            Leave(key);
        }
    }

    private void Hold(Key key)
    {
        lock (_lock)
        {
            key.Held = true;
        }
    }

    private async Task GiveUpAsync(Key key, Func<Task> remove)
    {
        lock (_lock)
        {
            if (key.Held || key.Calls > 1)
            {
                Leave(key);
                return;
            }

            key.Removal = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        }

        try
        {
            await remove();
        }
        finally
        {
            End(key);
            key.Removal.SetResult();
        }
    }

    private void Leave(Key key)
    {
        if (--key.Calls == 0)
        {
            _keys.Remove(key.Name);
        }
    }

    /// <summary>One call's reference to a key.</summary>
    internal sealed class Candidate(CandidateKeys standing, Key key) : IDisposable
    {
        private bool _over;

        /// <summary>Marks the key as held by the client, so that no other call deletes it.</summary>
        public void Won() => standing.Hold(key);

        /// <summary>Releases the reference, and deletes the key unless it is held or another call on this member uses it.</summary>
        public Task GiveUpAsync(Func<Task> remove)
        {
            _over = true;
            return standing.GiveUpAsync(key, remove);
        }

        public void Dispose()
        {
            if (!_over)
            {
                _over = true;
                standing.End(key);
            }
        }
    }

    internal sealed class Key(ByteString name)
    {
        public ByteString Name => name;

        public int Calls { get; set; }

        public bool Held { get; set; }

        public TaskCompletionSource? Removal { get; set; }
    }
}
