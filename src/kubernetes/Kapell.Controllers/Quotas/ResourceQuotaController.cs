using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Client.Informers;
using Kapell.Client.Queues;
using Kapell.Controllers.Running;
using Kapell.Controllers.Shared;
using Kapell.Core.Pods;
using Kapell.Core.Quotas;
using Kapell.Machinery;

namespace Kapell.Controllers.Quotas;

/// <summary>A work queue item: a quota to recount.</summary>
/// <param name="MayRelease">False if the usage may only rise, because a count misses objects that are charged but not yet stored.</param>
/// <param name="OldVersion">A resourceVersion of the quota so old that each create charged in it has ended.</param>
internal readonly record struct QuotaWork(ObjectKey Key, bool MayRelease, string? OldVersion = null)
{
    public override string ToString() => Key.ToString();
}

/// <summary>
/// Recomputes the usage of ResourceQuotas. Admission only adds usage; this controller releases the usage of deleted objects and computes
/// the initial usage of a new quota.
/// </summary>
/// <remarks>Kubernetes: pkg/controller/resourcequota</remarks>
internal sealed class ResourceQuotaController : IReconciler<QuotaWork>
{
    private const string NamespaceIndex = "namespace";
    private static readonly TimeSpan RecountAddedAfter = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan FirstListMax = TimeSpan.FromSeconds(5); // all other quotas wait meanwhile
    private static readonly TimeSpan CreateMax = TimeSpan.FromMinutes(1); // the API server's default --request-timeout
    private static readonly GroupVersionResource Quotas = new("", "v1", "resourcequotas");
    private static readonly GroupVersionResource DeviceClaims = new("resource.k8s.io", "v1", "resourceclaims");
    private static readonly GroupVersionResource DeviceClasses = new("resource.k8s.io", "v1", "deviceclasses");

    // Pods, Services and claims are cached in full, because their usage depends on their fields. Other resources need only metadata.
    private static readonly GroupVersionResource[] Whole = [Resources.Pods, Resources.Services, Resources.PersistentVolumeClaims];
    private static readonly InformerOptions MetadataOnly = InformerOptions.Everything with { MetadataOnly = true };
    private readonly KubeClient _client;
    private readonly InformerFactory _informers;
    private readonly Informer _quotas;
    private readonly WorkQueue<QuotaWork> _queue;
    private readonly TimeProvider _time;
    private readonly TimeSpan _recountEvery;
    private readonly Dictionary<GroupResource, Informer> _counted = []; // used by the one worker only
    private readonly List<GroupVersionResource> _onDemand = []; // used by the one worker only: resources watched because a quota names them

    private ResourceQuotaController(ControllerContext context)
    {
        _client = context.ClientFor("resourcequota-controller");
        _informers = context.Informers;
        _time = context.Time;
        _recountEvery = context.Options.QuotaSyncPeriod;
        _queue = new WorkQueue<QuotaWork>(context.Time);
        _quotas = context.Informers.For(Quotas);
        _quotas.AddIndex(NamespaceIndex, q => [q.Namespace]);
        // Status updates are ignored: admission has just charged an object that the caches may not show yet.
        _quotas.AddHandler(new InformerHandler
        {
            OnAdded = q => _queue.Add(new QuotaWork(q.Key, MayRelease: true)),
            OnUpdated = (old, now) =>
            {
                if (old.Spec.GetRawText() != now.Spec.GetRawText())
                {
                    _queue.Add(new QuotaWork(now.Key, MayRelease: true));
                }
            },
            OnDeleted = q =>
            {
                _queue.Add(new QuotaWork(q.Key, MayRelease: true)); // the informers for this quota's resources may now be unused
                Recount(q);
            },
        });
        _counted[Quotas.GroupResource] = _quotas; // a quota counts itself
        foreach (GroupVersionResource resource in Whole)
        {
            Follow(resource.GroupResource, context.Informers.For(resource));
        }
    }

    public string Name => "resourcequota-controller";

    public static IController Create(ControllerContext context)
    {
        ResourceQuotaController c = new(context);
        return new QueueController<QuotaWork>(c, c._queue, 1, [c._quotas, .. c._counted.Values], context.LogFor(c.Name));
    }

