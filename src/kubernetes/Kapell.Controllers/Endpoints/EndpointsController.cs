using System.Collections.Concurrent;
using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Client.Informers;
using Kapell.Client.Queues;
using Kapell.Controllers.Running;
using Kapell.Controllers.Shared;
using Kapell.Machinery;

namespace Kapell.Controllers.Endpoints;

/// <summary>Maintains the legacy Endpoints object of every Service with a selector.</summary>
/// <remarks>Kubernetes: pkg/controller/endpoint</remarks>
internal sealed class EndpointsController : IReconciler<ObjectKey>
{
    private const string ManagedBy = "endpoints.kubernetes.io/managed-by";
    private const string Manager = "endpoint-controller";
    private const string Headless = "service.kubernetes.io/headless";
    private const int AddressesMax = 1000;
    private readonly KubeClient _client;
    private readonly Informer _endpoints;
    private readonly ServiceWatch _watch;
    private readonly WorkQueue<ObjectKey> _queue;
    private readonly ConcurrentDictionary<ObjectKey, string> _leftBehind = new(); // the UIDs of the Endpoints of deleted Services
    private readonly ConcurrentDictionary<ObjectKey, string> _replaced = new(); // the resourceVersions that this controller has updated

    private EndpointsController(ControllerContext context)
    {
        _client = context.ClientFor("endpoint-controller");
        _queue = context.WorkloadQueue();
        _watch = new ServiceWatch(context.Informers, _queue, context.Options.EndpointsBatchPeriod);
        _endpoints = context.Informers.For(Resources.Endpoints);
        _endpoints.AddHandler(new InformerHandler
        {
            OnAdded = e => _queue.Add(e.Key),
            OnUpdated = (old, _) => EndpointsReplaced(old),
            OnDeleted = EndpointsDeleted,
        });
        _watch.Services.AddHandler(new InformerHandler { OnDeleted = ServiceDeleted });
    }

    public string Name => "endpoints-controller";

    public static IController Create(ControllerContext context)
    {
        EndpointsController c = new(context);
        return new QueueController<ObjectKey>(c, c._queue, context.Options.ConcurrentEndpointSyncs,
            [c._watch.Services, c._watch.Pods, c._endpoints], context.LogFor(c.Name));
    }

    public async Task<ReconcileResult> ReconcileAsync(ObjectKey key, CancellationToken cancellation)
    {
        KubeObject? existing = _endpoints.Get(key);
        if (_watch.Services.Get(key) is not { } service)
        {
            // Endpoints that never had a Service exist on purpose, such as legacy leader election locks.
            if (existing is not null
                && (existing.Labels.GetValueOrDefault(ManagedBy) == Manager || _leftBehind.GetValueOrDefault(key) == existing.Uid))
            {
                await DeleteAsync(existing, cancellation);
            }

            return ReconcileResult.Done;
        }

        if (_watch.PodsOf(service) is not { } pods)
        {
            return ReconcileResult.Done;
        }

        JsonArray subsets = Subsets(EndpointPlan.Of(service, pods, _ => ""), service);
        JsonObject labels = Documents.Map(service.Labels.Where(l => l.Key != Headless));
        labels[ManagedBy] = Manager;
        if (service.Spec.Text("clusterIP") == "None")
        {
            labels[Headless] = "";
        }

        if (existing is null)
        {
            await CreateAsync(service, subsets, labels, cancellation);
            return ReconcileResult.Done;
        }

        JsonObject json = existing.ToNode();
        if (JsonNode.DeepEquals(Documents.Canonical(json["subsets"]) ?? new JsonArray(), Documents.Canonical(subsets))
            && JsonNode.DeepEquals(json.Child("metadata")["labels"], labels))
        {
            return ReconcileResult.Done;
        }

        json["subsets"] = subsets;
        json.Child("metadata")["labels"] = labels;
        _replaced[key] = existing.ResourceVersion;
        await _client.UpdateAsync(Resources.Endpoints, key, json, cancellation);
        return ReconcileResult.Done;
    }

    private void ServiceDeleted(KubeObject service)
    {
        if (_endpoints.Get(service.Key) is { } endpoints)
        {
            _leftBehind[service.Key] = endpoints.Uid;
            _queue.Add(service.Key);
        }
    }

    /// <summary>A sync between the controller's write and its event has compared the pods with the replaced version.</summary>
    private void EndpointsReplaced(KubeObject old)
    {
        if (_replaced.TryRemove(KeyValuePair.Create(old.Key, old.ResourceVersion)))
        {
            _queue.Add(old.Key);
        }
    }

