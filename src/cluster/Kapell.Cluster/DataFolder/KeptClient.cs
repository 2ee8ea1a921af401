namespace Kapell.Cluster.DataFolder;

/// <summary>
/// Keeps a client between the rounds of duties, because a TLS handshake costs ten times their calls. It is replaced after a use that has
/// failed, and when a file of the data folder's keys or settings has been replaced.
/// </summary>
internal sealed class KeptClient<T>(ClusterLayout layout, Func<T> connect) : IDisposable where T : class, IDisposable
{
    private const int IdleMax = 2;
    private readonly Lock _lock = new(); // guards the following fields
    private readonly Stack<T> _idle = new();
    private (DateTime, DateTime) _files;
    private bool _isDisposed;

    /// <param name="use">Has the client to itself, and throws if the client has failed.</param>
    public async Task<TResult> UseAsync<TResult>(Func<T, Task<TResult>> use)
    {
        (DateTime, DateTime) files =
            (Directory.GetLastWriteTimeUtc(layout.PkiFile("")), Directory.GetLastWriteTimeUtc(layout.ConfFile("")));
        T? client = Take(files) ?? connect();
        try
        {
            TResult result = await use(client);
            lock (_lock)
            {
                if (!_isDisposed && files == _files && _idle.Count < IdleMax)
                {
                    _idle.Push(client);
                    client = null;
                }
            }

            return result;
        }
        finally
        {
            client?.Dispose();
        }
    }

    public void Dispose()
    {
        lock (_lock)
        {
            _isDisposed = true;
            CloseIdle();
        }
    }

    private T? Take((DateTime, DateTime) files)
    {
        lock (_lock)
        {
            if (files != _files)
            {
                _files = files;
                CloseIdle();
            }

            return _idle.TryPop(out T? client) ? client : null;
        }
    }

    private void CloseIdle()
    {
        while (_idle.TryPop(out T? client))
        {
            client.Dispose();
        }
    }
}
