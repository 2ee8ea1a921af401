using System.Text;
using System.Text.Json.Nodes;
using Kapell.Cel;
using Kapell.Cel.Types;
using Kapell.Kinds.Pods;
using Kapell.Machinery;

namespace Kapell.Kinds.Resources.Resource;

/// <summary>Validates the requests of ResourceClaims, and the selectors and configurations that DeviceClasses have too.</summary>
/// <remarks>Kubernetes: pkg/apis/resource/validation validateDeviceClaim, validateDeviceClassSpec</remarks>
internal static class DeviceClaimSpecValidation
{
    /// <summary>The limit of requests, constraints, configurations, selectors and allocation results.</summary>
    public const int ItemsMax = 32;

    private const int SubrequestsMax = 8;
    private const int TextBytesMax = 10 * 1024;
    private static readonly CostScope Device = new(CelEnvironment.Devices.Variables["device"]);

    public static List<FieldError> Class(JsonObject o)
    {
        List<FieldError> errors = [];
        JsonObject? spec = o.Object("spec");
        FieldPath path = FieldPath.New("spec");
        Selectors(errors, path, spec);
        ListValidation.Objects(errors, path, spec, "config", ItemsMax, (config, at) => Opaque(errors, at, config));
        Validating.Optional(errors, path, spec, "extendedResourceName",
            static n => ResourceValidation.IsExtended(n) ? [] : ["must be a valid extended resource name"]);
        return errors;
    }

    /// <summary>Validates the spec of a claim, which is at <paramref name="specPath"/>.</summary>
    public static List<FieldError> Claim(JsonObject? spec, FieldPath specPath)
    {
        List<FieldError> errors = [];
        JsonObject? devices = spec.Object("devices");
        FieldPath path = specPath.Child("devices");
        HashSet<string> requests = RequestNames(spec);
        ListValidation.Objects(errors, path, devices, "requests", ItemsMax, (r, at) => Request(errors, at, r), static r => r.Text("name"));
        ListValidation.Objects(errors, path, devices, "constraints", ItemsMax, (constraint, at) =>
        {
            References(errors, at, constraint, requests);
            if (((string[])["matchAttribute", "distinctAttribute"]).Where(constraint.Has).ToArray() is [var field])
            {
                DeviceNames.FullyQualified(errors, at.Child(field), constraint.Text(field));
            }
            else
            {
                errors.Add(FieldError.Required(at, "exactly one of \"matchAttribute\" or \"distinctAttribute\" is required"));
            }
        });
        ListValidation.Objects(errors, path, devices, "config", ItemsMax, (config, at) => Configuration(errors, at, config, requests));
        return errors;
    }

    /// <summary>Returns the names by which a claim's requests can be referred to: <c>request</c> and <c>request/subrequest</c>.</summary>
    public static HashSet<string> RequestNames(JsonObject? spec) =>
    [
        .. spec.Object("devices").Items("requests")
            .SelectMany(static r => r.Items("firstAvailable").Select(s => $"{r.Text("name")}/{s.Text("name")}").Append(r.Text("name"))),
    ];

    public static void Reference(List<FieldError> errors, FieldPath path, string name, HashSet<string> requests) =>
        Validating.Messages(errors, path, name, requests.Contains(name) ? []
            : ["must be the name of a request in the claim or the name of a request and a subrequest separated by '/'"]);

    /// <summary>Validates a driver configuration for some of a claim's requests.</summary>
    public static void Configuration(List<FieldError> errors, FieldPath path, JsonObject config, HashSet<string> requests)
    {
        References(errors, path, config, requests);
        Opaque(errors, path, config);
    }

    /// <summary>Validates data that only a driver understands: a JSON object of limited size.</summary>
    public static void DriverData(List<FieldError> errors, FieldPath path, JsonNode? data) => errors.AddRange(data switch
    {
        null => [FieldError.Required(path, "")],
        JsonObject value => JsonBytes.Of(value).Length > TextBytesMax ? [FieldError.TooLong(path, TextBytesMax)] : [],
        _ => (FieldError[])[FieldError.Invalid(path, "<value omitted>", "must be a valid JSON object")],
    });

