using System.Text.Json.Nodes;
using Kapell.Kinds.Pods;
using Kapell.Machinery;

namespace Kapell.Kinds.Resources.Core;

/// <summary>Validates Nodes.</summary>
/// <remarks>Kubernetes: pkg/apis/core/validation/validation.go ValidateNode, ValidateNodeUpdate</remarks>
internal static class NodeValidation
{
    private const int FeatureNameMax = 253;
    private static readonly FieldPath Spec = FieldPath.New("spec");

    public static List<FieldError> Node(JsonObject node)
    {
        List<FieldError> errors = [];
        Annotations(errors, node);

        // Upstream reports taints and swap under metadata, although they are not there.
        Taints(errors, node.Object("spec").Items("taints"), FieldPath.New("metadata", "taints"));
        if (node.Object("status", "nodeInfo", "swap").LongOrNull("capacity") is <= 0 and long swap)
        {
            errors.Add(FieldError.Invalid(FieldPath.New("metadata", "nodeSwapStatus", "capacity"), swap, "must be greater than zero"));
        }

        ResourceList(errors, node, "capacity");
        ResourceList(errors, node, "allocatable");
        PodRanges(errors, node);
        DeclaredFeatures(errors, node);
        return errors;
    }

    private static void Annotations(List<FieldError> errors, JsonObject node)
    {
        const string TaintsKey = "scheduler.alpha.kubernetes.io/taints", AvoidKey = "scheduler.alpha.kubernetes.io/preferAvoidPods";
        FieldPath path = FieldPath.New("metadata", "annotations");
        JsonObject? annotations = node.Object("metadata", "annotations");
        if (Validating.JsonAnnotation<JsonArray>(errors, path, annotations, TaintsKey) is { } taints)
        {
            Taints(errors, taints.OfType<JsonObject>(), path.Child(TaintsKey));
        }

        JsonObject? avoided = Validating.JsonAnnotation<JsonObject>(errors, path, annotations, AvoidKey);
        foreach ((int i, JsonObject entry) in avoided.Items("preferAvoidPods").Index())
        {
            if (!entry.Object("podSignature", "podController").Bool("controller"))
            {
                errors.Add(FieldError.Required(path.Child(AvoidKey).Index(i).Child("PodSignature"), "must point to a controller"));
            }
        }
    }

    private static void Taints(List<FieldError> errors, IEnumerable<JsonObject> taints, FieldPath path)
    {
        HashSet<(string, string)> seen = [];
        int i = 0;
        foreach (JsonObject taint in taints)
        {
            FieldPath at = path.Index(i++);
            string key = taint.Text("key");
            string effect = taint.Text("effect");
            Validating.Messages(errors, at.Child("key"), key, Names.IsQualifiedName(key));
            if (Names.IsLabelValue(taint.Text("value")) is { Count: > 0 } faults)
            {
                errors.Add(FieldError.Invalid(at.Child("value"), taint.Text("value"), string.Join(';', faults)));
            }

            AffinityValidation.TaintEffect(errors, at.Child("effect"), effect);
            if (!seen.Add((key, effect)))
            {
                errors.Add(FieldError.Duplicate(at, taint) with { Detail = "taints must be unique by key and effect pair" });
            }
        }
    }

    public static List<FieldError> NodeUpdate(JsonObject updated, JsonObject old)
    {
        List<FieldError> errors = [];
        JsonObject? now = updated.Object("spec");
        JsonObject? before = old.Object("spec");
        Addresses(errors, updated);
        if (before.HasItems("podCIDRs") && !now?["podCIDRs"].SameAs(before!["podCIDRs"]) == true)
        {
            errors.Add(FieldError.Forbidden(Spec.Child("podCIDRs"), "node updates may not change podCIDR except from \"\" to valid"));
        }

        if (now.Text("externalID") != before.Text("externalID"))
        {
            errors.Add(FieldError.Forbidden(Spec.Child("externalID"), "may not be updated"));
        }

        if (before.Text("providerID").Length > 0 && now.Text("providerID") != before.Text("providerID"))
        {
            errors.Add(FieldError.Forbidden(Spec.Child("providerID"), "node updates may not change providerID except from \"\" to valid"));
        }

        return errors;
    }

