using System.Globalization;
using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Machinery;

namespace Kapell.Kinds;

/// <summary>Validation checks that many kinds share, with upstream's error messages.</summary>
/// <remarks>Kubernetes: k8s.io/apimachinery/pkg/api/validation, pkg/apis/core/validation</remarks>
internal static class Validating
{
    public const string NotNegative = "must be greater than or equal to 0";
    public const string FieldIsImmutable = "field is immutable";
    private const int CsiDriverCharsMax = 63;
    private const string BadIP = "must be a valid IP address, (e.g. 10.9.8.7 or 2001:db8::ffff)";

    public static void NotNegativeNumber(List<FieldError> errors, FieldPath path, JsonObject? o, string name)
    {
        if (o.LongOrNull(name) is < 0 and var value)
        {
            errors.Add(FieldError.Invalid(path.Child(name), value, NotNegative));
        }
    }

    public static void OneOf(List<FieldError> errors, FieldPath path, string value, params ReadOnlySpan<string> supported)
    {
        if (!supported.Contains(value))
        {
            string[] sorted = supported.ToArray();
            Array.Sort(sorted, StringComparer.Ordinal);
            errors.Add(FieldError.NotSupported(path, value, sorted));
        }
    }

    public static void Immutable(List<FieldError> errors, FieldPath path, JsonNode? value, JsonNode? old)
    {
        if (!value.SameAs(old))
        {
            errors.Add(FieldError.Invalid(path, value, FieldIsImmutable));
        }
    }

    public static List<FieldError> SpecIsImmutable(JsonObject updated, JsonObject old)
    {
        List<FieldError> errors = [];
        Immutable(errors, FieldPath.New("spec"), updated["spec"], old["spec"]);
        return errors;
    }

    public static void Messages(List<FieldError> errors, FieldPath path, string value, IReadOnlyList<string> messages) =>
        ObjectMetaValidation.AddInvalid(errors, path, value, messages);

    /// <summary>Validates a required name with the given format rule.</summary>
    public static void RequiredName(List<FieldError> errors, FieldPath path, string value, Func<string, IReadOnlyList<string>> rule)
    {
        if (value.Length == 0)
        {
            errors.Add(FieldError.Required(path, ""));
        }
        else
        {
            Messages(errors, path, value, rule(value));
        }
    }

    public static void CsiDriver(List<FieldError> errors, FieldPath path, string name)
    {
        if (name.Length > CsiDriverCharsMax)
        {
            errors.Add(FieldError.TooLong(path, CsiDriverCharsMax));
        }

        RequiredName(errors, path, name, static n => Names.IsDns1123Subdomain(n.ToLowerInvariant()));
    }

    /// <summary>Validates a required name that must be a valid URL path segment.</summary>
    public static void PathSegment(List<FieldError> errors, FieldPath path, JsonObject? o, string name)
    {
        RequiredName(errors, path.Child(name), o.Text(name), Names.IsPathSegment);
    }

    /// <summary>Validates an optional field with the given rule; an empty string is validated too.</summary>
    public static void Optional(List<FieldError> errors, FieldPath path, JsonObject? o, string name,
        Func<string, IReadOnlyList<string>> rule)
    {
        if (o.Has(name))
        {
            Messages(errors, path.Child(name), o.Text(name), rule(o.Text(name)));
        }
    }

    public static void RequiredText(List<FieldError> errors, FieldPath path, JsonObject? o, string name)
    {
        if (o.Text(name).Length == 0)
        {
            errors.Add(FieldError.Required(path.Child(name), ""));
        }
    }

    /// <summary>Validates a field with the given rule, unless it is absent or empty.</summary>
    public static void UnlessEmpty(List<FieldError> errors, FieldPath path, JsonObject? o, string name,
        Func<string, IReadOnlyList<string>> rule)
    {
        if (o.Text(name) is { Length: > 0 } value)
        {
            Messages(errors, path.Child(name), value, rule(value));
        }
    }

    public static void InRange(List<FieldError> errors, FieldPath path, JsonObject? o, string name, long min, long max)
    {
        if (o.LongOrNull(name) is { } value)
        {
            errors.AddRange(Names.IsInRange(value, min, max).Select(m => FieldError.Invalid(path.Child(name), value, m)));
        }
    }

    public static void NotTooLong(List<FieldError> errors, FieldPath path, JsonObject? o, string name, int bytesMax)
    {
        if (Encoding.UTF8.GetByteCount(o.Text(name)) > bytesMax)
        {
            errors.Add(FieldError.TooLong(path.Child(name), bytesMax));
        }
    }

    /// <summary>Limits the total size of the keys and values of a map of strings.</summary>
    public static void MapNotTooLarge(List<FieldError> errors, FieldPath path, JsonObject? o, string name, int bytesMax)
    {
        if (o.TextMap(name).Sum(static p => Encoding.UTF8.GetByteCount(p.Key) + Encoding.UTF8.GetByteCount(p.Value)) > bytesMax)
        {
            errors.Add(FieldError.TooLong(path.Child(name), bytesMax));
        }
    }

