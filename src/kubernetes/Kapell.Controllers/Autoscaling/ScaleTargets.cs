using System.Text.Json;
using Kapell.Client;
using Kapell.Controllers.Shared;
using Kapell.Machinery;

namespace Kapell.Controllers.Autoscaling;

internal sealed record ScaleTarget(GroupVersionResource Resource, string Name);

/// <summary>Maps an object reference's kind to its API resource through discovery, including custom resources.</summary>
internal sealed class ScaleTargets(KubeClient client, TimeProvider time)
{
    private static readonly TimeSpan Fresh = TimeSpan.FromMinutes(1);
    private readonly SemaphoreSlim _asking = new(1, 1);
    private Dictionary<(string Group, string Kind), GroupVersionResource> _known = [];
    private DateTimeOffset _askedAt = DateTimeOffset.MinValue;
    private volatile bool _isDoubted;

    /// <summary>Makes the next look-up use a new discovery, because the version that was found may no longer be served.</summary>
    public void Doubt() => _isDoubted = true;

    /// <exception cref="MetricException">The server knows no such kind.</exception>
    public async Task<ScaleTarget> FindAsync(JsonElement reference, CancellationToken cancellation)
    {
        string version = reference.Text("apiVersion"), kind = reference.Text("kind");
        int slash = version.IndexOf('/', StringComparison.Ordinal);
        (string, string) key = (slash < 0 ? "" : version[..slash], kind);
        await _asking.WaitAsync(cancellation);
        try
        {
            if ((_isDoubted || !_known.ContainsKey(key)) && (time.GetUtcNow() - _askedAt).Duration() > Fresh)
            {
                Discovered served = await Discovery.PreferredAsync(client, cancellation);
                _known = served.Resources.DistinctBy(static r => (r.Resource.Group, r.Kind))
                    .ToDictionary(static r => (r.Resource.Group, r.Kind), static r => r.Resource);
                _askedAt = time.GetUtcNow();
                _isDoubted = false;
            }

            return _known.TryGetValue(key, out GroupVersionResource resource)
                ? new ScaleTarget(resource, reference.Text("name"))
                : throw new MetricException($"no matches for kind \"{kind}\" in group \"{key.Item1}\"");
        }
        finally
        {
            _asking.Release();
        }
    }
}
