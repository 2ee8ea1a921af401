using System.Text.Encodings.Web;
using System.Text.Json;
using System.Text.Json.Nodes;
using System.Text.Json.Serialization.Metadata;
using Kapell.Machinery;
using Microsoft.Extensions.Options;

namespace Kapell.Client.Models;

/// <summary>Generates what an operator needs in its cluster: definitions, a service account, and RBAC rules for its calls.</summary>
internal sealed class Manifests(
    IEnumerable<TypedController> controllers, IOptions<KubeOperatorOptions> settings, IOperatorExtension? extension = null)
{
    private const string Rbac = "rbac.authorization.k8s.io";
    private static readonly JsonSerializerOptions Readable =
        new() { WriteIndented = true, Encoder = JavaScriptEncoder.UnsafeRelaxedJsonEscaping };

    private readonly KubeOperatorOptions _options = settings.Value;

    /// <summary>The classes that have a definition. A storage version comes before the other versions of its kind.</summary>
    public IEnumerable<JsonTypeInfo> Models => Versions.Select(static v => v.Stored)
        .Concat(Versions.Select(static v => v.Version))
        .Concat(controllers.Select(static c => c.Model))
        .Where(static model => ModelJson.IsCustom(model.Type))
        .DistinctBy(static model => ModelJson.ResourceOf(model.Type));

    /// <inheritdoc cref="IOperatorExtension.Stages"/>
    public IEnumerable<string> Stages => extension?.Stages ?? [];

    private IEnumerable<(JsonTypeInfo Version, JsonTypeInfo Stored)> Versions => extension?.Versions ?? [];

    public static string List(IEnumerable<JsonObject> items) =>
        new JsonObject { ["apiVersion"] = "v1", ["kind"] = "List", ["items"] = new JsonArray([.. items]) }.ToJsonString(Readable);

    public static string NameOf(JsonTypeInfo model) => $"{ModelJson.ResourceOf(model.Type).GroupResource}";

    public IEnumerable<JsonObject> DefinitionsFor(string ns)
    {
        foreach (IGrouping<string, JsonTypeInfo> kind in Models.GroupBy(NameOf))
        {
            JsonTypeInfo[] others = [.. kind.Skip(1)];
            if (others.FirstOrDefault(other => !Versions.Any(v => v.Version.Type == other.Type)) is { } lone)
            {
                throw new InvalidOperationException(
                    $"{kind.Key} has several versions; call AddKubeConversion<{lone.Type.Name}, {kind.First().Type.Name}>");
            }

            JsonObject definition = Definitions.Of(kind.First(), others);
            if (others.Length > 0)
            {
                definition.ObjectOrNew("spec")["conversion"] = extension!.Conversion(ns);
            }

            yield return definition;
        }
    }

    /// <summary>Leaves out the definitions that the operator installs: kubectl would install an older one without a check.</summary>
    public IEnumerable<JsonObject> Prerequisites(string ns) => (_options.InstallDefinitions ? [] : DefinitionsFor(ns)).Concat(Rights(ns));

    public List<JsonObject> Rights(string ns)
    {
        List<JsonObject> items = [Object("v1", "ServiceAccount", ns, _options.Name)];
        AddRoles("", [.. controllers.SelectMany(GrantsOf), new(_options.Namespace, "", "events", ["create", "patch"])]);
        if (_options.LeaderElection)
        {
            // RBAC cannot limit "create" to a name.
            Grant create = new(ns, "coordination.k8s.io", "leases", ["create"]);
            AddRoles("-leader", [create, create with { Verbs = ["get", "update"], Names = [_options.Name] }]);
        }

        if (_options.InstallDefinitions && Models.Any())
        {
            // Server-side apply names the object that it creates, so both verbs can be limited.
            string[] names = [.. Models.Select(NameOf).Distinct()];
            AddRoles("-definitions", [new("", "apiextensions.k8s.io", "customresourcedefinitions", ["create", "patch"], names)]);
        }

        AddRoles($"-webhooks-{ns}", extension?.Grants(ns) ?? []);
        foreach (string stage in Stages)
        {
            string suffix = WebhookStages.RoleSuffix(stage, ns), configuration = WebhookStages.ConfigurationName(_options.Name, ns);
            AddRoles(suffix,
            [
                new("", WebhookStages.Group, WebhookStages.ResourceOf(stage).Resource, ["get", "delete"], [configuration]),
                new("", Rbac, WebhookStages.Roles.Resource, ["get"], [_options.Name + suffix]),
            ]);
        }

        return items;

        void AddRoles(string suffix, IEnumerable<Grant> grants)
        {
            foreach (IGrouping<string, Grant> scope in grants.GroupBy(static grant => grant.Scope))
            {
                // An operator for one namespace may be installed again for another, and each needs its own ClusterRoleBinding.
                bool isShared = suffix.Length == 0 && scope.Key != _options.Namespace;
                string name = isShared ? $"{_options.Name}-{ns}" : _options.Name + suffix;
                string kind = scope.Key.Length == 0 ? "ClusterRole" : "Role";
                JsonObject role = Object(Rbac + "/v1", kind, scope.Key, name);
                JsonObject binding = Object(Rbac + "/v1", kind + "Binding", scope.Key, name);
                role["rules"] = new JsonArray([.. scope.Select(Rule)]);
                binding["roleRef"] = new JsonObject { ["apiGroup"] = Rbac, ["kind"] = kind, ["name"] = name };
                binding["subjects"] =
                    new JsonArray(new JsonObject { ["kind"] = "ServiceAccount", ["namespace"] = ns, ["name"] = _options.Name });
                items.AddRange([role, binding]);
            }
        }
    }

    public IEnumerable<JsonObject> Workload(string ns, string image) => OperatorWorkload.Of(_options, ns, image, extension?.Port);

    private IEnumerable<Grant> GrantsOf(TypedController controller) =>
    [
        Grant.For(controller.Model.Type, _options.Namespace, ["get", "list", "watch", "update", "patch"]),
        Grant.For(controller.Model.Type, _options.Namespace, ["patch"], "/status"),

        // The admission plugin OwnerReferencesPermissionEnforcement requires this rule for blockOwnerDeletion.
        Grant.For(controller.Model.Type, _options.Namespace, ["update"], "/finalizers"),
        .. controller.Access.Select(access => Grant.For(access.Model, _options.Namespace, access.Verbs)),
        .. controller.Cached.Select(model => Grant.For(model, _options.Namespace, ["get", "list", "watch"])),
    ];

    private static JsonObject Rule(Grant grant)
    {
        JsonObject rule =
            new() { ["apiGroups"] = Texts(grant.Group), ["resources"] = Texts(grant.Resource), ["verbs"] = Texts(grant.Verbs) };
        if (grant.Names is not null)
        {
            rule["resourceNames"] = Texts(grant.Names);
        }

        return rule;
    }

    public static JsonArray Texts(params string[] texts) => new([.. texts.Select(static t => (JsonNode)t)]);

    public static JsonObject Object(string apiVersion, string kind, string ns, string name) => new()
    {
        ["apiVersion"] = apiVersion, ["kind"] = kind,
        ["metadata"] = ns.Length == 0 ? new JsonObject { ["name"] = name } : new JsonObject { ["namespace"] = ns, ["name"] = name },
    };
}
