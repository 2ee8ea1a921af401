using System.Text.Json.Nodes;
using Kapell.ApiServer.Http;
using Kapell.ApiServer.Registry;
using Kapell.Kinds.Resources.FlowControl;
using Kapell.Machinery;

namespace Kapell.ApiServer.FlowControl;

/// <summary>Creates the default PriorityLevelConfigurations and FlowSchemas. Existing ones are not modified.</summary>
/// <remarks>Kubernetes: apiserver/pkg/apis/flowcontrol/bootstrap/default.go</remarks>
internal static class FlowBootstrap
{
    // Columns: NAME SHARES QUEUES HAND_SIZE QUEUE_LENGTH. A level without queues rejects excess requests at once.
    private const string Levels = """
        exempt
        catch-all 5
        system 30 64 6 50
        node-high 40 64 6 50
        leader-election 10 16 4 50
        workload-high 40 128 6 50
        workload-low 100 128 6 50
        global-default 20 128 6 50
        """;

    private const string EndpointControllers =
        "u:system:kube-controller-manager,s:kube-system/endpoint-controller,s:kube-system/endpointslice-controller,"
            + "s:kube-system/endpointslicemirroring-controller";

    // Columns: NAME PRECEDENCE LEVEL DISTINGUISHER SUBJECTS RULES. Subject prefixes: g: group, u: user, s: service account. RULES is "all",
    // GROUP/RESOURCES, or paths.
    private const string Schemas = $"""
        exempt 1 exempt - g:system:masters all
        probes 2 exempt - g:system:unauthenticated,g:system:authenticated /healthz,/readyz,/livez
        system-leader-election 100 leader-election ByUser u:system:kube-controller-manager,u:system:kube-scheduler,s:kube-system/* coordination.k8s.io/leases
        endpoint-controller 150 workload-high ByUser {EndpointControllers} core,discovery.k8s.io/endpoints,endpointslices
        workload-leader-election 200 leader-election ByUser s:kube-system/* coordination.k8s.io/leases
        system-node-high 400 node-high ByUser g:system:nodes core,coordination.k8s.io/nodes,nodes/status,leases
        system-nodes 500 system ByUser g:system:nodes all
        kube-controller-manager 800 workload-high ByNamespace u:system:kube-controller-manager all
        kube-scheduler 800 workload-high ByNamespace u:system:kube-scheduler all
        kube-system-service-accounts 900 workload-high ByNamespace s:kube-system/* all
        service-accounts 9000 workload-low ByUser g:system:serviceaccounts all
        global-default 9900 global-default ByUser g:system:unauthenticated,g:system:authenticated all
        catch-all 10000 catch-all ByUser g:system:unauthenticated,g:system:authenticated all
        """;

    public static async Task EnsureAsync(IObjectStore store, DateTimeOffset now, CancellationToken cancellation)
    {
        foreach (string line in Levels.Split('\n', StringSplitOptions.RemoveEmptyEntries | StringSplitOptions.TrimEntries))
        {
            await CreateAsync(store, FlowResources.Levels, LevelOf(line.Split(' ')), cancellation);
        }

        foreach (string line in Schemas.Split('\n', StringSplitOptions.RemoveEmptyEntries | StringSplitOptions.TrimEntries))
        {
            await CreateAsync(store, FlowResources.Schemas, SchemaOf(line.Split(' '), now), cancellation);
        }
    }

    private static async Task CreateAsync(IObjectStore store, ResourceDefinition resource, JsonObject o, CancellationToken cancellation)
    {
        try
        {
            await store.CreateAsync(resource, o, cancellation);
        }
        catch (StatusException e) when (e.IsAlreadyExists)
        {
            // The object exists and may have been edited: keep it.
        }
    }

    private static JsonObject Named(string name) =>
        new() { ["name"] = name, ["generation"] = 1L, ["annotations"] = new JsonObject { ["apf.kubernetes.io/autoupdate-spec"] = "true" } };

    private static JsonObject LevelOf(string[] parts)
    {
        long Part(int i) => long.Parse(parts[i], System.Globalization.CultureInfo.InvariantCulture);
        JsonObject spec = parts.Length == 1
            ? new JsonObject { ["type"] = "Exempt",
                ["exempt"] = new JsonObject { ["nominalConcurrencyShares"] = 0L, ["lendablePercent"] = 0L } }
            : new JsonObject
            {
                ["type"] = "Limited",
                ["limited"] = new JsonObject
                {
                    ["nominalConcurrencyShares"] = Part(1), ["lendablePercent"] = 0L,
                    ["limitResponse"] = parts.Length == 2 ? new JsonObject { ["type"] = "Reject" } : new JsonObject
                    {
                        ["type"] = "Queue", ["queuing"] = new JsonObject { ["queues"] = Part(2), ["handSize"] = Part(3),
                            ["queueLengthLimit"] = Part(4) },
                    },
                },
            };
        return new JsonObject { ["metadata"] = Named(parts[0]), ["spec"] = spec };
    }

    private static JsonObject SchemaOf(string[] parts, DateTimeOffset now)
    {
        JsonObject spec = new()
        {
            ["matchingPrecedence"] = long.Parse(parts[1], System.Globalization.CultureInfo.InvariantCulture),
            ["priorityLevelConfiguration"] = new JsonObject { ["name"] = parts[2] },
            ["rules"] = new JsonArray(Rule(parts[4], parts[5])),
        };
        if (parts[3] != "-")
        {
            spec["distinguisherMethod"] = new JsonObject { ["type"] = parts[3] };
        }

        JsonObject status = new() { ["conditions"] = new JsonArray(DanglingCondition.Of(parts[2], hasLevel: true, now)) };
        return new JsonObject { ["metadata"] = Named(parts[0]), ["spec"] = spec, ["status"] = status };
    }

    private static JsonObject Rule(string subjects, string rules)
    {
        JsonObject rule = new() { ["subjects"] = new JsonArray([.. subjects.Split(',').Select(Subject)]) };
        bool isUrls = rules.StartsWith('/');
        if (!isUrls)
        {
            int slash = rules.IndexOf('/', StringComparison.Ordinal);
            rule["resourceRules"] = new JsonArray(new JsonObject
            {
                ["verbs"] = new JsonArray("*"),
                ["apiGroups"] = slash < 0 ? new JsonArray("*") : List(rules[..slash].Replace("core", "", StringComparison.Ordinal)),
                ["resources"] = slash < 0 ? new JsonArray("*") : List(rules[(slash + 1)..]), ["clusterScope"] = true,
                ["namespaces"] = new JsonArray("*"),
            });
        }

        if (isUrls || rules == "all")
        {
            rule["nonResourceRules"] = new JsonArray(
                new JsonObject { ["verbs"] = new JsonArray(isUrls ? "get" : "*"),
                    ["nonResourceURLs"] = isUrls ? List(rules) : new JsonArray("*") });
        }

        return rule;
    }

    private static JsonArray List(string texts) => new([.. texts.Split(',').Select(static t => (JsonNode)t)]);

    private static JsonNode Subject(string text)
    {
        string name = text[2..];
        int slash = name.IndexOf('/', StringComparison.Ordinal);
        return text[0] switch
        {
            'g' => new JsonObject { ["kind"] = "Group", ["group"] = new JsonObject { ["name"] = name } },
            'u' => new JsonObject { ["kind"] = "User", ["user"] = new JsonObject { ["name"] = name } },
            _ => new JsonObject { ["kind"] = "ServiceAccount",
                ["serviceAccount"] = new JsonObject { ["namespace"] = name[..slash], ["name"] = name[(slash + 1)..] } },
        };
    }
}