    private void EndpointsDeleted(KubeObject endpoints)
    {
        _replaced.TryRemove(endpoints.Key, out _);
        _leftBehind.TryRemove(endpoints.Key, out _);
        _queue.Add(endpoints.Key);
    }

    private async Task CreateAsync(KubeObject service, JsonArray subsets, JsonObject labels, CancellationToken cancellation)
    {
        JsonObject json = new()
        {
            ["apiVersion"] = "v1", ["kind"] = "Endpoints",
            ["metadata"] = new JsonObject { ["name"] = service.Name, ["namespace"] = service.Namespace, ["labels"] = labels },
            ["subsets"] = subsets,
        };
        try
        {
            await _client.CreateAsync(Resources.Endpoints, service.Namespace, json, cancellation);
        }
        catch (StatusException e) when (e.IsAlreadyExists || PodControl.IsNamespaceTerminating(e))
        {
            // The object exists but is not in the cache yet, or the namespace is terminating.
        }
    }

    private async Task DeleteAsync(KubeObject endpoints, CancellationToken cancellation)
    {
        try
        {
            await _client.DeleteAsync(Resources.Endpoints, endpoints.Key, new DeleteOptions { PreconditionUid = endpoints.Uid },
                cancellation);
        }
        catch (StatusException e) when (e.IsNotFound)
        {
            // The Endpoints object was already deleted.
        }
    }

    internal static JsonArray Subsets(IReadOnlyList<EndpointGroup> groups, KubeObject service)
    {
        // Endpoints hold only one IP family: the Service's primary one.
        string family = service.Spec.Items("ipFamilies").Select(f => f.GetString()).FirstOrDefault() ?? "IPv4";

        // Terminating pods are left out, unless publishNotReadyAddresses marks them as ready.
        EndpointGroup[] published = [.. groups.Where(g => g.Family == family)
            .Select(static g => g with { Endpoints = [.. g.Endpoints.Where(static e => !e.Terminating || e.Ready)] })
            .Where(static g => g.Endpoints.Count > 0)];
        JsonArray subsets = [];
        foreach (EndpointGroup group in service.Spec.Items("ports").Any() ? ByPort(published) : published)
        {
            EndpointEntry[] live = [.. group.Endpoints.Take(AddressesMax)];
            JsonObject subset = new();
            Add(subset, "addresses", live.Where(e => e.Ready));
            Add(subset, "notReadyAddresses", live.Where(e => !e.Ready));
            if (group.Ports.Count > 0)
            {
                subset["ports"] = new JsonArray([.. group.Ports.Select(Port)]);
            }

            subsets.Add((JsonNode)subset);
        }

        return subsets;
    }

    /// <summary>Regroups so that each port stands once, with all pods that have it. Ports of the same pods share a group.</summary>
    /// <remarks>Kubernetes: pkg/api/v1/endpoints RepackSubsets</remarks>
    private static IEnumerable<EndpointGroup> ByPort(EndpointGroup[] groups)
    {
        ILookup<EndpointPort, int> groupsOf = groups.SelectMany(static (g, i) => g.Ports.Select(port => (Port: port, Group: i)))
            .ToLookup(static p => p.Port, static p => p.Group);
        foreach (IGrouping<string, EndpointPort> ports in groupsOf.GroupBy(static having => string.Join(',', having), static p => p.Key))
        {
            IEnumerable<EndpointEntry> pods = groupsOf[ports.First()].SelectMany(i => groups[i].Endpoints);
            yield return new EndpointGroup(groups[0].Family, [.. ports], [.. pods]);
        }
    }

    private static void Add(JsonObject subset, string field, IEnumerable<EndpointEntry> entries)
    {
        JsonArray addresses = [];
        foreach (EndpointEntry e in entries)
        {
            JsonObject address = new() { ["ip"] = e.Address, ["targetRef"] = EndpointPlan.TargetRef(e) };
            address.SetOrRemove("nodeName", e.Node);
            address.SetOrRemove("hostname", e.Hostname);
            addresses.Add((JsonNode)address);
        }

        if (addresses.Count > 0)
        {
            subset[field] = addresses;
        }
    }

    private static JsonNode? Port(EndpointPort p)
    {
        JsonObject json = new() { ["port"] = p.Number, ["protocol"] = p.Protocol };
        json.SetOrRemove("name", p.Name);
        json.SetOrRemove("appProtocol", p.AppProtocol);
        return json;
    }
}
