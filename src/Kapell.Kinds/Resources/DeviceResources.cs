using System.Text.Json.Nodes;
using Kapell.ApiServer.Registry;
using Kapell.ApiServer.Tables;
using Kapell.Cel;
using Kapell.Machinery;

namespace Kapell.Kinds.Resources;

/// <summary>resource.k8s.io/v1: the resources of dynamic resource allocation (DRA).</summary>
/// <remarks>Kubernetes: pkg/apis/resource</remarks>
internal static class DeviceResources
{
    private const string Group = "resource.k8s.io";
    private static readonly Dictionary<string, CelDeclaration> Device = new() { ["device"] = CelDeclaration.Any };
    private static readonly FieldPath Spec = FieldPath.New("spec");

    public static ResourceDefinition Class { get; } = new()
    {
        Group = Group,
        Version = "v1",
        Kind = "DeviceClass",
        Plural = "deviceclasses",
        Singular = "deviceclass",
        Namespaced = false,
        SchemaName = "io.k8s.api.resource.v1.DeviceClass",
        StorageKey = "deviceclasses",
        PrepareForCreate = static (o, _) => o.ObjectOrNew("metadata")["generation"] = 1L,
        PrepareForUpdate = static (updated, old, _) => Strategies.CountGeneration(updated, old, updated["spec"].SameAs(old["spec"])),
        Validate = static o =>
        {
            List<FieldError> errors = [];
            Selectors(errors, o.Object("spec"), Spec);
            Settings(errors, o.Object("spec"), Spec);
            return errors;
        },
        Columns = [Columns.Name, Columns.Age],
        Row = static (o, now) => [Columns.NameOf(o), HumanDuration.Age(o, now)],
    };

    public static ResourceDefinition Claim { get; } = new()
    {
        Group = Group,
        Version = "v1",
        Kind = "ResourceClaim",
        Plural = "resourceclaims",
        Singular = "resourceclaim",
        Namespaced = true,
        SchemaName = "io.k8s.api.resource.v1.ResourceClaim",
        StorageKey = "resourceclaims",
        Default = static o => DefaultClaim(o.Object("spec")),
        PrepareForCreate = Strategies.CreateWithEmptyStatus,
        PrepareForUpdate = Strategies.UpdateWithoutStatus,
        Validate = static o =>
        {
            List<FieldError> errors = [];
            Devices(errors, o.Object("spec", "devices"), Spec.Child("devices"));
            return errors;
        },
        ValidateUpdate = static (updated, old) => Fixed(updated, old),
        Subresources = [Strategies.Status("resource.k8s.io/v1 ResourceClaim")],
        Columns = [Columns.Name, Columns.Text("State", "Whether devices are allocated and reserved for pods."), Columns.Age],
        Row = static (o, now) =>
        [
            Columns.NameOf(o),
            o.Get("metadata").Has("deletionTimestamp") ? "deleted"
                : string.Join(',', new[] { o.Get("status").Has("allocation") ? "allocated" : "pending",
                    o.Get("status").Items("reservedFor").Any() ? "reserved" : "" }.Where(static s => s.Length > 0)),
            HumanDuration.Age(o, now),
        ],
    };

    public static ResourceDefinition Template { get; } = new()
    {
        Group = Group,
        Version = "v1",
        Kind = "ResourceClaimTemplate",
        Plural = "resourceclaimtemplates",
        Singular = "resourceclaimtemplate",
        Namespaced = true,
        SchemaName = "io.k8s.api.resource.v1.ResourceClaimTemplate",
        StorageKey = "resourceclaimtemplates",
        Default = static o =>
        {
            o.ObjectOrNew("spec").ObjectOrNew("metadata");
            DefaultClaim(o.Object("spec", "spec"));
        },
        Validate = static o =>
        {
            List<FieldError> errors = [];
            Devices(errors, o.Object("spec", "spec", "devices"), Spec.Child("spec", "devices"));
            return errors;
        },
        ValidateUpdate = static (updated, old) => Fixed(updated, old),
        Columns = [Columns.Name, Columns.Age],
        Row = static (o, now) => [Columns.NameOf(o), HumanDuration.Age(o, now)],
    };