    private static void References(List<FieldError> errors, FieldPath path, JsonObject holder, HashSet<string> requests) =>
        ListValidation.Set(errors, path, holder, "requests", ItemsMax, (name, at) => Reference(errors, at, name, requests));

    private static void Opaque(List<FieldError> errors, FieldPath path, JsonObject config)
    {
        if (config.Object("opaque") is not { } opaque)
        {
            errors.Add(FieldError.Required(path.Child("opaque"), ""));
            return;
        }

        Validating.CsiDriver(errors, path.Child("opaque", "driver"), opaque.Text("driver"));
        DriverData(errors, path.Child("opaque", "parameters"), opaque["parameters"]);
    }

    private static void Request(List<FieldError> errors, FieldPath path, JsonObject request)
    {
        const string OneOf = "exactly one of `exactly` or `firstAvailable` is required";
        DeviceNames.Label(errors, path.Child("name"), request.Text("name"));
        if (request.Has("exactly") == request.HasItems("firstAvailable"))
        {
            errors.Add(request.Has("exactly") ? FieldError.Invalid(path, null, OneOf + ", but multiple fields are set")
                : FieldError.Required(path, OneOf));
            return;
        }

        if (request.Object("exactly") is { } exact)
        {
            Devices(errors, path.Child("exactly"), exact);
        }

        ListValidation.Objects(errors, path, request, "firstAvailable", SubrequestsMax, (subrequest, at) =>
        {
            DeviceNames.Label(errors, at.Child("name"), subrequest.Text("name"));
            Devices(errors, at, subrequest);
        }, static s => s.Text("name"));
    }

    /// <summary>Validates the fields that an exact request and a subrequest share.</summary>
    private static void Devices(List<FieldError> errors, FieldPath path, JsonObject request)
    {
        Validating.RequiredName(errors, path.Child("deviceClassName"), request.Text("deviceClassName"), Names.IsDns1123Subdomain);
        Selectors(errors, path, request);
        string mode = request.Text("allocationMode");
        long count = request.Long("count");
        Validating.OneOf(errors, path.Child("allocationMode"), mode, "All", "ExactCount");
        if ((mode == "ExactCount" && count <= 0) || (mode == "All" && count != 0))
        {
            errors.Add(FieldError.Invalid(path.Child("count"), count,
                mode == "All" ? "must not be specified when allocationMode is 'All'" : "must be greater than zero"));
        }

        DeviceTaints.Tolerations(errors, path, request);
    }

    private static void Selectors(List<FieldError> errors, FieldPath path, JsonObject? holder) =>
        ListValidation.Objects(errors, path, holder, "selectors", ItemsMax, (selector, at) =>
        {
            string expression = selector.Object("cel").Text("expression");
            FieldPath field = selector.Has("cel") ? at.Child("cel", "expression") : at.Child("cel");
            if (Encoding.UTF8.GetByteCount(expression) > TextBytesMax)
            {
                errors.Add(FieldError.TooLong(field, TextBytesMax));
                return;
            }

            if (ExpressionFault(field, expression) is { } fault)
            {
                errors.Add(fault);
            }
        });

    private static FieldError? ExpressionFault(FieldPath path, string expression)
    {
        if (expression.Length == 0)
        {
            return FieldError.Required(path, "");
        }

        try
        {
            CelProgram program = CelEnvironment.Devices.Compile(expression);
            if (program.Kind != "bool" && program.Type != StaticType.Attribute)
            {
                return FieldError.Invalid(path, expression, $"must evaluate to bool or the unknown type, not {program.Type}");
            }

            return program.EstimateCost(Device) > CelProgram.CallCostMax
                ? FieldError.Forbidden(path, "too complex, exceeds cost limit") : null;
        }
        catch (CelException e)
        {
            return FieldError.Invalid(path, expression, "compilation failed: " + e.Message);
        }
    }
}
