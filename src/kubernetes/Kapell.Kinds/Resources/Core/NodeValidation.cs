using System.Text.Json.Nodes;
using Kapell.Kinds.Pods;
using Kapell.Kinds.Views;
using Kapell.Machinery;
using Kapell.Machinery.Views;

namespace Kapell.Kinds.Resources.Core;

/// <summary>Validates Nodes.</summary>
/// <remarks>Kubernetes: pkg/apis/core/validation/validation.go ValidateNode, ValidateNodeUpdate</remarks>
internal static class NodeValidation
{
    private const int FeatureNameMax = 253;

    public static List<FieldError> Node(IndexedObject obj)
    {
        List<FieldError> errors = [];
        NodeView node = obj.As<NodeView>();
        Annotations(errors, obj.Metadata.Annotations);

        // Upstream reports taints and swap under metadata, although they are not there.
        int first = errors.Count;
        HashSet<(string, string)> seen = [];
        foreach (TaintView taint in node.Spec.Taints)
        {
            Taint(errors, taint, seen);
        }

        errors.Move(first, from: node.Spec, to: node.Metadata);
        if (node.Status.NodeInfo.Swap.Capacity.OrNull is <= 0 and long swap)
        {
            errors.Add(FieldError.Invalid(FieldPath.New("metadata", "nodeSwapStatus", "capacity"), swap, "must be greater than zero"));
        }

        ResourceList(errors, node.Status.Capacity);
        ResourceList(errors, node.Status.Allocatable);
        PodRanges(errors, node.Spec.PodCIDRs);
        DeclaredFeatures(errors, node.Status.DeclaredFeatures);
        return errors;
    }

    private static void Annotations(List<FieldError> errors, MapView annotations)
    {
        const string TaintsKey = "scheduler.alpha.kubernetes.io/taints", AvoidKey = "scheduler.alpha.kubernetes.io/preferAvoidPods";
        FieldPath path = FieldPath.New("metadata", "annotations");
        if (Validating.JsonAnnotation<JsonArray>(errors, path, TaintsKey, annotations[TaintsKey]) is { } taints)
        {
            HashSet<(string, string)> seen = [];
            foreach ((int i, JsonObject taint) in taints.OfType<JsonObject>().Index())
            {
                errors.Check<TaintView>(taint, path.Child(TaintsKey).Index(i), (found, view) => Taint(found, view, seen));
            }
        }

        JsonObject? avoided = Validating.JsonAnnotation<JsonObject>(errors, path, AvoidKey, annotations[AvoidKey]);
        foreach ((int i, JsonObject entry) in avoided.Items("preferAvoidPods").Index())
        {
            if (!entry.Object("podSignature", "podController").Bool("controller"))
            {
                errors.Add(FieldError.Required(path.Child(AvoidKey).Index(i).Child("PodSignature"), "must point to a controller"));
            }
        }
    }

    private static void Taint(List<FieldError> errors, TaintView taint, HashSet<(string, string)> seen)
    {
        errors.CheckText(taint.Key, Names.IsQualifiedName);
        if (Names.IsLabelValue(taint.Value) is { Count: > 0 } faults)
        {
            errors.Invalid(taint.Value, string.Join(';', faults));
        }

        AffinityValidation.TaintEffect(errors, taint.Effect);
        if (!seen.Add((taint.Key, taint.Effect)))
        {
            FieldError twice = FieldError.Duplicate(taint.Json.Path, taint.Json.ToNode());
            errors.Add(twice with { Detail = "taints must be unique by key and effect pair" });
        }
    }

    public static List<FieldError> NodeUpdate(IndexedObject updated, IndexedObject old)
    {
        List<FieldError> errors = [];
        NodeSpecView now = updated.As<NodeView>().Spec, before = old.As<NodeView>().Spec;
        Addresses(errors, updated.As<NodeView>().Status);
        if (!before.PodCIDRs.IsEmpty && !now.PodCIDRs.Json.SameAs(before.PodCIDRs))
        {
            errors.Forbidden(now.PodCIDRs, "node updates may not change podCIDR except from \"\" to valid");
        }

        if (now.ExternalID.Text != before.ExternalID.Text)
        {
            errors.Forbidden(now.ExternalID, "may not be updated");
        }

        if (!before.ProviderID.IsEmpty && now.ProviderID.Text != before.ProviderID.Text)
        {
            errors.Forbidden(now.ProviderID, "node updates may not change providerID except from \"\" to valid");
        }

        return errors;
    }

    public static List<FieldError> StatusUpdate(IndexedObject updated, IndexedObject old)
    {
        List<FieldError> errors = [];
        NodeStatusView status = updated.As<NodeView>().Status;
        Annotations(errors, updated.Metadata.Annotations);
        ResourceList(errors, status.Capacity);
        ResourceList(errors, status.Allocatable);
        DeclaredFeatures(errors, status.DeclaredFeatures);
        Addresses(errors, status);
        return errors;
    }

    /// <summary>Declared features are sorted, unique, and named like feature gates, with an optional <c>/Qualifier</c>.</summary>
    private static void DeclaredFeatures(List<FieldError> errors, ListView<TextView> features)
    {
        string previous = "";
        foreach (TextView feature in features)
        {
            string name = feature;
            if (name.Length > FeatureNameMax || !name.Split('/').All(IsWord) || !char.IsAsciiLetterUpper(name[0]))
            {
                errors.Invalid(feature, $"must be an UpperCamelCase name of at most {FeatureNameMax} characters");
            }
            else if (name == previous)
            {
                errors.Add(FieldError.Duplicate(feature.Json.Path, name));
            }
            else if (string.CompareOrdinal(previous, name) > 0)
            {
                errors.Invalid(feature, "list must be sorted alphabetically");
            }

            previous = name;
        }

        static bool IsWord(string part) => part.Length > 0 && char.IsAsciiLetter(part[0]) && part.All(char.IsAsciiLetterOrDigit);
    }

    private static void Addresses(List<FieldError> errors, NodeStatusView status)
    {
        HashSet<(string, string)> seen = [];
        foreach (NodeAddressView address in status.Addresses)
        {
            if (!seen.Add((address.Type, address.Address)))
            {
                errors.Add(FieldError.Duplicate(address.Json.Path, address.Json.ToNode()));
            }
        }
    }

    private static void PodRanges(List<FieldError> errors, ListView<TextView> ranges)
    {
        foreach (TextView range in ranges)
        {
            Validating.Cidr(errors, range.Json.Path, range);
        }

        if (Validating.RepeatsFamily([.. ranges]))
        {
            errors.Invalid(ranges, "may specify no more than one CIDR for each IP family");
        }

        HashSet<string> seen = [];
        foreach (TextView range in ranges)
        {
            errors.CheckUnique(range, seen);
        }
    }

    private static void ResourceList(List<FieldError> errors, MapView list)
    {
        FieldPath path = list.Json.Path;
        foreach ((string name, string text) in list)
        {
            if (Quantity.TryParse(text, out Quantity quantity))
            {
                ResourceValidation.Amount(errors, path.Child(name), name, quantity);
            }
            else
            {
                errors.Add(FieldError.Invalid(path.Child(name), text, "must be a valid resource quantity"));
            }
        }
    }
}
