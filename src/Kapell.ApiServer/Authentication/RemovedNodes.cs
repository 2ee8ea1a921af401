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
    private volatile KubeObject? _list;
    private long _readAt;

    /// <returns>Why the certificate is refused, or null.</returns>
    public async ValueTask<string?> FaultOfAsync(X509Certificate2 certificate, CertificateSubject subject, CancellationToken cancellation)
    {
        if (!subject.CommonName.StartsWith(NodePrefix, StringComparison.Ordinal))
        {
            return null;
        }

        long now = time.GetTimestamp();
        if (_readAt == 0 || time.GetElapsedTime(Interlocked.Read(ref _readAt), now) > Kept)
        {
            Interlocked.Exchange(ref _readAt, now); // concurrent requests use the previous list during this read
            _list = await objects.FindAsync("", "configmaps", Key, cancellation);
        }

        string node = subject.CommonName[NodePrefix.Length..], removed = _list is { } list ? list.Root.Get("data").Text(node) : "";
        return KubeTime.TryParse(removed, out DateTimeOffset at) && certificate.NotBefore.ToUniversalTime() <= at.UtcDateTime
            ? $"node {node} was removed from the cluster at {removed}" : null;
    }
}
