using System.Text.Json.Nodes;
using Kapell.ApiServer.Http;
using Kapell.ApiServer.Registry;
using Kapell.Machinery;

namespace Kapell.ApiServer.Admission.Extensions;

/// <summary>Builds the admission.k8s.io/v1 AdmissionRequest that webhooks and CEL expressions see.</summary>
internal static class RequestDocument
{
    public static JsonObject Of(AdmissionRequest request, string uid)
    {
        ResourceDefinition asked = request.AskedAs ?? request.Definition;
        JsonObject Kind(ResourceDefinition d)
        {
            GroupVersionKind kind = request.ObjectKind == request.Definition.GroupVersionKind ? d.GroupVersionKind : request.ObjectKind;
            return new JsonObject { ["group"] = kind.Group, ["version"] = kind.Version, ["kind"] = kind.Kind };
        }

        JsonObject Resource(ResourceDefinition d) => new() { ["group"] = d.Group, ["version"] = d.Version, ["resource"] = d.Plural };
        string operation = request.Operation.ToString();
        JsonObject json = new()
        {
            ["uid"] = uid, ["kind"] = Kind(request.Definition), ["resource"] = Resource(request.Definition), ["requestKind"] = Kind(asked),
            ["requestResource"] = Resource(asked),
            ["operation"] = operation.ToUpperInvariant(), ["userInfo"] = User(request.User),
            ["object"] = request.Object?.DeepClone(),
            ["oldObject"] = request.OldObject?.DeepClone(), ["dryRun"] = request.DryRun,
            ["options"] = request.Operation == AdmissionOperation.Connect ? null : Options(request),
        };
        if (request.ReviewedName is { Length: > 0 } name)
        {
            json["name"] = name;
        }

        if (request.ReviewedNamespace is { Length: > 0 } ns)
        {
            json["namespace"] = ns;
        }

        if (request.Subresource.Length > 0)
        {
            json["subResource"] = request.Subresource;
            json["requestSubResource"] = request.Subresource;
        }

        return json;
    }

    private static JsonObject Options(AdmissionRequest request)
    {
        JsonObject json = request.Options?.DeepClone().AsObject() ?? [];
        json["kind"] = request.Operation + "Options";
        json["apiVersion"] = "meta.k8s.io/v1";
        if (request.DryRun)
        {
            json["dryRun"] = new JsonArray("All");
        }

        return json;
    }

    private static JsonObject User(UserInfo user)
    {
        JsonObject json = new() { ["username"] = user.Name, ["groups"] = new JsonArray([.. user.Groups.Select(g => (JsonNode)g)]) };
        if (user.Uid.Length > 0)
        {
            json["uid"] = user.Uid;
        }

        if (user.Extra.Count > 0)
        {
            json["extra"] = new JsonObject(
                user.Extra.Select(e => KeyValuePair.Create(e.Key, (JsonNode?)new JsonArray([.. e.Value.Select(v => (JsonNode)v)]))));
        }

        return json;
    }
}
