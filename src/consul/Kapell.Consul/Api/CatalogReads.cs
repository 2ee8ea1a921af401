using System.Text.Json.Nodes;
using Kapell.Consul.Access;
using Kapell.Consul.Http;
using Kapell.Consul.Tables;
using Kapell.Consul.Text;

namespace Kapell.Consul.Api;

/// <summary>The reads below <c>/v1/catalog</c> and <c>/v1/health</c>. They leave out what the caller may not see.</summary>
internal static class CatalogReads
{
    public static void AddTo(ServerApi api)
    {
        api.AddRead("GET catalog/nodes", static (call, _) => List(call, Keys.NodesMark, CatalogJson.NodeSelectors,
            (state, rights) => state.Range(Keys.Nodes).Where(node => Shows(call, rights, node)).Select(static n => (n, n.ToJson()))));
        api.AddRead("GET catalog/services", static (call, _) => Query.OfCatalog(Keys.ServicesMark, view => Services(call, view)));
        api.AddRead("GET internal/services-at/", static (_, ip) => Query.OfCatalog(Keys.ServicesMark, view => ServicesAt(view, ip)));

        // The page waits on the marks of services and of checks, so on all marks.
        api.AddRead("GET internal/ui/service-health", static (_, _) =>
            new Query(Keys.Marks, static view => view.IndexOf(Keys.ServicesMark) + view.IndexOf(Keys.ChecksMark), ServiceHealth)
            {
                IsPrefix = true,
                ReadsCatalog = true,
            });
        api.AddRead("GET catalog/service/", static (call, name) => Catalog(call, name, isMesh: false));
        api.AddRead("GET catalog/connect/", static (call, name) => Catalog(call, name, isMesh: true));
        api.AddRead("GET catalog/node/", static (call, node) => OfNode(call, node, static (json, services) => json is null ? null
            : new JsonObject
            {
                ["Node"] = json,
                ["Services"] = Json.Object(services.Select(static s => ((string)s["ID"]!, (JsonNode?)s)))
            }));
        api.AddRead("GET catalog/node-services/", static (call, node) => OfNode(call, node,
            static (json, services) => new JsonObject { ["Node"] = json, ["Services"] = json is null ? null : Json.Array(services) }));
        api.AddRead("GET health/service/", static (call, name) => Health(call, name, isMesh: false));
        api.AddRead("GET health/connect/", static (call, name) => Health(call, name, isMesh: true));
        api.AddRead("GET health/node/", static (call, node) =>
            Checks(call, Keys.NodeChecksMark(Named(node, "node name")), state => state.Range(Keys.Check(node))));
        api.AddRead("GET health/checks/", static (call, name) => Checks(call, Keys.HealthMark(Named(name, "service name")),
            state => WithChecks(state, state.Instances(name)).SelectMany(static i => i.Checks)
                .Where(static check => check.As<Check>().ServiceID.Length > 0)));
        api.AddRead("GET health/state/",
            static (call, status) => status.Length == 0 ? throw ConsulException.BadRequest("Missing check state")
            : Checks(call, Keys.ChecksMark,
                state => state.Range(Keys.Checks).Where(check => status == "any" || check.As<Check>().Status == status)));
    }

    public static bool CanRead(this Rights rights, Check check) =>
        rights.CanRead(Resource.Node, check.Node) && (check.ServiceID.Length == 0 || rights.CanRead(Resource.Service, check.ServiceName));

    private static string Named(string name, string what) => name.Length > 0 ? name : throw ConsulException.BadRequest("Missing " + what);

    private static bool HasMeta(Call call, Row node) => call.All("node-meta").Select(static pair => pair.Split(':', 2))
        .Select(static pair => (Key: pair[0], Value: pair.Length > 1 ? pair[1] : ""))
        .All(pair => node.As<Node>().Meta?.GetValueOrDefault(pair.Key) == pair.Value || Node.IsDefaultSegment(pair.Key, pair.Value));