    public async Task<ReconcileResult> ReconcileAsync(QuotaWork work, CancellationToken cancellation)
    {
        ObjectKey key = work.Key;
        ForgetUnnamed();
        if (_quotas.Get(key) is not { } quota)
        {
            return ReconcileResult.Done;
        }

        Dictionary<string, Quantity> hard = PodAmounts.Read(quota.Spec.Get("hard"));
        Dictionary<string, Quantity> used = hard.Keys.ToDictionary(k => k, _ => Quantity.FromValue(0, QuantityFormat.DecimalSI),
            StringComparer.Ordinal);
        bool isComplete = true;
        foreach (GroupResource resource in hard.Keys.Select(QuotaUsage.ResourceOf).Distinct())
        {
            if (await InformerOfAsync(resource, cancellation) is not { } informer)
            {
                continue;
            }

            if (!informer.HasSynced)
            {
                KeepFormerUsage(used, quota, resource);
                isComplete = false;
                continue;
            }

            foreach (KubeObject o in informer.Store.ByIndex(NamespaceIndex, key.Namespace)
                .Where(o => QuotaUsage.InScope(quota, resource, o)))
            {
                foreach ((string line, Quantity amount) in QuotaUsage.Of(resource, o, _time.GetUtcNow())
                    .Where(u => used.ContainsKey(u.Key)))
                {
                    used[line] = used[line].IsZero ? amount : used[line].Add(amount);
                }
            }
        }

        if (hard.Keys.Any(ExtendedDeviceQuota.Counts) && !quota.Spec.Has("scopes") && !quota.Spec.Has("scopeSelector"))
        {
            await AddDevicesAsync(used, key.Namespace, cancellation);
        }

        if (!work.MayRelease && quota.ResourceVersion != work.OldVersion && KeepCharges(used, quota))
        {
            // The surplus may be a create in progress. If the quota is unchanged after a minute, that create has died.
            _queue.AddAfter(work with { OldVersion = quota.ResourceVersion }, CreateMax);
        }

        JsonObject status = new() { ["hard"] = Texts(hard), ["used"] = Texts(used) };
        if (!JsonNode.DeepEquals(Documents.Canonical(status), Documents.Canonical(quota.Status.Object())))
        {
            JsonObject changed = quota.ToNode();
            changed["status"] = status;
            await _client.UpdateStatusAsync(Quotas, key, changed, cancellation);
        }

        // Only the releasing item of a quota repeats, so that each quota has one periodic recount.
        return work.MayRelease ? ReconcileResult.After(isComplete ? NextRecountOf(key.Namespace) : FirstListMax) : ReconcileResult.Done;
    }

    /// <summary>A dead node's pod never ends, and frees its share without an event once its grace period is over.</summary>
    private TimeSpan NextRecountOf(string space)
    {
        DateTimeOffset now = _time.GetUtcNow();
        return _counted[Resources.Pods.GroupResource].Store.ByIndex(NamespaceIndex, space).Where(static pod => pod.IsDeleting)
            .Select(pod => KubeTime.TryParse(pod.Metadata.Text("deletionTimestamp"), out DateTimeOffset end)
                ? end + RecountAddedAfter - now : TimeSpan.Zero)
            .Where(static left => left > TimeSpan.Zero).Append(_recountEvery).Min();
    }

    /// <summary>For a resource that cannot be listed, as with a conversion webhook that is down. An unknown usage stays unknown.</summary>
    private static void KeepFormerUsage(Dictionary<string, Quantity> used, KubeObject quota, GroupResource resource)
    {
        Dictionary<string, Quantity> former = PodAmounts.Read(quota.Status.Get("used"));
        foreach (string line in used.Keys.Where(line => QuotaUsage.ResourceOf(line) == resource).ToArray())
        {
            used.Remove(line);
            if (former.TryGetValue(line, out Quantity amount))
            {
                used[line] = amount;
            }
        }
    }

    /// <summary>Raises each count to the usage in the quota's status, and returns true if any was lower.</summary>
    private static bool KeepCharges(Dictionary<string, Quantity> used, KubeObject quota)
    {
        bool hasSurplus = false;
        foreach ((string line, Quantity charged) in PodAmounts.Read(quota.Status.Get("used")))
        {
            if (used.TryGetValue(line, out Quantity counted) && charged > counted)
            {
                used[line] = charged;
                hasSurplus = true;
            }
        }

        return hasSurplus;
    }

