using System.Net;

namespace Kapell.Cluster;

/// <summary>Decides when an API server whose caches stand still is restarted. It would grant revoked rights.</summary>
internal sealed class CacheWatchdog
{
    public const string Probe = "/livez/watch-cache";
    public static readonly TimeSpan Every = TimeSpan.FromSeconds(30);

    // One failure may only follow from a pause of the whole process.
    private const int FailuresMax = 2;
    private int _failures;

    /// <param name="answer">The answer to <see cref="Probe"/>; null for none.</param>
    public bool NeedsRestart(HttpStatusCode? answer)
    {
        _failures = answer == HttpStatusCode.InternalServerError ? _failures + 1 : 0;
        return _failures >= FailuresMax;
    }
}
