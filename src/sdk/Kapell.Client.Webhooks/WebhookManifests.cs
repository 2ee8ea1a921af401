using System.Reflection;
using System.Text.Json.Nodes;
using System.Text.Json.Serialization.Metadata;
using Kapell.Client.Models;
using Kapell.Client.Operators;
using Kapell.Machinery;
using Microsoft.Extensions.Options;
using static Kapell.Client.Models.Manifests;
using static Kapell.Client.Models.WebhookStages;

namespace Kapell.Client.Webhooks;

/// <summary>Generates the objects that make the API server call an operator's webhooks, and the rights to write them.</summary>
internal sealed class WebhookManifests(
    IEnumerable<AdmissionHook> hooks,
    IEnumerable<VersionPair> pairs,
    IOptions<KubeOperatorOptions> options,
    IOptions<KubeWebhookOptions> address,
    TestWebhooks? test = null) : IOperatorExtension
{
    public const string ConvertPath = "convert";

    public IEnumerable<(JsonTypeInfo Version, JsonTypeInfo Stored)> Versions => pairs.Select(static pair => (pair.Other, pair.Stored));

    public int Port => test?.Port ?? address.Value.Port;

    /// <summary>Null if the API server calls the operator's Service.</summary>
    public string? Host => test is null ? address.Value.Host : "127.0.0.1";

    public string Operator => options.Value.Name;

    public string Secret => Operator + "-webhooks";

    public IEnumerable<string> Stages => hooks.Select(static hook => hook.Stage).Distinct();

    /// <summary>The names of the definitions with several versions.</summary>
    public string[] Converted => [.. pairs.Select(static pair => NameOf(pair.Stored)).Distinct()];

    public string ConfigurationName(string ns) => WebhookStages.ConfigurationName(Operator, ns);

    /// <summary>Returns the label that sends an update of a Secret to this operator's probe.</summary>
    public JsonObject ProbeLabel(string stage) => new() { [$"{Probe}/{stage}"] = Operator };

    public JsonObject Conversion(string ns) => new()
    {
        ["strategy"] = "Webhook",
        ["webhook"] = new JsonObject { ["conversionReviewVersions"] = Texts("v1"), ["clientConfig"] = ClientConfig(ns, ConvertPath) },
    };

    /// <exception cref="InvalidOperationException">The webhooks cannot be registered for an operator in this namespace.</exception>
    public void Check(string ns)
    {
        if (Host is null && options.Value.Namespace == ns && hooks.FirstOrDefault(static h => ModelJson.IsBuiltIn(h.Model)) is { } hook)
        {
            throw new InvalidOperationException(
                $"{hook.Logic.Name} cannot guard {hook.Resource.Resource} in {ns}, where it runs; deploy it to another namespace");
        }

        if (pairs.GroupBy(static pair => NameOf(pair.Stored), static pair => pair.Stored.Type)
            .FirstOrDefault(static stored => stored.Distinct().Count() > 1) is { } kind)
        {
            throw new InvalidOperationException($"{kind.Key} has two storage versions; convert all its versions to the same class");
        }
    }

    public IEnumerable<Grant> Grants(string ns)
    {
        Check(ns);
        List<Grant> grants =
        [
            new(ns, "", "secrets", ["get", "create", "patch"], [Secret]),
            .. Stages.Select(
                stage => new Grant("", Group, ResourceOf(stage).Resource, ["create", "patch"], [ConfigurationName(ns)])),
            .. hooks.SelectMany(static hook => hook.Logic.GetCustomAttributes<AccessAttribute>())
                .Select(access => Grant.For(access.Model, options.Value.Namespace, access.Verbs)),
        ];
        if (Converted.Length > 0)
        {
            grants.Add(new("", DefinitionInstaller.Resource.Group, DefinitionInstaller.Resource.Resource, ["get", "patch"], Converted));
        }

        return grants;
    }

    /// <param name="bundle">The trusted CAs, in base64.</param>
    public JsonObject Configuration(string stage, string ns, string bundle)
    {
        JsonObject probe = Webhook(Probe, Resources.Secrets, ["UPDATE"], NamespaceIs("In", ns));
        probe["objectSelector"] = new JsonObject { ["matchLabels"] = ProbeLabel(stage) };
        List<JsonObject> webhooks = [probe];
        foreach (IGrouping<string, AdmissionHook> alike in hooks.Where(hook => hook.Stage == stage).GroupBy(static hook => hook.Name))
        {
            string[] operations = alike.Any(static hook => hook.SeesDeletions) ? ["CREATE", "UPDATE", "DELETE"] : ["CREATE", "UPDATE"];
            webhooks.Add(Webhook(alike.Key, alike.First().Resource, operations, NamespacesOf(alike.First(), ns)));
        }

        JsonObject configuration = Manifests.Object(Group + "/v1", KindOf(stage), "", ConfigurationName(ns));
        configuration["webhooks"] = new JsonArray([.. webhooks]);
        return configuration;

        JsonObject Webhook(string name, GroupVersionResource resource, string[] operations, params JsonObject[] namespaces)
        {
            JsonObject client = ClientConfig(ns, name);
            client["caBundle"] = bundle;
            return new JsonObject
            {
                ["name"] = name,
                ["clientConfig"] = client,
                ["admissionReviewVersions"] = Texts("v1"),
                ["sideEffects"] = "NoneOnDryRun",
                ["failurePolicy"] = "Fail",
                ["namespaceSelector"] = new JsonObject { ["matchExpressions"] = new JsonArray(namespaces) },
                ["rules"] = new JsonArray(new JsonObject
                {
                    ["apiGroups"] = Texts(resource.Group),
                    ["apiVersions"] = Texts(resource.Version),
                    ["resources"] = Texts(resource.Resource),
                    ["operations"] = Texts(operations),
                    ["scope"] = "*",
                }),
            };
        }
    }

    public JsonObject ClientConfig(string ns, string path)
    {
        if (Host is not null)
        {
            return new JsonObject { ["url"] = new UriBuilder(Uri.UriSchemeHttps, Host, Port, path).ToString() };
        }

        return new JsonObject { ["service"] = new JsonObject { ["namespace"] = ns, ["name"] = Operator, ["path"] = "/" + path } };
    }

    private static JsonObject NamespaceIs(string comparison, params string[] names) =>
        new() { ["key"] = "kubernetes.io/metadata.name", ["operator"] = comparison, ["values"] = Texts(names) };

    private JsonObject[] NamespacesOf(AdmissionHook hook, string ns)
    {
        string watched = options.Value.Namespace;
        if (Host is not null || !ModelJson.IsBuiltIn(hook.Model))
        {
            return watched.Length > 0 ? [NamespaceIs("In", watched)] : [];
        }

        // The operator's own pod, and the pod network, could not start again while the webhook is down.
        return [watched.Length > 0 ? NamespaceIs("In", watched) : NamespaceIs("NotIn", ns, "kube-system")];
    }
}
