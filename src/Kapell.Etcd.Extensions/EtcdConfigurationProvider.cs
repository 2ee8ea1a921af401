using Kapell.Etcd.Client;
using Microsoft.Extensions.Configuration;

namespace Kapell.Etcd.Extensions;

/// <summary>Exposes an <see cref="EtcdCache"/> as configuration. Owns the client.</summary>
internal sealed class EtcdConfigurationProvider(EtcdClient client, string prefix, Action<Exception> onFailure)
    : ConfigurationProvider, IDisposable
{
    private readonly CancellationTokenSource _stop = new();
    private Task? _following;

    /// <summary>Loads the keys and starts the watch. Does nothing if the watch is already running.</summary>
    public override void Load()
    {
        if (_following is null or { IsCompleted: true })
        {
            EtcdCache cache = Task.Run(() => EtcdCache.StartAsync(client, prefix, _stop.Token)).GetAwaiter().GetResult();
            EtcdSnapshot first = cache.Current;
            Show(first);
            _following = Task.Run(() => FollowAsync(cache, first));
        }
    }

    public void Dispose()
    {
        _stop.Cancel();
        Task.Run(() => client.DisposeAsync().AsTask()).GetAwaiter().GetResult();
    }

    private async Task FollowAsync(EtcdCache cache, EtcdSnapshot first)
    {
        try
        {
            await foreach (EtcdSnapshot snapshot in cache.ReadAllAsync(_stop.Token).Where(s => !ReferenceEquals(s, first)))
            {
                Show(snapshot);
                Notify();
            }
        }
        catch (Exception e)
        {
            if (!_stop.IsCancellationRequested)
            {
                onFailure(e);
            }
        }
        finally
        {
            await cache.DisposeAsync();
        }
    }

    private void Notify()
    {
        try
        {
            OnReload();
        }
        catch (AggregateException e)
        {
            // A listener that cannot bind one value must not end the reloading of later ones.
            onFailure(e);
        }
    }

    private void Show(EtcdSnapshot snapshot)
    {
        Dictionary<string, string?> settings = new(StringComparer.OrdinalIgnoreCase);
        foreach ((string key, EtcdEntry entry) in snapshot.Entries)
        {
            settings[key[prefix.Length..].TrimStart('/').Replace('/', ':')] = entry.ValueText();
        }

        Data = settings;
    }
}
