using System.Collections.Concurrent;
using System.Security.Cryptography.X509Certificates;
using System.Text.Json;
using Kapell.ApiServer.Authorization;
using Kapell.ApiServer.Http;
using Kapell.ApiServer.Registry;
using Kapell.Base;
using Kapell.Machinery;
using Microsoft.AspNetCore.Http;

namespace Kapell.ApiServer.Authentication;

/// <summary>
/// Refuses the certificates of nodes that <c>kapell remove</c> removed from the cluster, and ends their open watches. Certificates cannot
/// be revoked, so the ConfigMap kube-system/kapell-removed-nodes records the time of each removal, and certificates issued before it are
/// refused. A node that is invited again gets a newer certificate.
/// </summary>
internal sealed class RemovedNodes
{
    public const string NodePrefix = "system:node:";
    private static readonly ObjectKey Key = new("kube-system", "kapell-removed-nodes");
    private static readonly string KeyText = Key.ToString();
    private readonly IObjectStore _store;
    private readonly TimeProvider _time;
    private readonly ObjectMirror _mirror;
    private readonly ConcurrentDictionary<string, CancellationTokenSource> _revocations = new(StringComparer.Ordinal);
    private KubeObject? _before;

    public RemovedNodes(IObjectStore store, ResourceDefinition configMaps, TimeProvider time)
    {
        (_store, _time) = (store, time);
        _mirror = new ObjectMirror(configMaps, store, time, only: Key);
        _mirror.Listen(Revoke, _ => _before = null);
    }

    /// <summary>Lists the ConfigMaps that the mirror lacks because they are damaged.</summary>
    public Func<IEnumerable<string>> DamagedKeys { get; init; } = static () => [];

    /// <summary>Follows the ConfigMap; returns only by cancellation.</summary>
    public Task RunAsync(CancellationToken stopping) => _mirror.RunAsync(stopping);

    /// <summary>False also while the list is unknown.</summary>
    public bool WasNeverRemoved(string node) =>
        _mirror.Synced.IsCompleted && !DamagedKeys().Contains(KeyText) && TimeOf(_mirror.Find(Key), node).Length == 0;

    /// <summary>Checks a client certificate. A node's request gets the feature <see cref="Revocation"/>.</summary>
    /// <returns>Why the certificate is refused, or null.</returns>
    public async ValueTask<string?> FaultOfAsync(
        HttpContext context, X509Certificate2 certificate, CertificateSubject subject, CancellationToken cancellation)
    {
        if (!subject.CommonName.StartsWith(NodePrefix, StringComparison.Ordinal))
        {
            return null;
        }

        // The token is taken before the list is read, so that a removal in between cancels it.
        string node = subject.CommonName[NodePrefix.Length..];
        context.Features.Set(new Revocation(_revocations.GetOrAdd(node, static _ => new CancellationTokenSource()).Token));

        // The mirror can lag. A write that would bring the node back, with a new Node or a new certificate, is checked against the store.
        bool mayReturn = context.Features.Get<RequestInfo>()
            is { IsReadOnly: false, Resource: "nodes" or "certificatesigningrequests", Subresource: "" };
        bool asksStore = mayReturn || !_mirror.Synced.IsCompleted || DamagedKeys().Contains(KeyText);
        KubeObject? list = asksStore ? await _store.GetAsync(_mirror.Resource, Key, cancellation) : _mirror.Find(Key);
        string removed = TimeOf(list, node);
        bool isRead = KubeTime.TryParse(removed, out DateTimeOffset at); // A time that cannot be read refuses every certificate.
        if (removed.Length == 0 || (isRead && certificate.NotBefore.ToUniversalTime() > at.UtcDateTime))
        {
            return null;
        }

        bool isAhead = isRead && at > _time.GetUtcNow().AddMinutes(1);
        return $"node {node} was removed from the cluster at {removed}"
            + (isAhead ? " (a time in the future: set the clocks, or if they are right, join under another --node-name)" : "");
    }

    private static string TimeOf(KubeObject? list, string node) => (list?.Root ?? default(JsonElement)).Get("data").Text(node);

    private void Revoke(KubeObject list)
    {
        foreach (string node in _revocations.Keys.Where(node => TimeOf(list, node) != TimeOf(_before, node)))
        {
            if (_revocations.TryRemove(node, out CancellationTokenSource? open))
            {
                open.Cancel();
            }
        }

        _before = list;
    }
}
