using System.Security.Cryptography.X509Certificates;
using System.Text;
using Kapell.Machinery;
using Kapell.Traffic.Annotations;
using Kapell.Traffic.Ingress;
using Kapell.Traffic.Routing;
using Kapell.Traffic.Steps;
using Xunit;
using static Kapell.Kube.Tests.Network.CostlyRoutes;

namespace Kapell.Kube.Tests.Network;

/// <summary>One tenant's objects beside another's site. Each plan is checked as the traffic process builds it, from the bytes.</summary>
public sealed class RoutePlannerTests
{
    private const string Nginx = IngressAnnotations.Nginx;
    private static readonly IngressSettings Settings = new() { Classes = ["nginx", "traefik"] };
    private static readonly Dictionary<string, string> AllowList = new() { [Nginx + "allowlist-source-range"] = "192.0.2.0/24" };
    private static readonly object OnePort = new { selector = new { app = "web" }, ports = new[] { new { port = 80 } } };
    private RoutePlanner _planner = NewPlanner(32 << 20);

    [Fact]
    public void Generated_routes_cost_a_bounded_amount_and_a_neighbours_guard_acts()
    {
        int seed = int.Parse(Environment.GetEnvironmentVariable("KAPELL_SEED") ?? "1");
        int count = int.Parse(Environment.GetEnvironmentVariable("KAPELL_COUNT") ?? "25");
        for (int i = seed; i < seed + count; i++)
        {
            List<KubeObject> objects = [.. new CostlyRoutes(i).Next(), Site("b/shop", AllowList)];
            long before = GC.GetAllocatedBytesForCurrentThread();
            RoutingPlan plan = Plan(objects);
            long allocated = GC.GetAllocatedBytesForCurrentThread() - before;
            Assert.True(allocated < 256 << 20, $"the seed {i} allocates {allocated >> 20} MiB");
            Assert.Equal("guarded", StateOf(plan, "shop.test"));
        }
    }

    [Fact]
    public void Aliases_times_paths_are_served_with_their_guards()
    {
        string aliases = string.Join(',', Enumerable.Range(0, 5000).Select(static i => $"a{i}.test"));
        RoutingPlan plan = Plan(Site("a/shop", new() { [Nginx + "server-alias"] = aliases }, paths: 1000),
            Object("Ingress", "a/admin", new { ingressClassName = "nginx", rules = new[] { Rule("shop.test", ("/admin", "web", 80)) } },
                AllowList));
        Assert.Equal(["open", "guarded"], [StateOf(plan, "a4999.test", "/999"), StateOf(plan, "a4999.test", "//Admin")]);
    }

    [Fact]
    public void A_refused_Ingress_closes_its_host_and_what_it_would_guard()
    {
        RoutingPlan plan =
            Plan(Site("a/huge", AllowList, paths: 9000), Site("a/same"), Object("Service", "a/web", OnePort), Site("b/shop"));
        Assert.Contains("split it", Assert.Single(_planner.Refused).Value, StringComparison.Ordinal);
        Assert.Equal(["closed", "closed", "open"], [StateOf(plan, "huge.test"), StateOf(plan, "same.test"), StateOf(plan, "shop.test")]);
    }

    [Fact]
    public void A_refused_Ingress_leaves_a_neighbours_paths_on_the_same_host()
    {
        object rule = Rule("shop.test", Enumerable.Range(0, 20_000).Select(static i => ($"/a{i}", "web", 80)));
        RoutingPlan plan = Plan(Object("Ingress", "a/huge", new { rules = new[] { rule } }), Site("b/shop"));
        Assert.Equal(["closed", "open"], [StateOf(plan, "shop.test", "/a0"), StateOf(plan, "shop.test")]);
    }

    [Fact]
    public void A_refused_BackendTLSPolicy_closes_its_Service()
    {
        object policy = new
        {
            targetRefs = new[] { new { name = "web" } },
            validation = new { caCertificateRefs = Enumerable.Repeat(new { name = "ca" }, 8) },
        };
        RoutingPlan plan = Plan(Object("BackendTLSPolicy", "a/tls", policy), Object("ConfigMap", "a/ca", new string('a', 1 << 20)),
            Object("Service", "a/web", OnePort), Site("a/shop"));
        Assert.Equal("closed", StateOf(plan, "shop.test"));
    }

    [Fact]
    public void A_full_table_refuses_the_newest_objects_of_the_largest_namespace()
    {
        _planner = NewPlanner(1 << 20);
        RoutingPlan plan = Plan([.. Enumerable.Range(100, 900).Select(static i => Site($"a/s{i}")), Site("b/shop", paths: 50)]);
        Assert.Equal(["open", "open", "unknown"], [StateOf(plan, "s100.test"), StateOf(plan, "shop.test"), StateOf(plan, "s999.test")]);
        Assert.All(_planner.Refused.Keys, static refused => Assert.Equal("a", refused.Namespace));
    }

    [Fact]
    public void An_object_that_throws_is_found_and_refused()
    {
        // The API server refuses a path without a slash only for some path types.
        RoutingPlan plan = Plan(
            Object("Ingress", "a/odd", new { ingressClassName = "nginx", rules = new[] { Rule("odd.test", ("a/", "web", 80)) } }),
            Site("b/shop"));
        Assert.StartsWith("its rules cannot be built", Assert.Single(_planner.Refused).Value, StringComparison.Ordinal);
        Assert.Equal("open", StateOf(plan, "shop.test"));
    }

