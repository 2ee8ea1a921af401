using System.Collections.Concurrent;
using Grpc.Core;
using Kapell.Cluster.DataFolder;
using Kapell.Etcd.Client;

namespace Kapell.Cluster.Servers;

/// <summary>
/// Keeps a client of each other store member between surveys. A server surveys twice a second while another one joins, keys are rotated or
/// the quorum is lost. New TLS connections would then take most of its CPU time.
/// </summary>
/// <param name="connect">Makes a client for a member's URL.</param>
internal sealed class KeptMembers(ClusterLayout layout, Func<string, EtcdClient> connect) : IDisposable
{
    private readonly ConcurrentDictionary<string, KeptClient<EtcdClient>> _clients = new(StringComparer.Ordinal);

    /// <summary>Runs calls that change nothing. If they fail on a kept connection, they run again on a new one.</summary>
    /// <exception cref="RpcException">The calls have failed on a new connection.</exception>
    public async Task<T> ReadAsync<T>(string url, Func<EtcdClient, Task<T>> read, CancellationToken stopping)
    {
        if (_clients.TryGetValue(url, out KeptClient<EtcdClient>? kept))
        {
            try
            {
                return await kept.UseAsync(read);
            }
            catch (RpcException) when (!stopping.IsCancellationRequested)
            {
                // The member may only have restarted. To report it as silent could cause a wrong decision.
                Close(url);
            }
        }

        KeptClient<EtcdClient> fresh = new(layout, () => connect(url));
        T answer = await fresh.UseAsync(read);
        if (!_clients.TryAdd(url, fresh))
        {
            fresh.Dispose();
        }

        return answer;
    }

    /// <summary>Closes the clients of all members but these.</summary>
    public void KeepOnly(IEnumerable<string> urls)
    {
        foreach (string url in _clients.Keys.Except(urls))
        {
            Close(url);
        }
    }

    public void Dispose() => KeepOnly([]);

    private void Close(string url)
    {
        if (_clients.TryRemove(url, out KeptClient<EtcdClient>? kept))
        {
            kept.Dispose();
        }
    }
}