    public static ResourceDefinition Slice { get; } = new()
    {
        Group = Group,
        Version = "v1",
        Kind = "ResourceSlice",
        Plural = "resourceslices",
        Singular = "resourceslice",
        Namespaced = false,
        SchemaName = "io.k8s.api.resource.v1.ResourceSlice",
        StorageKey = "resourceslices",
        PrepareForCreate = static (o, _) => o.ObjectOrNew("metadata")["generation"] = 1L,
        PrepareForUpdate = static (updated, old, _) => Strategies.CountGeneration(updated, old, updated["spec"].SameAs(old["spec"])),
        SelectableFields = new Dictionary<string, Func<System.Text.Json.JsonElement, string>>
        {
            ["spec.nodeName"] = static o => o.Get("spec").Text("nodeName"),
            ["spec.driver"] = static o => o.Get("spec").Text("driver"),
        },
        Validate = ValidateSlice,
        ValidateUpdate = ValidateSliceUpdate,
        Columns =
        [
            Columns.Name, Columns.Text("Node", "The node that has the devices."),
            Columns.Text("Driver", "The driver that manages the devices."),
            Columns.Text("Pool", "The resource pool of the devices."), Columns.Age,
        ],
        Row = static (o, now) =>
        [
            Columns.NameOf(o), o.Get("spec").Text("nodeName"), o.Get("spec").Text("driver"), o.Get("spec", "pool").Text("name"),
            HumanDuration.Age(o, now),
        ],
    };

    private static void DefaultClaim(JsonObject? spec)
    {
        foreach (JsonObject request in spec.Object("devices").Items("requests"))
        {
            foreach (JsonObject one in request.Items("firstAvailable").Concat(request.Object("exactly") is { } exact ? [exact] : []))
            {
                foreach (JsonObject toleration in one.Items("tolerations"))
                {
                    toleration.DefaultText("operator", "Equal");
                }

                one.DefaultText("allocationMode", "ExactCount");
                if (one.Text("allocationMode") == "ExactCount" && one.Long("count") == 0)
                {
                    one["count"] = 1L;
                }
            }
        }
    }

    private static List<FieldError> Fixed(JsonObject updated, JsonObject old)
    {
        List<FieldError> errors = [];
        Validating.Immutable(errors, Spec, updated["spec"], old["spec"]);
        return errors;
    }

    private static void Devices(List<FieldError> errors, JsonObject? devices, FieldPath path)
    {
        HashSet<string> names = new(StringComparer.Ordinal);
        int i = 0;
        foreach (JsonObject request in devices.Items("requests"))
        {
            FieldPath at = path.Child("requests").Index(i++);
            string name = request.Text("name");
            Validating.RequiredName(errors, at.Child("name"), name, Names.IsDns1123Label);
            if (!names.Add(name))
            {
                errors.Add(FieldError.Duplicate(at, name));
            }

            names.UnionWith(request.Items("firstAvailable").Select(s => $"{name}/{s.Text("name")}"));
            if (request.Has("exactly") == request.HasItems("firstAvailable"))
            {
                errors.Add(request.Has("exactly")
                    ? FieldError.Invalid(at, null, "exactly one of `exactly` or `firstAvailable` is required, but multiple fields are set")
                    : FieldError.Required(at, "exactly one of `exactly` or `firstAvailable` is required"));
                continue;
            }

            if (request.Object("exactly") is { } exact)
            {
                Request(errors, exact, at.Child("exactly"));
            }

            int n = 0;
            foreach (JsonObject one in request.Items("firstAvailable"))
            {
                Request(errors, one, at.Child("firstAvailable").Index(n++));
            }
        }

        Constraints(errors, devices, path, names);
        Settings(errors, devices, path);
    }

    /// <summary>Validates the opaque driver configurations: each needs a driver name and parameters.</summary>
    private static void Settings(List<FieldError> errors, JsonObject? holder, FieldPath path)
    {
        int i = 0;
        foreach (JsonObject setting in holder.Items("config"))
        {
            FieldPath at = path.Child("config").Index(i++).Child("opaque");
            if (setting.Object("opaque") is not { } opaque)
            {
                errors.Add(FieldError.Required(at, ""));
                continue;
            }

            Validating.CsiDriver(errors, at.Child("driver"), opaque.Text("driver"));
            if (!opaque.Has("parameters"))
            {
                errors.Add(FieldError.Required(at.Child("parameters"), ""));
            }
        }
    }

    /// <summary>Validates a claim's constraints (attributes that devices must share) and the request names that they refer to.</summary>
    private static void Constraints(List<FieldError> errors, JsonObject? devices, FieldPath path, HashSet<string> names)
    {
        foreach (string list in (string[])["constraints", "config"])
        {
            int i = 0;
            foreach (JsonObject one in devices.Items(list))
            {
                FieldPath at = path.Child(list).Index(i++);
                string[] requests = [.. one.Texts("requests")];
                for (int r = 0; r < requests.Length; r++)
                {
                    if (Array.IndexOf(requests, requests[r]) < r)
                    {
                        errors.Add(FieldError.Duplicate(at.Child("requests").Index(r), requests[r]));
                    }
                    else if (!names.Contains(requests[r]))
                    {
                        errors.Add(FieldError.Invalid(at.Child("requests").Index(r), requests[r],
                            "must be the name of a request in the claim or the name of a request and a subrequest separated by '/'"));
                    }
                }

                if (list == "constraints" && !one.Has("matchAttribute") && !one.Has("distinctAttribute"))
                {
                    errors.Add(FieldError.Required(at.Child("matchAttribute"), ""));
                }

                if (one.Has("matchAttribute") && one.Text("matchAttribute") is var attribute
                    && !attribute.Contains('/', StringComparison.Ordinal))
                {
                    FieldPath name = at.Child("matchAttribute");
                    errors.Add(attribute.Length == 0 ? FieldError.Required(name, "name required")
                        : FieldError.Invalid(name, attribute, "must include a domain"));
                }
            }
        }
    }