    public static List<FieldError> StatusUpdate(JsonObject updated, JsonObject old)
    {
        List<FieldError> errors = [];
        Annotations(errors, updated);
        ResourceList(errors, updated, "capacity");
        ResourceList(errors, updated, "allocatable");
        DeclaredFeatures(errors, updated);
        Addresses(errors, updated);
        return errors;
    }

    /// <summary>Declared features are sorted, unique, and named like feature gates, with an optional <c>/Qualifier</c>.</summary>
    private static void DeclaredFeatures(List<FieldError> errors, JsonObject node)
    {
        string[] names = [.. node.Object("status").Texts("declaredFeatures")];
        for (int i = 0; i < names.Length; i++)
        {
            FieldPath at = FieldPath.New("status", "declaredFeatures").Index(i);
            if (names[i].Length > FeatureNameMax || !names[i].Split('/').All(IsWord)
                || !char.IsAsciiLetterUpper(names[i][0]))
            {
                errors.Add(FieldError.Invalid(at, names[i], $"must be an UpperCamelCase name of at most {FeatureNameMax} characters"));
            }
            else if (i > 0 && string.CompareOrdinal(names[i - 1], names[i]) is >= 0 and int order)
            {
                errors.Add(order == 0 ? FieldError.Duplicate(at, names[i])
                    : FieldError.Invalid(at, names[i], "list must be sorted alphabetically"));
            }
        }

        static bool IsWord(string part) => part.Length > 0 && char.IsAsciiLetter(part[0]) && part.All(char.IsAsciiLetterOrDigit);
    }

    private static void Addresses(List<FieldError> errors, JsonObject node)
    {
        HashSet<(string, string)> seen = [];
        int i = 0;
        foreach (JsonObject address in node.Object("status").Items("addresses"))
        {
            if (!seen.Add((address.Text("type"), address.Text("address"))))
            {
                errors.Add(FieldError.Duplicate(FieldPath.New("status", "addresses").Index(i), address));
            }

            i++;
        }
    }

    private static void PodRanges(List<FieldError> errors, JsonObject node)
    {
        FieldPath path = Spec.Child("podCIDRs");
        string[] ranges = [.. node.Object("spec").Texts("podCIDRs")];
        HashSet<string> seen = new(StringComparer.Ordinal);
        int families = 0;
        for (int i = 0; i < ranges.Length; i++)
        {
            Validating.Cidr(errors, path.Index(i), ranges[i]);
            families |= ranges[i].Contains(':') ? 2 : 1;
        }

        if (ranges.Length > 2 || (ranges.Length == 2 && families != 3))
        {
            errors.Add(FieldError.Invalid(path, node.Object("spec").Array("podCIDRs"),
                "may specify no more than one CIDR for each IP family"));
        }

        for (int i = 0; i < ranges.Length; i++)
        {
            if (!seen.Add(ranges[i]))
            {
                errors.Add(FieldError.Duplicate(path.Index(i), ranges[i]));
            }
        }
    }

    private static void ResourceList(List<FieldError> errors, JsonObject node, string list)
    {
        JsonObject? resources = node.Object("status").Object(list);
        foreach ((string name, JsonNode? value) in resources ?? [])
        {
            FieldPath at = FieldPath.New("status", list, name);
            if (!Quantities.TryGet(resources, name, out Quantity quantity))
            {
                errors.Add(FieldError.Invalid(at, value, "must be a valid resource quantity"));
            }
            else
            {
                ResourceValidation.Amount(errors, at, name, quantity);
            }
        }
    }
}
