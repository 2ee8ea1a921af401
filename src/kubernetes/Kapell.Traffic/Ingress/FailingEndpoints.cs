using System.Collections.Concurrent;
using System.Net;

namespace Kapell.Traffic.Ingress;

/// <summary>Remembers the endpoints that took no connection, so that requests avoid them for a while. Thread-safe.</summary>
internal sealed class FailingEndpoints(TimeProvider time)
{
    private const int CountMax = 4096;

    /// <summary>The default of nginx's <c>fail_timeout</c>.</summary>
    private static readonly TimeSpan AvoidedFor = TimeSpan.FromSeconds(10);

    // A tenant can name any address as its endpoint, and must not steer the requests of others.
    private readonly ConcurrentDictionary<(string Tenant, EndPoint Endpoint), long> _failedAt = [];

    /// <summary>Returns the index of the first endpoint from <paramref name="start"/> on that is not avoided; else that one.</summary>
    public int NextUsable(string tenant, IReadOnlyList<EndPoint> endpoints, int start)
    {
        for (int i = start; i < start + endpoints.Count; i++)
        {
            if (!IsAvoided((tenant, endpoints[i % endpoints.Count])))
            {
                return i % endpoints.Count;
            }
        }

        return start % endpoints.Count;
    }

    public void NoteFailure(string tenant, EndPoint endpoint)
    {
        if (_failedAt.Count >= CountMax)
        {
            _failedAt.Clear(); // Most are pods that are long gone. The others cost one more try each.
        }

        _failedAt[(tenant, endpoint)] = time.GetTimestamp();
    }

    public void NoteAnswer(string tenant, EndPoint endpoint)
    {
        if (_failedAt.ContainsKey((tenant, endpoint)))
        {
            _failedAt.TryRemove((tenant, endpoint), out _);
        }
    }

    // After the pause only one request tries the endpoint, so a silent one does not delay all visitors again.
    private bool IsAvoided((string, EndPoint) key) => _failedAt.TryGetValue(key, out long failedAt)
        && (time.GetElapsedTime(failedAt) < AvoidedFor || !_failedAt.TryUpdate(key, time.GetTimestamp(), failedAt));
}
