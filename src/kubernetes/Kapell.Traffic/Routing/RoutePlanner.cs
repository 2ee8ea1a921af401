using System.Runtime.CompilerServices;
using Kapell.Machinery;
using Kapell.Traffic.Gateways;
using Kapell.Traffic.Ingress;

namespace Kapell.Traffic.Routing;

/// <summary>
/// Builds plans in which one object costs only itself. An object that is too large, or fails, is refused. The namespaces share the
/// table's memory by max-min fairness: when it is full, the newest objects of the largest ones are refused. Not thread-safe.
/// </summary>
/// <param name="certificates">Takes the certificates of each new plan.</param>
internal sealed class RoutePlanner(long bytesMax, IngressCertificates certificates, TimeProvider time)
{
    /// <summary>A namespace's further refused objects get no stand-in, so their hosts are unknown instead of closed.</summary>
    private const int StandInsMax = 64;

    private readonly ConditionalWeakTable<KubeObject, RouteCost> _costs = [];
    private readonly ConditionalWeakTable<KubeObject, KubeObject> _standIns = [];
    private RoutingPlan? _last;

    /// <summary>The objects that the last plan refuses, each with the reason.</summary>
    public Dictionary<KubeObject, string> Refused { get; private set; } = [];

    /// <summary>Returns the last plan again if nothing that it depends on has changed.</summary>
    /// <param name="objects">The Ingresses to serve, and the Gateway API's objects.</param>
    public RoutingPlan Plan(IEnumerable<KubeObject> objects, ObjectSource source, IngressSettings settings)
    {
        KubeObject[] all = GatewayInput.OldestFirst(WithoutForeign([.. objects]));
        Refused = Admit(all, source, settings);
        RoutingInput input = InputOf(all, source, settings);
        if (_last?.Input.IsCurrent(input, source) == true)
        {
            return _last;
        }

        try
        {
            return _last = new RoutingPlan(input, certificates, (ulong)time.GetTimestamp());
        }
        catch (Exception e) when (e is not OutOfMemoryException)
        {
            RefuseFailing(all, source, settings);
            return _last = new RoutingPlan(InputOf(all, source, settings), certificates, (ulong)time.GetTimestamp());
        }
    }

    private static bool IsOfTenant(KubeObject item) => item.Kind != "GatewayClass";

    private static bool IsRoute(KubeObject item) => item.Kind is "HTTPRoute" or "GRPCRoute" or "TLSRoute";

    /// <summary>Leaves out the Gateways and routes of other controllers.</summary>
    private static IEnumerable<KubeObject> WithoutForeign(KubeObject[] objects)
    {
        HashSet<string> classes =
            [.. objects.Where(static o => !IsOfTenant(o) && o.Spec.Text("controllerName") == GatewayPlan.Controller).Select(c => c.Name)];
        HashSet<ObjectKey> gateways =
            [.. objects.Where(o => o.Kind == "Gateway" && classes.Contains(o.Spec.Text("gatewayClassName"))).Select(static g => g.Key)];
        return objects.Where(item => item.Kind != "Gateway" || gateways.Contains(item.Key))
            .Where(item => !IsRoute(item) || item.Spec.Items("parentRefs").Any(p => gateways.Contains(RouteCost.KeyOf(p, item))));
    }

