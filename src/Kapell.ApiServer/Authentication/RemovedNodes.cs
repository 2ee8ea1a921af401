using System.Security.Cryptography.X509Certificates;
using Kapell.Base;
using Kapell.Machinery;

namespace Kapell.ApiServer.Authentication;

/// <summary>
/// Refuses the certificates of nodes that <c>kapell remove</c> removed from the cluster. Certificates cannot be revoked, so the ConfigMap
/// kube-system/kapell-removed-nodes records the time of each removal, and certificates issued before it are refused. A node that is invited
/// again gets a newer certificate.
/// </summary>
internal sealed class RemovedNodes(IObjectLookup objects, TimeProvider time)
{
    public const string NodePrefix = "system:node:";
    private static readonly ObjectKey Key = new("kube-system", "kapell-removed-nodes");
    private static readonly TimeSpan Kept = TimeSpan.FromSeconds(5);
    private volatile Reading? _last;
    private int _refreshing;

    /// <returns>Why the certificate is refused, or null.</returns>
    public async ValueTask<string?> FaultOfAsync(X509Certificate2 certificate, CertificateSubject subject, CancellationToken cancellation)
    {
        if (!subject.CommonName.StartsWith(NodePrefix, StringComparison.Ordinal))
        {
            return null;
        }

        long now = time.GetTimestamp();
        if (_last is not { } last)
        {
            // No certificate may pass while the list is unknown.
            _last = last = new Reading(await objects.FindAsync("", "configmaps", Key, cancellation), now);
        }
        else if (time.GetElapsedTime(last.At, now) > Kept && Interlocked.Exchange(ref _refreshing, 1) == 0)
        {
            // One request refreshes the list. The others use the previous one, so that a slow store does not stall every node.
            try
            {
                _last = last = new Reading(await objects.FindAsync("", "configmaps", Key, cancellation), now);
            }
            finally
            {
                Volatile.Write(ref _refreshing, 0);
            }
        }

        string node = subject.CommonName[NodePrefix.Length..], removed = last.List is { } list ? list.Root.Get("data").Text(node) : "";
        return KubeTime.TryParse(removed, out DateTimeOffset at) && certificate.NotBefore.ToUniversalTime() <= at.UtcDateTime
            ? $"node {node} was removed from the cluster at {removed}" : null;
    }

    /// <param name="List">The ConfigMap; null if it does not exist.</param>
    /// <param name="At">The timestamp at which the read began.</param>
    private sealed record Reading(KubeObject? List, long At);
}
