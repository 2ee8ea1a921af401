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
            EtcdCache cache = EtcdCache.StartAsync(client, prefix, _stop.Token).GetAwaiter().GetResult();
            Show(cache.Current);
            _following = Task.Run(() => FollowAsync(cache));
        }
    }

    public void Dispose()
    {
        _stop.Cancel();
        client.Dispose();
    }

    private async Task FollowAsync(EtcdCache cache)
    {
        try
        {
            await foreach (EtcdSnapshot snapshot in cache.ReadAllAsync(_stop.Token).ConfigureAwait(false))
            {
                if (Show(snapshot))
                {
                    Notify();
                }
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
            await cache.DisposeAsync().ConfigureAwait(false);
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

    /// <returns>True if a setting has changed. A list after an outage often changes none.</returns>
    private bool Show(EtcdSnapshot snapshot)
    {
        Dictionary<string, string?> settings = new(StringComparer.OrdinalIgnoreCase);
        foreach ((string key, EtcdEntry entry) in snapshot.Entries)
        {
            settings[key[prefix.Length..].TrimStart('/').Replace('/', ':')] = entry.ValueText();
        }

        bool isChanged = settings.Count != Data.Count || settings.Except(Data).Any();
        Data = settings;
        return isChanged;
    }
}
