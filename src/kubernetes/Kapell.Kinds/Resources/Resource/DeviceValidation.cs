using System.Text;
using System.Text.Json.Nodes;
using Kapell.Cel.Functions;
using Kapell.Kinds.Pods;
using Kapell.Machinery;

namespace Kapell.Kinds.Resources.Resource;

/// <summary>Validates ResourceSlices and their devices.</summary>
/// <remarks>Kubernetes: pkg/apis/resource/validation validateResourceSliceSpec, validateDevice</remarks>
internal static class DeviceValidation
{
    private const int DevicesMax = 128;
    private const int DevicesWithTaintsOrCountersMax = 64;
    private const int AttributesAndCapacitiesMax = 32;
    private const int TextBytesMax = 64;
    private const int TaintsMax = 16;
    private const int CounterSetsMax = 8;
    private const int ConsumedCounterSetsMax = 2;
    private const int CountersMax = 32;
    private const int BindingConditionsMax = 4;
    private const string PerDevice = "`perDeviceNodeSelection` is set to true in the ResourceSlice spec";
    private static readonly FieldPath Spec = FieldPath.New("spec");

    private static readonly (string Field, string Shown)[] Values =
        [("int", "IntValue"), ("bool", "BoolValue"), ("string", "StringValue"), ("version", "VersionValue")];

    public static List<FieldError> Slice(JsonObject o)
    {
        const string OnePlace = "exactly one of `nodeName`, `nodeSelector`, `allNodes`, `perDeviceNodeSelection` is required";
        List<FieldError> errors = [];
        JsonObject spec = o.Object("spec") ?? [];
        Validating.CsiDriver(errors, Spec.Child("driver"), spec.Text("driver"));
        Pool(errors, spec.Object("pool"));
        if (NodeSelection(errors, Spec, spec, "must be either unset or set to a non-empty string") is { Count: not 1 } places)
        {
            errors.Add(places.Count == 0 ? FieldError.Required(Spec, OnePlace)
                : FieldError.Invalid(Spec, FieldList(places), OnePlace + ", but multiple fields are set"));
        }

        if (spec.Object("nodeSelector") is { } selector && selector.Array("nodeSelectorTerms")?.Count != 1)
        {
            errors.Add(FieldError.Invalid(Spec.Child("nodeSelector", "nodeSelectorTerms"), selector["nodeSelectorTerms"],
                "must have exactly one node selector term"));
        }

        if (spec.HasItems("sharedCounters") && spec.HasItems("devices"))
        {
            errors.Add(FieldError.Invalid(Spec, "", "only one of `sharedCounters` or `devices` is allowed"));
        }

        bool large = spec.Items("devices").Any(static d => d.HasItems("taints") || d.HasItems("consumesCounters"));
        ListValidation.Objects(errors, Spec, spec, "devices", large ? DevicesWithTaintsOrCountersMax : DevicesMax,
            (device, at) => Device(errors, at, device, spec.Bool("perDeviceNodeSelection")), static d => d.Text("name"));
        CounterSets(errors, Spec, spec, "sharedCounters", "name", CounterSetsMax);
        return errors;
    }

    public static List<FieldError> SliceUpdate(JsonObject updated, JsonObject old)
    {
        List<FieldError> errors = [];
        Validating.Immutable(errors, Spec.Child("pool", "name"), updated.Object("spec", "pool").Text("name"),
            old.Object("spec", "pool").Text("name"));
        foreach (string field in (string[])["driver", "nodeName"])
        {
            Validating.Immutable(errors, Spec.Child(field), updated.Object("spec").Text(field), old.Object("spec").Text(field));
        }

        return errors;
    }

    /// <summary>
    /// Validates a device's bindingConditions, which the scheduler awaits before it binds a pod, and its bindingFailureConditions.
    /// </summary>
    public static void BindingConditions(List<FieldError> errors, FieldPath path, JsonObject device)
    {
        const string Success = "bindingConditions", Failure = "bindingFailureConditions";
        ListValidation.Set(errors, path, device, Success, BindingConditionsMax,
            (name, at) => Validating.Messages(errors, at, name, Names.IsQualifiedName(name)));
        ListValidation.Set(errors, path, device, Failure, BindingConditionsMax, (name, at) => Validating.Messages(errors, at, name,
            device.Texts(Success).Contains(name) ? [$"{Failure} must not overlap with {Success}"] : Names.IsQualifiedName(name)));
        if (device.HasItems(Success) != device.HasItems(Failure))
        {
            (string missing, string present) = device.HasItems(Success) ? (Failure, Success) : (Success, Failure);
            errors.Add(FieldError.Invalid(path.Child(missing), null, $"{missing} are required to use {present}"));
        }
    }

    private static void Pool(List<FieldError> errors, JsonObject? pool)
    {
        DeviceNames.Pool(errors, Spec.Child("pool", "name"), pool.Text("name"));
        if (pool.Long("resourceSliceCount") is <= 0 and var count)
        {
            errors.Add(FieldError.Invalid(Spec.Child("pool", "resourceSliceCount"), count, "must be greater than zero"));
        }

        if (pool.Long("generation") is < 0 and var generation)
        {
            errors.Add(FieldError.Invalid(Spec.Child("pool", "generation"), generation, "must be greater than or equal to zero"));
        }
    }

