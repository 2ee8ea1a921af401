using System.Collections.Concurrent;
using Kapell.Client;
using Kapell.Client.Informers;
using Kapell.Client.Queues;
using Kapell.Machinery;
using Kapell.Traffic.Gateways;
using Microsoft.Extensions.Logging;

namespace Kapell.Network.Ingress;

/// <summary>
/// Caches each kind of the Gateway API, and Traefik's Middlewares, while its CustomResourceDefinition exists. Without them it costs one
/// idle watch.
/// </summary>
internal sealed class GatewayWatch : IReconciler<string>
{
    private const string Policies = "backendtlspolicies", Middlewares = "middlewares";
    private static readonly GroupVersionResource Definitions = new("apiextensions.k8s.io", "v1", "customresourcedefinitions");
    private static readonly string[] Versions = ["v1", "v1beta1", "v1alpha3", "v1alpha2", "v1alpha1"];
    private static readonly string[] Plurals =
        ["gatewayclasses", "gateways", "httproutes", "grpcroutes", "tlsroutes", "referencegrants", Policies];

    private readonly ConcurrentDictionary<string, Informer> _running = new(StringComparer.Ordinal); // by plural
    private readonly TaskCompletionSource _started = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly KubeClient _client;
    private readonly InformerFactory _informers;
    private readonly Informer _definitions;
    private readonly WorkQueue<string> _queue;
    private readonly ILogger _log;
    private readonly Dictionary<string, (string Edition, string? Version)> _versions = []; // used only by the single worker
    private volatile bool _isComplete;

    public GatewayWatch(KubeClient client, InformerFactory informers, TimeProvider time, ILogger log)
    {
        (_client, _informers, _log, _queue) = (client, informers, log, new WorkQueue<string>(time));
        _definitions = informers.For(Definitions, new InformerOptions { MetadataOnly = true });
        _definitions.AddHandler(InformerHandler.ForAll(_ => _queue.Add("")));
    }

    /// <summary>Raised for a change that can alter the plan.</summary>
    public event Action? Changed;

    /// <summary>Raised for an object of which only the status or metadata has changed.</summary>
    public event Action<KubeObject>? Touched;

    public string Name => "gateway-definitions";

    /// <summary>Completes when the caches are filled for the first time.</summary>
    public Task Started => _started.Task;

    /// <returns>Null while a cache is being filled: a route must not be served without its BackendTLSPolicy.</returns>
    public IReadOnlyList<KubeObject>? List()
    {
        Informer[] all = [.. Plurals.Select(p => _running.GetValueOrDefault(p)).OfType<Informer>()];
        return _isComplete && all.All(static i => i.HasSynced) ? [.. all.SelectMany(static i => i.List())] : null;
    }

    /// <summary>Returns the cache of a kind of the Gateway API, of Namespaces or of ConfigMaps; null if there is none now.</summary>
    public Informer? Of(string kind) => _running.GetValueOrDefault(
        kind switch { "GatewayClass" => "gatewayclasses", "BackendTLSPolicy" => Policies, _ => kind.ToLowerInvariant() + "s" });

    public async Task RunAsync(CancellationToken stopping)
    {
        await _definitions.WaitForSyncAsync(stopping);
        _queue.Add("");
        await new ReconcilerHost<string>(this, _queue, _log).RunAsync(1, stopping);
    }

    public async Task<ReconcileResult> ReconcileAsync(string key, CancellationToken cancellation)
    {
        foreach (string plural in Plurals.Append(Middlewares))
        {
            ObjectKey name = new("", $"{plural}.{GroupOf(plural)}");
            string edition = _definitions.Get(name)?.ResourceVersion ?? "";
            if (_versions.GetValueOrDefault(plural).Edition != edition)
            {
                _versions[plural] = (edition,
                    edition.Length == 0 ? null : VersionOf(await _client.GetAsync(Definitions, name, cancellation)));
            }
        }

        _isComplete = false;
        foreach ((string plural, (_, string? version)) in _versions)
        {
            Follow(new(GroupOf(plural), version ?? "", plural), version is not null);
        }

        Follow(Resources.Namespaces, _running.ContainsKey("gateways"));
        Follow(Resources.ConfigMaps, _running.GetValueOrDefault(Policies)?.Store.Count > 0);

        // Gateways do not wait for Middlewares, which this ingress may have no right to read.
        if (_running.Any(static i => i.Key != Middlewares && !i.Value.HasSynced))
        {
            return ReconcileResult.After(TimeSpan.FromMilliseconds(50));
        }

        if (_running.GetValueOrDefault(Policies)?.Store.Count > 0 && !_running.ContainsKey(Resources.ConfigMaps.Resource))
        {
            return ReconcileResult.After(TimeSpan.Zero);
        }

        _isComplete = true;
        _started.TrySetResult();
        Changed?.Invoke();
        return ReconcileResult.Done;
    }

    private static string GroupOf(string plural) => plural == Middlewares ? "traefik.io" : GatewayInput.Group;

    private static string? VersionOf(KubeObject definition) =>
        !definition.Status.Items("conditions").Any(static c => (c.Text("type"), c.Text("status")) == ("Established", "True")) ? null
        : Versions.FirstOrDefault(name => definition.Spec.Items("versions").Any(v => v.Text("name") == name && v.Bool("served")));

    private void Follow(GroupVersionResource resource, bool isWanted)
    {
        if (_running.TryGetValue(resource.Resource, out Informer? old) && (!isWanted || old.Resource != resource))
        {
            _running.TryRemove(resource.Resource, out _);
            _informers.Forget(old.Resource, RoutedData.OptionsFor(old.Resource));
            Log.GatewayKindEnded(_log, resource.Resource);
        }

        if (!isWanted || _running.ContainsKey(resource.Resource))
        {
            return;
        }

        void Change(KubeObject o)
        {
            // ConfigMaps are cached only while a policy may name one.
            if (resource.Resource == Policies)
            {
                _queue.Add("");
            }

            Changed?.Invoke();
        }

        bool hasStatus = resource.Group == GatewayInput.Group;
        (_running[resource.Resource] = _informers.For(resource, RoutedData.OptionsFor(resource))).AddHandler(new InformerHandler
        {
            OnAdded = Change,
            OnDeleted = Change,
            OnUpdated = (before, now) => (hasStatus && now.Generation == before.Generation ? Touched : Change)?.Invoke(now),
        });
        Log.GatewayKindWatched(_log, resource.Resource);
    }
}