    [Fact]
    public void An_odd_certificate_gets_an_event_and_only_named_Secrets_leave_the_server()
    {
        RoutingPlan plan = Plan(Object("Ingress", "a/odd", new { tls = new[] { new { secretName = "odd" } } }),
            Certificate("a/odd", 1, X509KeyUsageFlags.KeyAgreement), Certificate("a/unrelated", 1, X509KeyUsageFlags.None));
        Assert.StartsWith("the Secret odd cannot be served", Assert.Single(plan.RefusedCertificates).Message, StringComparison.Ordinal);
        Assert.DoesNotContain("unrelated", Encoding.Latin1.GetString(plan.Input.ToBytes()), StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("nothing", "", "open")]
    [InlineData("a policy for other pods", "", "open")]
    [InlineData("a policy", "c", "closed")]
    [InlineData("a policy", "c,a", "open")]
    [InlineData("an Ingress", "", "closed")]
    [InlineData("an annotation", "*", "guarded")]
    public void An_ExternalName_does_not_pass_a_neighbours_restriction(string restriction, string sharedWith, string state)
    {
        Dictionary<string, string> annotations =
            new(restriction == "an annotation" ? AllowList : []) { ["kapell.io/shared-with"] = sharedWith };
        object policy = new { podSelector = new { matchLabels = new { app = restriction == "a policy" ? "web" : "db" } } };
        RoutingPlan plan = Plan(Site("a/copy"),
            Object("Service", "a/web", new { type = "ExternalName", externalName = "web.b.svc.cluster.local." }),
            Site("b/shop", restriction == "an Ingress" ? AllowList : null), Object("Service", "b/web", OnePort, annotations),
            Object("NetworkPolicy", restriction == "nothing" ? "c/wall" : "b/wall", policy));
        Assert.Equal(state, StateOf(plan, "copy.test"));
    }

    [Theory]
    [InlineData("team-a/shop", true, "guarded")]
    [InlineData("team-a/shop", false, "closed")]
    [InlineData("third/shop", true, "guarded")]
    public void A_neighbours_Middleware_of_the_same_reference_does_not_count(string ingress, bool exists, string state)
    {
        RoutingPlan plan = Plan(
            Site(ingress, new() { [IngressAnnotations.Traefik + "router.middlewares"] = "team-a-wall@kubernetescrd" }, "traefik"),
            Object("Middleware", "team/a-wall", new { compress = new { } }),
            Object("Middleware", exists ? "team-a/wall" : "team-a/other", new { ipAllowList = new { sourceRange = AllowList.Values } }));
        Assert.Equal(state, StateOf(plan, "shop.test"));
    }

    [Fact]
    public void Changed_endpoints_reach_a_served_table_and_one_that_is_read_from_its_file()
    {
        static KubeObject Slice(string address) => YamlObject.Of(
            $"{{metadata: {{name: web, namespace: a}}, ports: [{{port: 80}}], endpoints: [{{addresses: [{address}]}}]}}");
        static string EndpointOf(RoutingPlan plan) => $"{Assert.Single(plan.Table.Find("shop.test", "/1")!.Endpoints)}";
        RoutingPlan served = Plan(Site("a/shop", paths: 2), Object("Service", "a/web", OnePort));
        byte[] table = served.Input.ToBytes();
        EndpointChange first = new(new("a", "web"), [Slice("192.0.2.1")]), second = first with { Slices = [Slice("192.0.2.2")] };
        served.Apply(EndpointChange.ReadAll(first.ToBytes()).Single());
        Assert.Equal("192.0.2.1:80", EndpointOf(served));
        Assert.False(served.Uses(first with { Service = new("a", "other") }));

        RoutingPlan Restart(byte[] file) => new(RoutingInput.Read(file, null), new IngressCertificates(TimeProvider.System), 0);
        byte[] saved = [.. table, .. first.ToBytes(), .. second.ToBytes()];
        Assert.Equal(("192.0.2.2:80", "192.0.2.1:80"), (EndpointOf(Restart(saved)), EndpointOf(Restart(saved[..^1]))));
    }

    private static RoutePlanner NewPlanner(long bytes) => new(bytes, new IngressCertificates(TimeProvider.System), TimeProvider.System);

    /// <summary>An Ingress for the host NAME.test and the Service web, with the paths /, /1, /2 and so on.</summary>
    private static KubeObject Site(string key, Dictionary<string, string>? annotations = null, string className = "nginx", int paths = 1)
    {
        object rule = Rule(key.Split('/')[1] + ".test", Enumerable.Range(0, paths).Select(static i => (i == 0 ? "/" : $"/{i}", "web", 80)));
        return Object("Ingress", key, new { ingressClassName = className, rules = new[] { rule } }, annotations);
    }

    private static string StateOf(RoutingPlan plan, string host, string path = "/") => plan.Table.Find(host, path)?.Guards switch
    {
        null => "unknown",
        var guards when guards.Any(static g => g.Faults.Count > 0) => "closed",
        var guards when guards.Any(static g => g.Steps.OfType<AddressList>().Any()) => "guarded",
        _ => "open",
    };

    private RoutingPlan Plan(params IReadOnlyList<KubeObject> objects)
    {
        ILookup<ObjectQuery, KubeObject> index = objects.ToLookup(static o => new ObjectQuery(o.Kind, o.Kind switch
        {
            ObjectQuery.Middlewares => new ObjectKey("", TraefikMiddlewares.ReferenceTo(o)),
            ObjectQuery.Policies => new ObjectKey(o.Namespace, ""),
            _ => o.Key,
        }));
        IEnumerable<KubeObject> routes =
            objects.Where(static o => o.Kind is "Ingress" or "GatewayClass" or "Gateway" or "HTTPRoute" or "BackendTLSPolicy");
        byte[] table = _planner.Plan(routes, query => [.. index[query]], Settings).Input.ToBytes();
        return new RoutingPlan(RoutingInput.Read(table, null), new IngressCertificates(TimeProvider.System), 0);
    }
}
