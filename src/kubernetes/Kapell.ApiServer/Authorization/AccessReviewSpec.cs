using System.Text.Json.Nodes;
using Kapell.ApiServer.Http;
using Kapell.Machinery;
using Kapell.Machinery.Structural;

namespace Kapell.ApiServer.Authorization;

/// <summary>Builds an authorization.k8s.io/v1 SubjectAccessReviewSpec from authorization attributes.</summary>
internal static class AccessReviewSpec
{
    /// <summary>The schema of the CEL variable <c>request</c>.</summary>
    public static readonly StructuralSchema Schema = StructuralSchema.Read(JsonNode.Parse("""
        {"type":"object","properties":{"user":{"type":"string"},"uid":{"type":"string"},"groups":{"type":"array","items":{"type":"string"}},
         "extra":{"type":"object","additionalProperties":{"type":"array","items":{"type":"string"}}},
         "nonResourceAttributes":{"type":"object","properties":{"path":{"type":"string"},"verb":{"type":"string"}}},
         "resourceAttributes":{"type":"object","properties":{
          "namespace":{"type":"string"},"verb":{"type":"string"},"group":{"type":"string"},"version":{"type":"string"},"resource":{"type":"string"},
          "subresource":{"type":"string"},"name":{"type":"string"},"fieldSelector":@SELECTOR,"labelSelector":@SELECTOR}}}}
        """.Replace("@SELECTOR", """
        {"type":"object","properties":{"rawSelector":{"type":"string"},
         "requirements":{"type":"array","items":{"type":"object","x-kubernetes-preserve-unknown-fields":true}}}}
        """, StringComparison.Ordinal))!.AsObject());

    /// <summary>Builds the spec. <paramref name="isWhole"/> includes empty fields, which CEL expressions need.</summary>
    public static JsonObject Of(AuthorizationAttributes request, bool isWhole)
    {
        JsonObject user = UserJson.Of(request.User);
        JsonObject spec = Filled(isWhole, ("user", request.User.Name), ("uid", request.User.Uid));
        spec["groups"] = user["groups"]?.DeepClone();
        if (isWhole || request.User.Extra.Count > 0)
        {
            spec["extra"] = user["extra"]?.DeepClone() ?? new JsonObject();
        }

        if (!request.IsResourceRequest)
        {
            spec["nonResourceAttributes"] = Filled(isWhole, ("path", request.Path), ("verb", request.Verb));
            return spec;
        }

        JsonObject resource = Filled(
            isWhole, ("namespace", request.Namespace), ("verb", request.Verb), ("group", request.Group), ("version", request.Version),
            ("resource", request.Resource),
            ("subresource", request.Subresource), ("name", request.Name));
        Add(resource, "fieldSelector", FieldSelector.TryParse(request.FieldSelector, out FieldSelector fields, out _)
            ? fields.Requirements.Select(static r => Requirement(r.Field, r.Negated ? "NotIn" : "In", [r.Value])) : []);
        Add(resource, "labelSelector",
            LabelSelector.TryParse(request.LabelSelector, out LabelSelector labels, out _)
                ? labels.Requirements.Select(OfLabel).OfType<JsonNode>() : []);
        spec["resourceAttributes"] = resource;
        return spec;
    }

    private static void Add(JsonObject resource, string field, IEnumerable<JsonNode> requirements)
    {
        if (requirements.ToArray() is { Length: > 0 } all)
        {
            resource[field] = new JsonObject { ["requirements"] = new JsonArray(all) };
        }
    }

    /// <summary>Null for gt and lt, which the spec cannot express. Dropping a requirement only widens the request, so it is safe.</summary>
    private static JsonNode? OfLabel(LabelRequirement r) => r.Operator switch
    {
        LabelOperator.Equal or LabelOperator.DoubleEqual or LabelOperator.In => Requirement(r.Key, "In", r.Values),
        LabelOperator.NotEqual or LabelOperator.NotIn => Requirement(r.Key, "NotIn", r.Values),
        LabelOperator.Exists or LabelOperator.DoesNotExist => Requirement(r.Key, r.Operator.ToString(), []),
        _ => null,
    };

    private static JsonNode Requirement(string key, string comparison, IReadOnlyList<string> values)
    {
        JsonObject requirement = new() { ["key"] = key, ["operator"] = comparison };
        if (values.Count > 0)
        {
            requirement["values"] = new JsonArray([.. values.Select(static v => (JsonNode)v)]);
        }

        return requirement;
    }

    private static JsonObject Filled(bool isWhole, params ReadOnlySpan<(string Name, string Value)> fields)
    {
        JsonObject json = [];
        foreach ((string name, string value) in fields)
        {
            if (isWhole || value.Length > 0)
            {
                json[name] = value;
            }
        }

        return json;
    }
}