    /// <summary>Parses an annotation that holds JSON. Returns null if it is absent, empty or reported as invalid.</summary>
    public static T? JsonAnnotation<T>(List<FieldError> errors, FieldPath path, string key, string? text)
        where T : JsonNode
    {
        if (string.IsNullOrEmpty(text))
        {
            return null;
        }

        try
        {
            JsonNode? value = JsonNode.Parse(text, documentOptions: new JsonDocumentOptions { AllowDuplicateProperties = false });
            _ = value?.ToJsonString(); // Strings are decoded lazily, and one with half a surrogate pair throws.
            if (value is null or T)
            {
                return (T?)value;
            }

            errors.Add(FieldError.Invalid(path, key, $"json: cannot unmarshal {value.GetValueKind().ToString().ToLowerInvariant()}"));
        }
        catch (Exception e) when (e is JsonException or InvalidOperationException)
        {
            errors.Add(FieldError.Invalid(path, key, e.Message));
        }

        return null;
    }

    /// <summary>Refuses a valid IPv6 address or CIDR that is not written as RFC 5952 says.</summary>
    public static void CanonicalIPv6(List<FieldError> errors, FieldPath path, string value)
    {
        string address = value.Split('/')[0];
        if (IsIP(address, out bool v6) && v6 && AddressOf(address).ToString() != address)
        {
            errors.Add(FieldError.Invalid(path, value, $"must be in canonical form (\"{AddressOf(address)}{value[address.Length..]}\")"));
        }
    }

    public static void NotNegativeIntOrPercent(List<FieldError> errors, FieldPath path, JsonNode? value)
    {
        if (value.AsLong() is { } number)
        {
            if (number < 0)
            {
                errors.Add(FieldError.Invalid(path, number, NotNegative));
            }
        }
        else if (value.AsText() is { } text)
        {
            Messages(errors, path, text, Names.IsPercent(text));
        }
    }

    public static void NotOver100Percent(List<FieldError> errors, FieldPath path, JsonNode? value)
    {
        if (PercentOf(value) > 100)
        {
            errors.Add(FieldError.Invalid(path, value.AsText(), "must not be greater than 100%"));
        }
    }

    /// <summary>Returns the number of an int-or-percent value, without the percent sign; 0 if it is neither.</summary>
    public static long IntOrPercentValue(JsonNode? value) => value.AsLong() ?? PercentOf(value) ?? 0;

    /// <summary>Reports an error unless the selector is valid and matches the template's labels.</summary>
    public static void SelectorMatches(List<FieldError> errors, FieldPath labelsPath, JsonObject? selector, JsonObject? labels)
    {
        Dictionary<string, string> map = labels?.ToDictionary(p => p.Key, p => p.Value.AsText() ?? "", StringComparer.Ordinal) ?? [];
        if (!TrySelector(selector, out LabelSelector parsed) || !parsed.Matches(map))
        {
            errors.Add(FieldError.Invalid(labelsPath, labels, "`selector` does not match template `labels`"));
        }
    }

    public static bool TrySelector(JsonObject? selector, out LabelSelector parsed)
    {
        if (selector is null)
        {
            parsed = LabelSelector.Nothing;
            return true;
        }

        using JsonDocument document = JsonDocument.Parse(JsonBytes.Of(selector));
        return LabelSelector.TryFromJson(document.RootElement, out parsed, out _);
    }

    public static bool IsEmptySelector(JsonObject selector) =>
        selector.Object("matchLabels") is not { Count: > 0 } && !selector.HasItems("matchExpressions");

    /// <summary>Validates an IP address, and refuses ambiguous forms: leading zeros and IPv4-mapped IPv6 addresses.</summary>
    /// <remarks>Kubernetes: k8s.io/apimachinery/pkg/util/validation IsValidIPForLegacyField</remarks>
    public static void IP(List<FieldError> errors, FieldPath path, string value) => Messages(errors, path, value,
        !IsIP(value, out _) ? [BadIP]
        : HasLeadingZeros(value) ? ["must not have leading 0s"]
        : AddressOf(value).IsIPv4MappedToIPv6 ? ["must not be an IPv4-mapped IPv6 address"]
        : []);

    /// <summary>Validates the CIDR of a network, as strictly as <see cref="IP"/>.</summary>
    /// <remarks>Kubernetes: k8s.io/apimachinery/pkg/util/validation IsValidCIDRForLegacyField</remarks>
    public static void Cidr(List<FieldError> errors, FieldPath path, string value) => Messages(errors, path, value,
        !TryCidr(value, out System.Net.IPNetwork network) ? ["must be a valid CIDR value, (e.g. 10.9.8.0/24 or 2001:db8::/64)"]
        : value.Split('/').Any(HasLeadingZeros) ? ["must not have leading 0s in IP or prefix length"]
        : AddressOf(value.Split('/')[0]) is var address && address.IsIPv4MappedToIPv6 ? ["must not have an IPv4-mapped IPv6 address"]
        : !address.Equals(network.BaseAddress) ? ["must not have bits set beyond the prefix length"]
        : []);

