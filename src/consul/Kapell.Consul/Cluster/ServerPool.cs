using System.Collections.Concurrent;
using Kapell.Consul.Http;

namespace Kapell.Consul.Cluster;

/// <summary>
/// Brings a call to a server of one data centre that can serve it. It stays with a server until that one fails or says that it is the wrong
/// one. A write is sent again only if it cannot have been applied. Thread-safe.
/// </summary>
/// <param name="servers">Returns the endpoints of the other servers.</param>
/// <param name="local">This agent's own routes, if it is a server of that data centre.</param>
internal sealed class ServerPool(Func<string[]> servers, Func<Call, CancellationToken, ValueTask<Reply>>? local, AgentLink link,
    TimeProvider time)
{
    /// <summary>How long a call waits for an election.</summary>
    public static readonly TimeSpan HoldDefault = TimeSpan.FromSeconds(7);
    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(50), WriteTimeout = TimeSpan.FromSeconds(15),
        ReadTimeout = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan SnapshotTimeout = TimeSpan.FromMinutes(10), HeartbeatTimeout = TimeSpan.FromSeconds(3);

    // Cancelled when a server fails, so that the blocking queries that wait there move on.
    private readonly ConcurrentDictionary<string, CancellationTokenSource> _health = [];
    private volatile string _preferred = "";

    /// <summary>False gives up after one attempt at each server if none of them can be reached.</summary>
    public bool WaitsForUnreachable { get; init; } = true;

    public async ValueTask<Reply> SendAsync(Call call, TimeSpan hold, CancellationToken cancellation)
    {
        for (long? since = null; ;)
        {
            if (local is not null && await local(call, cancellation) is { Status: not 421 } own)
            {
                return own;
            }

            string[] all = servers();
            (bool wasReached, string fault) = (local is not null, "No known Consul servers");
            for (int i = 0, first = Math.Max(0, Array.IndexOf(all, _preferred)); i < all.Length; i++)
            {
                string server = all[(first + i) % all.Length];
                try
                {
                    if (await SendToAsync(server, call, cancellation) is { Status: not 421 } reply)
                    {
                        _preferred = i > 0 ? server : _preferred;
                        return reply;
                    }

                    wasReached = true;
                }
                catch (LinkException e)
                {
                    _preferred = _preferred == server || _preferred.Length == 0 ? all[(first + i + 1) % all.Length] : _preferred;
                    fault = "rpc error making call: " + e.Message;
                    if (e.WasSent && !IsRepeatable(call))
                    {
                        return Reply.OfText(500, fault + "; the write may or may not have happened");
                    }
                }
            }

            since ??= time.GetTimestamp();
            if (time.GetElapsedTime(since.Value) >= hold || (!wasReached && (all.Length == 0 || !WaitsForUnreachable)))
            {
                return Reply.OfText(500, wasReached ? "No cluster leader" : fault);
            }

            await Task.Delay(Pause, time, cancellation);
        }
    }

    private static bool IsRepeatable(Call call) => call.Method == "GET" || call.Path is "kapell/heartbeat" or "kapell/wan"
        || call.Path.StartsWith("session/renew/", StringComparison.Ordinal);

    private async Task<Reply> SendToAsync(string server, Call call, CancellationToken cancellation)
    {
        bool isBlocking = call.Method == "GET" && call.MinIndex > 0;
        TimeSpan timeout = call.Path == "snapshot" ? SnapshotTimeout : call.Path == "kapell/heartbeat" ? HeartbeatTimeout
            : isBlocking ? (call.Wait * 1.1) + ReadTimeout : IsRepeatable(call) ? ReadTimeout : WriteTimeout;
        CancellationTokenSource health = _health.GetOrAdd(server, static _ => new CancellationTokenSource());
        using CancellationTokenSource either = CancellationTokenSource.CreateLinkedTokenSource(cancellation,
            isBlocking ? health.Token : default);
        try
        {
            return await link.SendAsync(server, call, timeout, either.Token);
        }
        catch (LinkException) when (_health.TryRemove(KeyValuePair.Create(server, health)))
        {
            await health.CancelAsync();
            throw;
        }
        catch (OperationCanceledException) when (!cancellation.IsCancellationRequested)
        {
            throw new LinkException($"{server} has stopped answering", wasSent: true);
        }
    }
}
