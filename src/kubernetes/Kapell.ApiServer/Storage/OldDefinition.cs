using System.Text.Json.Nodes;
using Kapell.Machinery;

namespace Kapell.ApiServer.Storage;

/// <summary>
/// Converts CRDs from <c>v1beta1</c>, in which upstream's servers still store them. That version has settings that all versions share at
/// the top level of the spec.
/// </summary>
/// <remarks>Kubernetes: apiextensions/v1beta1/conversion.go</remarks>
internal static class OldDefinition
{
    public const string StorageKey = "apiextensions.k8s.io/customresourcedefinitions";
    public const string ApiVersion = "apiextensions.k8s.io/v1beta1";

    /// <summary>Converts the CRD to <c>v1</c> in place.</summary>
    public static void Renew(JsonObject definition)
    {
        definition["apiVersion"] = "apiextensions.k8s.io/v1";
        if (definition.Object("spec") is not { } spec)
        {
            return;
        }

        JsonArray versions = spec.Array("versions")
            ?? new JsonArray(new JsonObject { ["name"] = spec.Text("version"), ["served"] = true, ["storage"] = true });
        foreach (JsonObject version in versions.OfType<JsonObject>())
        {
            foreach ((string common,
                string own) in ((string, string)[])[("validation", "schema"), ("subresources", "subresources"),
                    ("additionalPrinterColumns", "additionalPrinterColumns")])
            {
                if (version[own] is null && spec[common] is { } shared)
                {
                    version[own] = shared.DeepClone();
                }
            }

            foreach (JsonObject column in (version.Array("additionalPrinterColumns") ?? []).OfType<JsonObject>())
            {
                if (column["JSONPath"] is { } path)
                {
                    column.Remove("JSONPath");
                    column["jsonPath"] = path;
                }
            }
        }

        spec["versions"] = versions.Parent is null ? versions : versions.DeepClone();
        foreach (string gone in (string[])["version", "validation", "subresources", "additionalPrinterColumns"])
        {
            spec.Remove(gone);
        }

        if (!spec.Bool("preserveUnknownFields"))
        {
            spec.Remove("preserveUnknownFields");
        }

        if (spec.Object("conversion") is { } conversion)
        {
            spec["conversion"] = conversion.Text("strategy") != "Webhook" ? new JsonObject { ["strategy"] = conversion.Text("strategy") }
                : new JsonObject
            {
                ["strategy"] = "Webhook",
                ["webhook"] = new JsonObject
                {
                    ["clientConfig"] = conversion["webhookClientConfig"]?.DeepClone(),
                    ["conversionReviewVersions"] = conversion["conversionReviewVersions"]?.DeepClone(),
                },
            };
        }
    }
}
