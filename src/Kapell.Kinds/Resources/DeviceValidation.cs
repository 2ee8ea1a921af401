using System.Text.Json.Nodes;
using Kapell.Cel.Functions;
using Kapell.Machinery;

namespace Kapell.Kinds.Resources;

/// <summary>Validates the attributes and capacities of a device in a ResourceSlice.</summary>
/// <remarks>Kubernetes: pkg/apis/resource/validation validateDeviceAttribute, validateQualifiedName</remarks>
internal static class DeviceValidation
{
    private const int NameMax = 32;
    private const int TextMax = 64;
    private const int DomainMax = 63;
    private static readonly (string Field,
        string Shown)[] Values = [("int", "IntValue"), ("bool", "BoolValue"), ("string", "StringValue"), ("version", "VersionValue")];

    public static void Facts(List<FieldError> errors, JsonObject device, FieldPath path)
    {
        foreach (string name in device.Object("capacity")?.Select(static c => c.Key) ?? [])
        {
            Name(errors, name, path.Child("capacity").Key(name));
        }

        foreach ((string name, JsonNode? value) in device.Object("attributes") ?? [])
        {
            FieldPath at = path.Child("attributes").Key(name);
            Name(errors, name, at);
            Attribute(errors, value as JsonObject ?? [], at);
        }
    }

    private static void Attribute(List<FieldError> errors, JsonObject value, FieldPath path)
    {
        if (value.Has("version") && SemanticVersion.Parse(value.Text("version")) is null)
        {
            errors.Add(FieldError.Invalid(path.Child("version"), value.Text("version"),
                "must be a string compatible with semver.org spec 2.0.0"));
        }

        if (value.Text("string").Length > TextMax)
        {
            errors.Add(FieldError.TooLong(path.Child("string"), TextMax));
        }

        int count = Values.Count(v => value.Has(v.Field));
        if (count == 0)
        {
            errors.Add(FieldError.Required(path, "exactly one value must be specified"));
        }
        else if (count > 1)
        {
            // Upstream's message shows the Go field names of its internal type.
            JsonObject shown = new(Values.Select(v => KeyValuePair.Create(v.Shown, value[v.Field]?.DeepClone())));
            errors.Add(FieldError.Invalid(path, shown, "exactly one value must be specified"));
        }
    }

    /// <summary>
    /// The name of an attribute or capacity: a C identifier, with or without a domain before it, as in <c>gpu.example.com/model</c>.
    /// </summary>
    private static void Name(List<FieldError> errors, string name, FieldPath path)
    {
        if (name.Count(static c => c == '/') > 1)
        {
            return; // Upstream does not validate a name with several slashes.
        }

        int slash = name.IndexOf('/', StringComparison.Ordinal);
        string plain = name[(slash + 1)..];
        if (slash >= 0)
        {
            string domain = name[..slash];
            errors.AddRange(domain.Length == 0 ? [FieldError.Required(path, "the domain must not be empty")]
                : domain.Length > DomainMax ? [FieldError.TooLong(path, DomainMax)]
                : Names.IsDns1123Subdomain(domain).Select(m => FieldError.Invalid(path, domain, m)));
        }

        errors.AddRange(plain.Length == 0 ? [FieldError.Required(path, "name required")]
            : plain.Length > NameMax ? [FieldError.TooLong(path, NameMax)]
            : Names.IsCIdentifier(plain).Select(m => FieldError.Invalid(path, plain, m)));
    }
}