    private static void Request(List<FieldError> errors, JsonObject request, FieldPath path)
    {
        Validating.RequiredName(errors, path.Child("deviceClassName"), request.Text("deviceClassName"), Names.IsDns1123Subdomain);
        Validating.OneOf(errors, path.Child("allocationMode"), request.Text("allocationMode"), "All", "ExactCount");
        if (request.Text("allocationMode") == "ExactCount" && request.LongOrNull("count") is <= 0 and var count)
        {
            errors.Add(FieldError.Invalid(path.Child("count"), count, "must be greater than zero"));
        }

        Selectors(errors, request, path);
    }

    private static void Selectors(List<FieldError> errors, JsonObject? holder, FieldPath path)
    {
        int i = 0;
        foreach (JsonObject selector in holder.Items("selectors"))
        {
            FieldPath at = path.Child("selectors").Index(i++).Child("cel");
            string expression = selector.Object("cel").Text("expression");
            if (expression.Length == 0)
            {
                errors.Add(FieldError.Required(selector.Has("cel") ? at.Child("expression") : at, ""));
                continue;
            }

            try
            {
                if (CelProgram.Compile(expression, Device).Kind is var kind and not ("" or "bool"))
                {
                    errors.Add(FieldError.Invalid(at.Child("expression"), expression,
                        $"must evaluate to bool or the unknown type, not {kind}"));
                }
            }
            catch (CelException e)
            {
                errors.Add(FieldError.Invalid(at.Child("expression"), expression, "compilation failed: " + e.Message));
            }
        }
    }

    private static List<FieldError> ValidateSliceUpdate(JsonObject updated, JsonObject old)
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

    private static List<FieldError> ValidateSlice(JsonObject o)
    {
        List<FieldError> errors = [];
        JsonObject? spec = o.Object("spec");
        Validating.RequiredName(errors, Spec.Child("driver"), spec.Text("driver"),
            static n => Names.IsDns1123Subdomain(n.ToLowerInvariant()));
        Validating.RequiredName(errors, Spec.Child("pool", "name"), spec.Object("pool").Text("name"),
            static n => [.. n.Split('/').SelectMany(Names.IsDns1123Subdomain)]);
        if (spec.Text("nodeName") is { Length: > 0 } node)
        {
            Validating.Messages(errors, Spec.Child("nodeName"), node, Names.IsDns1123Subdomain(node));
        }

        if (spec.Object("pool").LongOrNull("generation") is < 0 and var generation)
        {
            errors.Add(FieldError.Invalid(Spec.Child("pool", "generation"), generation, "must be greater than or equal to zero"));
        }

        if (spec.BoolOrNull("allNodes") == false)
        {
            errors.Add(FieldError.Invalid(Spec.Child("allNodes"), false, "must be either unset or set to true"));
        }

        if (spec.Object("pool").Long("resourceSliceCount") is <= 0 and var count)
        {
            errors.Add(FieldError.Invalid(Spec.Child("pool", "resourceSliceCount"), count, "must be greater than zero"));
        }

        int places = new[] { spec.Text("nodeName").Length > 0, spec.Has("nodeSelector"), spec.Bool("allNodes"),
            spec.Bool("perDeviceNodeSelection") }.Count(static p => p);
        if (places != 1)
        {
            errors.Add(places == 0
                ? FieldError.Required(Spec, "exactly one of `nodeName`, `nodeSelector`, `allNodes`, `perDeviceNodeSelection` is required")
                : FieldError.Invalid(Spec, null,
                    "exactly one of `nodeName`, `nodeSelector`, `allNodes`, `perDeviceNodeSelection` is required, but multiple fields are "
                        + "set"));
        }

        HashSet<string> names = new(StringComparer.Ordinal);
        int i = 0;
        foreach (JsonObject device in spec.Items("devices"))
        {
            string name = device.Text("name");
            DeviceValidation.Facts(errors, device, Spec.Child("devices").Index(i));
            FieldPath at = Spec.Child("devices").Index(i++).Child("name");
            Validating.RequiredName(errors, at, name, Names.IsDns1123Label);
            if (!names.Add(name))
            {
                errors.Add(FieldError.Duplicate(at, name));
            }
        }

        return errors;
    }
}