    /// <summary>Validates the fields that say which nodes can use a slice or a device, and returns those that are set.</summary>
    private static List<string> NodeSelection(List<FieldError> errors, FieldPath path, JsonObject holder, string emptyName)
    {
        Validating.Optional(errors, path, holder, "nodeName", n => n.Length == 0 ? [emptyName] : Names.IsDns1123Subdomain(n));
        List<string> set = holder.Text("nodeName").Length > 0 ? ["nodeName"] : [];
        if (holder.Object("nodeSelector") is { } selector)
        {
            AffinityValidation.NodeSelector(errors, selector, path.Child("nodeSelector"));
            set.Add("nodeSelector");
        }

        foreach (string flag in (string[])["allNodes", "perDeviceNodeSelection"])
        {
            if (holder.Bool(flag))
            {
                set.Add(flag);
            }
            else if (holder.Has(flag))
            {
                errors.Add(FieldError.Invalid(path.Child(flag), false, "must be either unset or set to true"));
            }
        }

        return set;
    }

    private static string FieldList(List<string> fields) => $"{{`{string.Join("`, `", fields)}`}}";

    private static void Device(List<FieldError> errors, FieldPath path, JsonObject device, bool selectsNodes)
    {
        DeviceNames.Label(errors, path.Child("name"), device.Text("name"));
        AttributesAndCapacities(errors, path, device);
        ListValidation.Objects(errors, path, device, "taints", TaintsMax, (taint, at) => DeviceTaints.Taint(errors, at, taint));
        CounterSets(errors, path, device, "consumesCounters", "counterSet", ConsumedCounterSetsMax);
        if (!selectsNodes && (device.Has("nodeName") || device.Has("nodeSelector") || device.Has("allNodes")))
        {
            errors.Add(FieldError.Invalid(path, null, "`nodeName`, `nodeSelector` and `allNodes` can only be set if " + PerDevice));
        }
        else if (selectsNodes && NodeSelection(errors, path, device, "must not be empty") is { Count: not 1 } places)
        {
            const string OnePlace = "exactly one of `nodeName`, `nodeSelector`, or `allNodes` is required when " + PerDevice;
            errors.Add(places.Count == 0 ? FieldError.Required(path, OnePlace) : FieldError.Invalid(path, FieldList(places), OnePlace));
        }

        BindingConditions(errors, path, device);
    }

    private static void AttributesAndCapacities(List<FieldError> errors, FieldPath path, JsonObject device)
    {
        JsonObject attributes = device.Object("attributes") ?? [], capacities = device.Object("capacity") ?? [];
        if (attributes.Count + capacities.Count is > AttributesAndCapacitiesMax and var count)
        {
            errors.Add(FieldError.Invalid(path, count,
                $"the total number of attributes and capacities must not exceed {AttributesAndCapacitiesMax}"));
        }

        foreach ((string name, JsonNode? value) in attributes)
        {
            DeviceNames.Qualified(errors, path.Child("attributes"), name);
            Attribute(errors, path.Child("attributes").Key(name), value as JsonObject ?? []);
        }

        foreach ((string name, JsonNode? value) in capacities)
        {
            DeviceNames.Qualified(errors, path.Child("capacity"), name);
            CapacityPolicyValidation.Validate(errors, path.Child("capacity").Key(name).Child("requestPolicy"), value as JsonObject,
                device.Bool("allowMultipleAllocations"));
        }
    }

    private static void Attribute(List<FieldError> errors, FieldPath path, JsonObject value)
    {
        Validating.Optional(errors, path, value, "version",
            static v => SemanticVersion.Parse(v) is null ? ["must be a string compatible with semver.org spec 2.0.0"] : []);
        errors.AddRange(((string[])["string", "version"]).Where(f => Encoding.UTF8.GetByteCount(value.Text(f)) > TextBytesMax)
            .Select(f => FieldError.TooLong(path.Child(f), TextBytesMax)));
        if (Values.Count(v => value.Has(v.Field)) is not 1 and var count)
        {
            // Upstream's message shows the Go field names of its internal type.
            JsonObject shown = new(Values.Select(v => KeyValuePair.Create(v.Shown, value[v.Field]?.DeepClone())));
            errors.Add(FieldError.Invalid(path, count == 0 ? "" : (object)shown, "exactly one value must be specified"));
        }
    }

    /// <summary>Validates the counter sets that a slice shares, or those that a device consumes from.</summary>
    private static void CounterSets(List<FieldError> errors, FieldPath path, JsonObject holder, string list, string key, int setsMax) =>
        ListValidation.Objects(errors, path, holder, list, setsMax, (set, at) =>
        {
            DeviceNames.Label(errors, at.Child(key), set.Text(key));
            JsonObject counters = set.Object("counters") ?? [];
            if (counters.Count is 0 or > CountersMax)
            {
                errors.Add(counters.Count == 0 ? FieldError.Required(at.Child("counters"), "")
                    : FieldError.TooMany(at.Child("counters"), counters.Count, CountersMax));
                return;
            }

            foreach ((string name, _) in counters)
            {
                DeviceNames.Label(errors, at.Child("counters"), name);
            }
        }, set => set.Text(key));
}
