using System.Text.Json.Nodes;
using Kapell.Differential.Harness;
using Kapell.Machinery;

namespace Kapell.Differential.Api;

/// <summary>A resource or one of its subresources, with a valid body for it.</summary>
/// <param name="Subresource">Empty for the resource itself; otherwise with its slash.</param>
/// <param name="Focus">The field that most changes are made in; null for the whole body.</param>
internal sealed record Target(string Subresource, JsonObject Body, Schema Schema, string? Focus = null, bool IsPosted = false);

/// <summary>A valid object, and the URLs at which requests about it are made.</summary>
/// <param name="Targets">The resource, and then its subresources.</param>
/// <param name="IsStored">False for a review, which can only be created.</param>
internal sealed record Subject(string Name, string Collection, IReadOnlyList<Target> Targets, bool IsStored)
{
    public Target Main => Targets[0];

    public string Kind => Main.Body.Text("kind");

    public string Url => $"{Collection}/{Main.Body.Object("metadata").Text("name")}";

    /// <summary>
    /// True if the API server itself acts on such objects. They are changed only in dry runs, so that no generated address is called and no
    /// other case is affected. Their status is not compared, because the server writes it at a time of its own.
    /// </summary>
    public bool SteersServer => Main.Body.Text("apiVersion").Split('.')[0]
        is "admissionregistration" or "apiextensions" or "apiregistration" or "flowcontrol" or "scheduling"
        || Kind == "ServiceCIDR" || Main.Body.Has("aggregationRule");

    /// <param name="resources">The discovery entries of the sample's group and version.</param>
    public static Subject Of(string name, string space, JsonObject sample, IReadOnlyList<JsonObject> resources, JsonObject components)
    {
        JsonObject resource = resources.First(r => r.Text("kind") == sample.Text("kind") && !r.Text("name").Contains('/'));
        string plural = resource.Text("name");
        List<Target> targets = [new("", sample, Schema.OfKind(sample.Text("kind"), components))];
        foreach (JsonObject entry in resources.Where(r => r.Text("name").StartsWith(plural + "/", StringComparison.Ordinal)))
        {
            if (SubresourceOf(targets[0], entry.Text("name")[plural.Length..], components) is { } target)
            {
                targets.Add(target);
            }
        }

        string scope = resource.Bool("namespaced") ? $"/namespaces/{space}" : "";
        string collection = $"{ApiClient.PathOf(sample.Text("apiVersion"))}{scope}/{plural}";
        return new Subject(name, collection, targets, resource.Texts("verbs").Contains("get"));
    }

    /// <returns>Null for the subresources that connect to a node or a pod.</returns>
    private static Target? SubresourceOf(Target main, string name, JsonObject components)
    {
        Target Part(params Change[] additions)
        {
            JsonObject body = main.Body.DeepClone().AsObject();
            Array.ForEach(additions, addition => addition.ApplyTo(body));
            return new Target(name, body, main.Schema, name is "/status" or "/approval" ? "status" : "spec");
        }

        Target Other(string apiVersion, string kind, string focus, JsonObject value)
        {
            JsonObject metadata = new() { ["name"] = main.Body.Object("metadata").Text("name") };
            JsonObject body = new() { ["apiVersion"] = apiVersion, ["kind"] = kind, ["metadata"] = metadata, [focus] = value };
            return new Target(name, body, Schema.OfKind(kind, components), focus, IsPosted: kind != "Scale");
        }

        static Change ListOf(object[] path, JsonObject item) => new(path, new JsonArray(item));

        return name switch
        {
            "/status" or "/resize" or "/finalize" => Part(),
            "/approval" => Part(ListOf(["status", "conditions"], new() { ["type"] = "Approved", ["status"] = "True" })),
            "/ephemeralcontainers" => Part(ListOf(["spec", "ephemeralContainers"], new() { ["name"] = "e", ["image"] = "a" })),
            "/scale" => Other("autoscaling/v1", "Scale", "spec", new() { ["replicas"] = 2 }),
            "/binding" => Other("v1", "Binding", "target", new() { ["kind"] = "Node", ["name"] = "a" }),
            "/eviction" => Other("policy/v1", "Eviction", "deleteOptions", []),
            "/token" => Other("authentication.k8s.io/v1", "TokenRequest", "spec", new() { ["expirationSeconds"] = 600 }),
            _ => null,
        };
    }
}
