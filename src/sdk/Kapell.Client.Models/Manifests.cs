using System.Text.Encodings.Web;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Machinery;

namespace Kapell.Client.Models;

/// <summary>Generates what an operator needs in its cluster: definitions, a service account, and RBAC rules for its calls.</summary>
internal static class Manifests
{
    private const string Rbac = "rbac.authorization.k8s.io";
    private static readonly JsonSerializerOptions Readable =
        new() { WriteIndented = true, Encoder = JavaScriptEncoder.UnsafeRelaxedJsonEscaping };

    public static string Of(IReadOnlyList<TypedController> controllers, KubeOperatorOptions options, string ns)
    {
        JsonObject[] definitions =
            [.. controllers.DistinctBy(static c => c.Resource).Select(static c => c.Definition()).OfType<JsonObject>()];
        List<JsonObject> items = [.. definitions, Object("v1", "ServiceAccount", ns, options.Name)];
        Grant(options.Name, options.Namespace, [.. controllers.SelectMany(RulesOf), Rule("", "events", ["create", "patch"])]);
        if (options.LeaderElection)
        {
            // RBAC cannot limit "create" to a name.
            Grant(options.Name + "-leader", ns, [Rule("coordination.k8s.io", "leases", ["create"]),
                Rule("coordination.k8s.io", "leases", ["get", "update"], [options.Name])]);
        }

        if (options.InstallDefinitions && definitions.Length > 0)
        {
            // Server-side apply names the object that it creates, so both verbs can be limited.
            Grant(options.Name + "-definitions", "", [Rule("apiextensions.k8s.io", "customresourcedefinitions", ["create", "patch"],
                [.. definitions.Select(static d => d["metadata"].Text("name"))])]);
        }

        return new JsonObject { ["apiVersion"] = "v1", ["kind"] = "List", ["items"] = new JsonArray([.. items]) }.ToJsonString(Readable);

        // An empty scope is the whole cluster.
        void Grant(string name, string scope, JsonObject[] rules)
        {
            string kind = scope.Length == 0 ? "ClusterRole" : "Role";
            JsonObject role = Object(Rbac + "/v1", kind, scope, name), binding = Object(Rbac + "/v1", kind + "Binding", scope, name);
            role["rules"] = new JsonArray(rules);
            binding["roleRef"] = new JsonObject { ["apiGroup"] = Rbac, ["kind"] = kind, ["name"] = name };
            binding["subjects"] =
                new JsonArray(new JsonObject { ["kind"] = "ServiceAccount", ["namespace"] = ns, ["name"] = options.Name });
            items.AddRange([role, binding]);
        }
    }

    private static IEnumerable<JsonObject> RulesOf(TypedController controller)
    {
        (string group, _, string plural) = controller.Resource;
        yield return Rule(group, plural, ["get", "list", "watch", "update", "patch"]);
        yield return Rule(group, plural + "/status", ["patch"]);

        // The admission plugin OwnerReferencesPermissionEnforcement requires this rule for blockOwnerDeletion.
        yield return Rule(group, plural + "/finalizers", ["update"]);
        foreach (AccessAttribute access in controller.Access)
        {
            GroupVersionResource used = ModelJson.ResourceOf(access.Model);
            yield return Rule(used.Group, used.Resource, access.Verbs);
        }
    }

    private static JsonObject Rule(string group, string resource, string[] verbs, string[]? names = null)
    {
        JsonObject rule = new() { ["apiGroups"] = Texts([group]), ["resources"] = Texts([resource]), ["verbs"] = Texts(verbs) };
        if (names is not null)
        {
            rule["resourceNames"] = Texts(names);
        }

        return rule;
    }

    private static JsonArray Texts(string[] texts) => new([.. texts.Select(static t => (JsonNode)t)]);

    private static JsonObject Object(string apiVersion, string kind, string ns, string name) => new()
    {
        ["apiVersion"] = apiVersion, ["kind"] = kind,
        ["metadata"] = ns.Length == 0 ? new JsonObject { ["name"] = name } : new JsonObject { ["namespace"] = ns, ["name"] = name },
    };
}
