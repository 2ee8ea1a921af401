using Kapell.Client;
using Kapell.Etcd.Client;

namespace Kapell.ApiServer.Server;

/// <summary>The state behind <c>/readyz</c>: unfinished post-start hooks, etcd's health, and shutdown.</summary>
internal sealed class Readiness(TimeProvider time)
{
    private readonly HashSet<string> _pendingHooks = [];
    private volatile bool _stopping;

    /// <summary>Lists the unfinished post-start hooks; null if all have finished.</summary>
    public string? HooksPending()
    {
        lock (_pendingHooks)
        {
            return _pendingHooks.Count == 0 ? null : "not finished: " + string.Join(", ", _pendingHooks);
        }
    }

    public void Expect(IEnumerable<string> hooks)
    {
        lock (_pendingHooks)
        {
            _pendingHooks.UnionWith(hooks);
        }
    }

    public void Finished(string hook)
    {
        lock (_pendingHooks)
        {
            _pendingHooks.Remove(hook);
        }
    }

    public void BeginShutdown() => _stopping = true;

    public string? Shutdown() => _stopping ? "process is shutting down" : null;

    /// <returns>The error, or null if etcd answers in time.</returns>
    public async Task<string?> StoreHealthAsync(IEtcdClient etcd, TimeSpan patience, CancellationToken cancel)
    {
        using CancellationTokenSource timeout = new(Waits.ForTimer(patience), time);
        using CancellationTokenSource both = CancellationTokenSource.CreateLinkedTokenSource(cancel, timeout.Token);
        try
        {
            await etcd.RangeAsync(new EtcdRange("/registry/health"u8.ToArray()), both.Token);
            return null;
        }
        catch (Exception e) when (e is EtcdException || (e is OperationCanceledException && !cancel.IsCancellationRequested))
        {
            return "etcd failed: " + e.Message;
        }
    }
}