    /// <summary>Adds the devices of the namespace's ResourceClaims to the usage of the extended resources that they provide.</summary>
    private async Task AddDevicesAsync(Dictionary<string, Quantity> used, string ns, CancellationToken cancellation)
    {
        if (await InformerOfAsync(DeviceClaims.GroupResource, cancellation) is not { } claims)
        {
            return;
        }

        Informer classes = _informers.For(DeviceClasses with { Version = claims.Resource.Version });
        Informer pods = _counted[Resources.Pods.GroupResource];
        await Task.WhenAll(claims.WaitForSyncAsync(cancellation), classes.WaitForSyncAsync(cancellation))
            .WaitAsync(FirstListMax, _time, cancellation);
        foreach ((string line, Quantity amount) in claims.Store.ByIndex(NamespaceIndex, ns)
            .SelectMany(c => ExtendedDeviceQuota.Of(c, n => classes.Get(new ObjectKey("", n)), n => pods.Get(new ObjectKey(ns, n))))
            .Where(u => used.ContainsKey(u.Key)))
        {
            used[line] = used[line].Add(amount);
        }
    }

    private async Task<Informer?> InformerOfAsync(GroupResource resource, CancellationToken cancellation)
    {
        if (_counted.TryGetValue(resource, out Informer? known))
        {
            return known;
        }

        Discovered served = await Discovery.PreferredAsync(_client, cancellation);
        if (served.Resources.FirstOrDefault(r => r.Resource.GroupResource == resource) is not { Namespaced: true } found)
        {
            return null;
        }

        // The devices of ResourceClaims are counted from their spec. Other controllers share that informer, so it is never stopped.
        bool isWhole = resource == DeviceClaims.GroupResource;
        Informer informer = _informers.For(found.Resource, isWhole ? InformerOptions.Everything : MetadataOnly);
        if (!isWhole)
        {
            _onDemand.Add(found.Resource);
        }

        Follow(resource, informer);
        try
        {
            await informer.WaitForSyncAsync(cancellation).WaitAsync(FirstListMax, _time, cancellation);
        }
        catch (TimeoutException)
        {
            // The informer logs why, and goes on trying. The caller sees that it has not synced.
        }

        return informer;
    }

    /// <summary>Stops informers that no quota needs. The informer of a deleted CRD would otherwise retry its list forever.</summary>
    private void ForgetUnnamed()
    {
        foreach (GroupVersionResource resource in _onDemand.Where(r => !_quotas.List()
            .Any(q => q.Spec.TextMap("hard").Keys.Any(line => QuotaUsage.ResourceOf(line) == r.GroupResource))).ToArray())
        {
            _onDemand.Remove(resource);
            _counted.Remove(resource.GroupResource);
            _informers.Forget(resource, MetadataOnly);
        }
    }

    private void Follow(GroupResource resource, Informer informer)
    {
        informer.AddIndex(NamespaceIndex, o => [o.Namespace]);
        informer.AddHandler(new InformerHandler
        {
            // Admission has already charged the object, but a recount from a stale cache may have removed that charge again.
            OnAdded = o => Recount(o, RecountAddedAfter, mayRelease: false),
            OnDeleted = Recount,
            OnUpdated = (old, now) =>
            {
                if (_quotas.Store.ByIndex(NamespaceIndex, now.Namespace).Count > 0
                    && !Uses(resource, old).SequenceEqual(Uses(resource, now)))
                {
                    Recount(now);
                }

                if (now.IsDeleting && !old.IsDeleting && resource == Resources.Pods.GroupResource)
                {
                    Recount(now); // which schedules the count for the end of the pod's grace period
                }
            },
        });
        _counted[resource] = informer;
    }

    private IEnumerable<string> Uses(GroupResource resource, KubeObject o) =>
        QuotaUsage.Of(resource, o, _time.GetUtcNow()).Select(static u => $"{u.Key}={u.Value}")
            .Concat(_quotas.Store.ByIndex(NamespaceIndex, o.Namespace).Where(q => QuotaUsage.InScope(q, resource, o)).Select(q => q.Uid));

    private void Recount(KubeObject o) => Recount(o, TimeSpan.Zero, mayRelease: true);

    private void Recount(KubeObject o, TimeSpan after, bool mayRelease)
    {
        foreach (KubeObject quota in _quotas.Store.ByIndex(NamespaceIndex, o.Namespace))
        {
            _queue.AddAfter(new QuotaWork(quota.Key, mayRelease), after);
        }
    }

    private static JsonObject Texts(Dictionary<string, Quantity> amounts) =>
        new(amounts.OrderBy(a => a.Key, StringComparer.Ordinal)
            .Select(a => KeyValuePair.Create(a.Key, (JsonNode?)a.Value.ToCanonicalString())));
}
