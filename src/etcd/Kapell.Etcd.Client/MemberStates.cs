using System.Collections.Concurrent;
using Grpc.Core;
using Kapell.Etcd.Protocol;

namespace Kapell.Etcd.Client;

/// <summary>
/// Reads the members of a store and their statuses. A connection that has answered serves the next read too, because a TLS handshake costs
/// ten times the calls. Safe for concurrent use.
/// </summary>
internal sealed class MemberStates(EtcdClientOptions options, TimeProvider time) : IDisposable
{
    private readonly ConcurrentDictionary<string, EtcdConnections> _idle = new(StringComparer.Ordinal); // by endpoint
    private volatile bool _isDisposed;

    /// <inheritdoc cref="EtcdMemberState.ReadAllAsync"/>
    public async Task<IReadOnlyList<EtcdMemberState>> ReadAsync(CancellationToken cancellation)
    {
        foreach (string endpoint in options.Endpoints)
        {
            if (await CallAsync(endpoint, static (channel, call) => new Cluster.ClusterClient(channel).MemberListAsync(
                new MemberListRequest { Linearizable = false }, call), cancellation).ConfigureAwait(false) is { } list)
            {
                Close(except: [endpoint, .. list.Members.SelectMany(static m => m.ClientURLs)]);
                return await Task.WhenAll(list.Members.Select(async m => new EtcdMemberState(m.Name, m.ID, m.IsLearner,
                    m.ClientURLs.Count == 0 ? null : await StatusAsync(m.ClientURLs[0], cancellation).ConfigureAwait(false))))
                    .ConfigureAwait(false);
            }
        }

        return [];
    }

    public void Dispose()
    {
        _isDisposed = true;
        Close(except: []);
    }

    private async Task<EtcdStatus?> StatusAsync(string endpoint, CancellationToken cancellation) => await CallAsync(endpoint,
        static (channel, call) => new Maintenance.MaintenanceClient(channel).StatusAsync(new StatusRequest(), call), cancellation)
        .ConfigureAwait(false) is { } status ? EtcdStatus.Of(status) : null;

    /// <returns>Null if the endpoint does not answer within <see cref="EtcdClientOptions.CallTimeout"/>.</returns>
    private async Task<T?> CallAsync<T>(string endpoint, Func<ChannelBase, CallOptions, AsyncUnaryCall<T>> send,
        CancellationToken cancellation) where T : class
    {
        EtcdConnections? own = _idle.TryRemove(endpoint, out EtcdConnections? kept) ? kept
            : new(options with { Endpoints = [endpoint], SendsPings = false }); // etcd closes an idle connection that pings
        try
        {
            CallOptions call = new(deadline: (time.GetUtcNow() + options.CallTimeout).UtcDateTime, cancellationToken: cancellation);
            T answer = await send(own.Current.Channel, call).ConfigureAwait(false);
            own = _idle.TryAdd(endpoint, own) ? null : own;
            return answer;
        }
        catch (RpcException e) when (!cancellation.IsCancellationRequested)
        {
            // A kept connection may be half-open after the member's reboot, and is then reset at once.
            return kept is null || e.StatusCode == StatusCode.DeadlineExceeded ? null
                : await CallAsync(endpoint, send, cancellation).ConfigureAwait(false);
        }
        finally
        {
            own?.Dispose();
            if (_isDisposed)
            {
                Close(except: []);
            }
        }
    }

    private void Close(IEnumerable<string> except)
    {
        foreach (string endpoint in _idle.Keys.Except(except))
        {
            _idle.TryRemove(endpoint, out EtcdConnections? idle);
            idle?.Dispose();
        }
    }
}