    private Dictionary<KubeObject, string> Admit(KubeObject[] objects, ObjectSource source, IngressSettings settings)
    {
        Dictionary<ObjectKey, KubeObject> gateways = objects.Where(static o => o.Kind == "Gateway").ToDictionary(static g => g.Key);
        IReadOnlyList<KubeObject> Find(ObjectQuery query) => query.Kind switch
        {
            "Gateway" => gateways.TryGetValue(query.Key, out KubeObject? gateway) ? [gateway] : [],
            _ => source(query),
        };

        // Each namespace waits with its oldest undecided object. The one that would have the least with it goes first.
        Dictionary<KubeObject, string> refused = [];
        PriorityQueue<(Share Share, long Bytes), long> waiting = new();
        void Queue(Share share)
        {
            for (; share.Undecided.TryPeek(out KubeObject? next); share.Undecided.Dequeue())
            {
                RouteCost cost = CostOf(next, Find, settings);
                if (cost.Fault is null)
                {
                    long bytes = share.Add(cost);
                    waiting.Enqueue((share, bytes), share.Bytes);
                    return;
                }

                refused[next] = cost.Fault;
            }
        }

        foreach (IEnumerable<KubeObject> space in objects.Where(IsOfTenant).GroupBy(static o => o.Namespace))
        {
            Queue(new Share(new Queue<KubeObject>(space)));
        }

        for (long free = bytesMax; waiting.TryDequeue(out (Share Share, long Bytes) turn, out _);)
        {
            if (turn.Bytes <= free)
            {
                free -= turn.Bytes;
                turn.Share.Undecided.Dequeue();
                Queue(turn.Share);
                continue;
            }

            foreach (KubeObject item in turn.Share.Undecided)
            {
                refused[item] = "the routing table is full, and this namespace has its share; remove routes, or raise --ingress-memory";
            }
        }

        return refused;
    }

    private RouteCost CostOf(KubeObject item, ObjectSource source, IngressSettings settings)
    {
        if (!_costs.TryGetValue(item, out RouteCost? cost) || !cost.Queries.AreCurrent(source))
        {
            cost = new RouteCost(item, source, settings);
            _costs.AddOrUpdate(item, cost);
        }

        return cost;
    }

    /// <summary>Builds a plan for each object alone, to find those that fail. Routes come last, because they need the others.</summary>
    private void RefuseFailing(KubeObject[] objects, ObjectSource source, IngressSettings settings)
    {
        using IngressCertificates scratch = new(time);
        List<KubeObject> common = [.. objects.Where(static o => !IsOfTenant(o))];
        foreach (KubeObject item in objects.Where(o => IsOfTenant(o) && !Refused.ContainsKey(o)).OrderBy(IsRoute))
        {
            try
            {
                _ = new RoutingPlan(InputOf(RoutingPlan.IsIngress(item) ? [item] : [.. common, item], source, settings), scratch, 0);
                common.AddRange(IsRoute(item) || RoutingPlan.IsIngress(item) ? [] : [item]);
            }
            catch (Exception e) when (e is not OutOfMemoryException)
            {
                Refused[item] = $"its rules cannot be built: {e.Message}";
            }
        }
    }

    private RoutingInput InputOf(KubeObject[] objects, ObjectSource source, IngressSettings settings)
    {
        List<KubeObject> served = [];
        HashSet<ObjectKey> closed = [];
        Dictionary<string, int> refusals = [];
        foreach (KubeObject item in objects)
        {
            if (!Refused.TryGetValue(item, out string? why))
            {
                served.Add(item);
                continue;
            }

            closed.UnionWith(RefusedObject.GuardedBy(item).Where(service => source(new ObjectQuery("Service", service)).Count > 0));
            refusals[item.Namespace] = refusals.GetValueOrDefault(item.Namespace) + 1;
            if (refusals[item.Namespace] <= StandInsMax)
            {
                served.Add(StandInFor(item, why));
            }
        }

        return new RoutingInput(settings, served, closed, new RecordedQueries(source));
    }

    private KubeObject StandInFor(KubeObject item, string why)
    {
        if (!_standIns.TryGetValue(item, out KubeObject? standIn) || Fault.OfRefused(standIn)?.Message != why)
        {
            standIn = RefusedObject.StandInFor(item, why);
            _standIns.AddOrUpdate(item, standIn);
        }

        return standIn;
    }

    /// <summary>The objects of one namespace, and their cost so far.</summary>
    private sealed class Share(Queue<KubeObject> undecided)
    {
        private readonly HashSet<KubeObject> _named = [];

        public Queue<KubeObject> Undecided => undecided;

        public long Bytes { get; private set; }

        /// <returns>The object's cost, with that of the objects which it is the first to name.</returns>
        public long Add(RouteCost cost)
        {
            long named = cost.Queries.Answers.Values.SelectMany(static found => found).Where(_named.Add)
                .Sum(static o => (long)o.Utf8.Length);
            long bytes = cost.Bytes + (RouteCost.CopiesOfObject * named);
            Bytes += bytes;
            return bytes;
        }
    }
}