    private static bool Shows(Call call, Rights rights, Row node) =>
        rights.CanRead(Resource.Node, node.As<Node>().Name) && HasMeta(call, node);

    private static IEnumerable<(Row Node, Row Service)> Instances(Call call, State state, Rights rights, string name, bool isMesh)
    {
        if (!rights.CanRead(Resource.Service, name))
        {
            return [];
        }

        IEnumerable<(Row Node, Row Service)> instances = isMesh
            ? state.MeshInstances(name).Where(i => rights.CanRead(Resource.Service, i.Service.As<Service>().Name))
            : state.Instances(name);
        string[] tags = call.All("tag");
        return instances.Where(i => Shows(call, rights, i.Node)
            && tags.All(tag => i.Service.As<Service>().Tags.Contains(tag, StringComparer.OrdinalIgnoreCase)));
    }

    // The node's own checks come first. Instances are sorted by node, so each node's checks are read once.
    private static IEnumerable<(Row Node, Row Service, Row[] Checks)> WithChecks(State state, IEnumerable<(Row Node, Row Service)> found)
    {
        Row? current = null;
        ILookup<string, Row>? byService = null;
        foreach ((Row node, Row service) in found)
        {
            if (byService is null || node != current)
            {
                current = node;
                byService = state.Range(Keys.Check(node.As<Node>().Name)).ToLookup(static check => check.As<Check>().ServiceID);
            }

            yield return (node, service, [.. byService[""], .. byService[service.As<Service>().ID]]);
        }
    }

    /// <summary>Lists the items of both catalogs that pass the filter. Those on the node that <c>near</c> names come first.</summary>
    private static Query List(Call call, string mark, string[] selectors,
        Func<State, Rights, IEnumerable<(Row Node, JsonObject Json)>> find)
    {
        Func<JsonNode?, bool> filter = Filter.Compile(call["filter"], selectors);
        if (call["peer"] is { Length: > 0 })
        {
            return Query.OfCatalog(mark, static _ => Reply.Of(new JsonArray())); // No peer exists, so none has exported anything.
        }

        string? near = call["near"] == "_agent" ? call.Node : call["near"];
        return WithoutDefaults(call, mark, view => Reply.Of(Json.Array(view.Catalogs.SelectMany(state => find(state, view.Rights))
            .Where(item => filter(item.Json)).OrderBy(item => item.Node.As<Node>().Name != near).Select(static item => item.Json))));
    }

    /// <summary>Returns a read of plain registrations, which refuses <c>merge-central-config</c> once defaults exist.</summary>
    private static Query WithoutDefaults(Call call, string mark, Func<View, Reply> render)
    {
        Query query = Query.OfCatalog(mark, render);
        return call.Has("merge-central-config") ? query with { Index = view => IndexWithoutDefaults(view, mark) } : query;
    }

    private static ulong IndexWithoutDefaults(View view, string mark)
    {
        string[] kinds = [ConfigEntry.ProxyDefaults, ConfigEntry.ServiceDefaults];
        ConsulException.ThrowIf(kinds.Any(kind => view.Store.Range(Keys.ConfigEntry(kind)).Any()),
            "Bad request: merge-central-config is not supported; /v1/agent/service/ID has a proxy with its defaults", 400);
        return view.IndexOf(mark);
    }

    private static Query Checks(Call call, string mark, Func<State, IEnumerable<Row>> find) => List(call, mark, CatalogJson.CheckSelectors,
        (state, rights) => find(state).Where(check => rights.CanRead(check.As<Check>()))
            .Select(check => (Node: state[Keys.Node(check.As<Check>().Node)]!, Json: check.ToJson()))
            .Where(item => HasMeta(call, item.Node)));

    private static Query Catalog(Call call, string name, bool isMesh)
    {
        ConsulException.ThrowIf(name.Length == 0, "Missing service name", 400);
        return List(call, isMesh ? Keys.MeshMark(name) : Keys.ServiceMark(name), CatalogJson.InstanceSelectors, (state, rights) =>
            Instances(call, state, rights, name, isMesh).Select(static i => (i.Node, CatalogJson.OfInstance(i.Node, i.Service))));
    }

