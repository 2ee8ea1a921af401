using Kapell.Machinery;

namespace Kapell.Kinds.Resources.Resource;

/// <summary>Validates the names that the DRA kinds share: of pools, devices, attributes and capacities.</summary>
/// <remarks>Kubernetes: pkg/apis/resource/validation validatePoolName, validateQualifiedName</remarks>
internal static class DeviceNames
{
    private const int PoolMax = 253;
    private const int IdentifierMax = 32;

    public static void Pool(List<FieldError> errors, FieldPath path, string name)
    {
        if (name.Length > PoolMax)
        {
            errors.Add(FieldError.TooLong(path, PoolMax));
        }

        Validating.RequiredName(errors, path, name, static n => [.. n.Split('/').SelectMany(Names.IsDns1123Subdomain)]);
    }

    /// <summary>Validates the name of a device, request or counter.</summary>
    public static void Label(List<FieldError> errors, FieldPath path, string name) =>
        Validating.RequiredName(errors, path, name, Names.IsDns1123Label);

    /// <summary>Validates the name of an attribute or capacity: a C identifier with an optional domain, as in <c>a.io/model</c>.</summary>
    public static void Qualified(List<FieldError> errors, FieldPath path, string name)
    {
        string[] parts = name.Split('/');
        if (parts.Length > 2)
        {
            return; // Upstream does not validate a name with several slashes.
        }

        if (parts is ["", _])
        {
            errors.Add(FieldError.Invalid(path, "", "the domain must not be empty"));
        }
        else if (parts is [var domain, _])
        {
            Validating.CsiDriver(errors, path, domain);
        }

        errors.AddRange(parts is [_, ""] ? [FieldError.Invalid(path, "", "the name must not be empty")]
            : parts[^1].Length > IdentifierMax ? [FieldError.TooLong(path, IdentifierMax)]
            : Names.IsCIdentifier(parts[^1]).Select(m => FieldError.Invalid(path, parts[^1], m)));
    }

    /// <summary>Like <see cref="Qualified"/>, but the domain is required.</summary>
    public static void FullyQualified(List<FieldError> errors, FieldPath path, string name)
    {
        Qualified(errors, path, name);
        if (!name.Contains('/', StringComparison.Ordinal))
        {
            errors.Add(FieldError.Invalid(path, name, "a fully qualified name must be a domain and a name separated by a slash"));
        }
    }
}