    /// <summary>Validates an address with the prefix length of its network, in canonical form.</summary>
    /// <remarks>Kubernetes: k8s.io/apimachinery/pkg/util/validation IsValidInterfaceAddress</remarks>
    public static void InterfaceAddress(List<FieldError> errors, FieldPath path, string value) => Messages(errors, path, value,
        !TryCidr(value, out System.Net.IPNetwork network) ? ["must be a valid address in CIDR form, (e.g. 10.9.8.7/24 or 2001:db8::1/64)"]
        : $"{AddressOf(value.Split('/')[0])}/{network.PrefixLength}" is var canonical && canonical != value
            ? [$"must be in canonical form (\"{canonical}\")"]
        : []);

    /// <summary>Parses a CIDR and clears its host bits.</summary>
    public static bool TryCidr(string value, out System.Net.IPNetwork network)
    {
        network = default;
        string[] parts = value.Split('/');
        if (parts.Length != 2 || !IsIP(parts[0], out bool v6) || parts[1].Length is < 1 or > 3 || !parts[1].All(char.IsAsciiDigit)
            || int.Parse(parts[1], CultureInfo.InvariantCulture) is var length && length > (v6 ? 128 : 32))
        {
            return false;
        }

        byte[] bytes = AddressOf(parts[0]).GetAddressBytes();
        for (int i = 0; i < bytes.Length; i++)
        {
            bytes[i] &= (byte)(0xff << (8 - Math.Clamp(length - (i * 8), 0, 8)));
        }

        network = new System.Net.IPNetwork(new System.Net.IPAddress(bytes), length);
        return true;
    }

    /// <summary>Refuses unspecified, loopback and link-local addresses.</summary>
    /// <remarks>Kubernetes: pkg/apis/core/validation/validation.go ValidateNonSpecialIP</remarks>
    public static void NotSpecialIP(List<FieldError> errors, FieldPath path, string value)
    {
        IP(errors, path, value);
        if (!IsIP(value, out _))
        {
            return;
        }

        System.Net.IPAddress address = AddressOf(value);
        byte[] bytes = address.GetAddressBytes();
        string? fault = address.Equals(System.Net.IPAddress.Any) || address.Equals(System.Net.IPAddress.IPv6Any)
            ? "may not be unspecified (0.0.0.0 or ::)"
            : System.Net.IPAddress.IsLoopback(address) ? "may not be in the loopback range (127.0.0.0/8, ::1/128)"
            : address.IsIPv6LinkLocal || (bytes.Length == 4 && bytes[0] == 169 && bytes[1] == 254)
            ? "may not be in the link-local range (169.254.0.0/16, fe80::/10)"
            : (bytes.Length == 4 && bytes[0] == 224 && bytes[1] == 0 && bytes[2] == 0)
                || (bytes[0] == 0xff && bytes.Length == 16 && (bytes[1] & 0x0f) == 2)
                ? "may not be in the link-local multicast range (224.0.0.0/24, ff02::/10)"
            : null;
        if (fault is not null)
        {
            errors.Add(FieldError.Invalid(path, value, fault));
        }
    }

    /// <summary>
    /// True for an IPv4 address of four decimal parts or an IPv6 address without a zone. Leading zeros are accepted, because stored objects
    /// can have them: <c>010.0.0.1</c> is 10.0.0.1.
    /// </summary>
    /// <remarks>Kubernetes: k8s.io/utils/net ParseIPSloppy</remarks>
    public static bool IsIP(string value, out bool v6)
    {
        v6 = value.Contains(':');
        if (v6)
        {
            return !value.Contains('%') && !value.Contains('[') && System.Net.IPAddress.TryParse(value, out _);
        }

        int parts = 0;
        foreach (Range range in value.AsSpan().Split('.'))
        {
            ReadOnlySpan<char> part = value.AsSpan(range);
            if (part.Length is < 1 or > 9 || part.ContainsAnyExceptInRange('0', '9') || int.Parse(part, CultureInfo.InvariantCulture) > 255)
            {
                return false;
            }

            parts++;
        }

        return parts == 4;
    }

    /// <summary>True if two of the addresses or CIDRs are of the same IP family.</summary>
    public static bool RepeatsFamily(List<string> addresses) =>
        addresses.Count > 2 || (addresses is [string one, string other] && one.Contains(':') == other.Contains(':'));

    private static bool HasLeadingZeros(string value) =>
        !value.Contains(':', StringComparison.Ordinal) && value.Split('.').Any(static part => part is ['0', _, ..]);

    // IPv4 is parsed by hand, because .NET reads a part with a leading zero as octal.
    private static System.Net.IPAddress AddressOf(string value) =>
        value.Contains(':', StringComparison.Ordinal) ? System.Net.IPAddress.Parse(value)
        : new System.Net.IPAddress([.. value.Split('.').Select(static p => byte.Parse(p, CultureInfo.InvariantCulture))]);

    private static long? PercentOf(JsonNode? value) =>
        value.AsText() is { } text && text.EndsWith('%')
        && long.TryParse(text.AsSpan(0, text.Length - 1), NumberStyles.None, CultureInfo.InvariantCulture, out long percent)
            ? percent
            : null;
}