    private static Query Health(Call call, string name, bool isMesh)
    {
        ConsulException.ThrowIf(name.Length == 0, "Missing service name", 400);
        bool needsPassing = call.Switch("passing", "Invalid value for ?passing");
        return List(call, isMesh ? Keys.MeshMark(name) : Keys.HealthMark(name), CatalogJson.HealthSelectors, (state, rights) =>
            from instance in WithChecks(state, Instances(call, state, rights, name, isMesh))
            let checks = instance.Checks
            where !needsPassing || checks.All(static check => check.As<Check>().Status == Check.Passing)
            select (instance.Node, new JsonObject
            {
                ["Node"] = instance.Node.ToJson(),
                ["Service"] = CatalogJson.OfService(instance.Service),
                ["Checks"] = Json.Array(checks.Select(static check => check.ToJson())),
            }));
    }

    private static Reply Services(Call call, View view)
    {
        Func<JsonNode?, bool> filter = Filter.Compile(call["filter"], CatalogJson.InstanceSelectors);
        return Reply.Of(Json.Object(
            from state in view.Catalogs
            from node in state.Range(Keys.Nodes).Where(node => HasMeta(call, node))
            from row in state.Range(Keys.Service(node.As<Node>().Name))
            let service = row.As<Service>()
            where view.Rights.CanRead(Resource.Service, service.Name) && (!call.Has("filter") || filter(CatalogJson.OfInstance(node, row)))
            group service by service.Name into same
            select (same.Key, (JsonNode?)Json.Array(same.SelectMany(static s => s.Tags).Distinct()))));
    }

    private static IEnumerable<(Row Node, Row Service)> AllInstances(State state, Rights rights) =>
        from node in state.Range(Keys.Nodes)
        where rights.CanRead(Resource.Node, node.As<Node>().Name)
        from service in state.Range(Keys.Service(node.As<Node>().Name))
        where rights.CanRead(Resource.Service, service.As<Service>().Name)
        select (node, service);

    /// <summary>Lists the names of the services with an address, for reverse DNS.</summary>
    private static Reply ServicesAt(View view, string address) => Reply.Of(Json.Array(
        from state in view.Catalogs
        from instance in AllInstances(state, view.Rights)
        where instance.Service.As<Service>().Address == address
        select instance.Service.As<Service>().Name));

    /// <summary>Lists each service with its tags, and the number of its instances by their health.</summary>
    private static Reply ServiceHealth(View view) => Reply.Of(Json.Array(
        from state in view.Catalogs
        from instance in WithChecks(state, AllInstances(state, view.Rights))
        let service = instance.Service.As<Service>()
        let health = Check.HealthOf(instance.Checks.Select(static check => check.As<Check>().Status))
        group (service.Tags, Health: health) by service.Name into same
        orderby same.Key
        select new JsonObject
        {
            ["Name"] = same.Key,
            ["Tags"] = Json.Array(same.SelectMany(static i => i.Tags).Distinct()),
            ["Instances"] = Json.Object(same.CountBy(static i => i.Health).Select(static count => (count.Key, (JsonNode?)count.Value))),
        }));

    private static Query OfNode(Call call, string name, Func<JsonObject?, JsonObject[], JsonNode?> shape)
    {
        Func<JsonNode?, bool> filter = Filter.Compile(call["filter"], CatalogJson.ServiceSelectors);
        return WithoutDefaults(call, Keys.NodeMark(Named(name, "node name")), view =>
        {
            State? state = view.Rights.CanRead(Resource.Node, name) ? Array.Find(view.Catalogs, s => s[Keys.Node(name)] is not null) : null;
            return Reply.Of(shape(state?[Keys.Node(name)]!.ToJson(), [.. (state?.Range(Keys.Service(name)) ?? [])
                .Where(row => view.Rights.CanRead(Resource.Service, row.As<Service>().Name)).Select(CatalogJson.OfService)
                .Where(s => filter(s))]));
        });
    }
}
