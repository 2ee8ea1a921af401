using System.Text.Json.Nodes;
using Kapell.Machinery;

namespace Kapell.Kinds.Resources.Core;

/// <summary>Validates core/v1 Endpoints and discovery.k8s.io/v1 EndpointSlices.</summary>
/// <remarks>Kubernetes: pkg/apis/core/validation, pkg/apis/discovery/validation</remarks>
internal static class EndpointsValidation
{
    private const int EndpointsMax = 1000;
    private const int PortsMax = 20_000;
    private const int AddressesMax = 100;
    private const int HintsMax = 8;

    public static List<FieldError> Slice(JsonObject o)
    {
        List<FieldError> errors = [];
        string type = o.Text("addressType");
        if (type.Length == 0)
        {
            errors.Add(FieldError.Required(FieldPath.New("addressType"), ""));
        }
        else
        {
            Validating.OneOf(errors, FieldPath.New("addressType"), type, "FQDN", "IPv4", "IPv6");
        }

        FieldPath path = FieldPath.New("endpoints");
        if (o.Array("endpoints") is { Count: > EndpointsMax } endpoints)
        {
            errors.Add(FieldError.TooMany(path, endpoints.Count, EndpointsMax));
            return errors;
        }

        int i = 0;
        foreach (JsonObject endpoint in o.Items("endpoints"))
        {
            Endpoint(errors, path.Index(i++), endpoint, type);
        }

        SlicePorts(errors, o);
        return errors;
    }

    public static List<FieldError> Endpoints(JsonObject o)
    {
        List<FieldError> errors = [];
        int i = 0;
        foreach (JsonObject subset in o.Items("subsets"))
        {
            FieldPath path = FieldPath.New("subsets").Index(i++);
            if (!subset.HasItems("addresses") && !subset.HasItems("notReadyAddresses"))
            {
                errors.Add(FieldError.Required(path, "must specify `addresses` or `notReadyAddresses`"));
            }

            foreach (string list in new[] { "addresses", "notReadyAddresses" })
            {
                int a = 0;
                foreach (JsonObject address in subset.Items(list))
                {
                    FieldPath at = path.Child(list).Index(a++);
                    Validating.NotSpecialIP(errors, at.Child("ip"), address.Text("ip"));
                    if (address.Text("hostname") is { Length: > 0 } host)
                    {
                        Validating.Messages(errors, at.Child("hostname"), host, Names.IsDns1123Label(host));
                    }

                    Validating.Optional(errors, at, address, "nodeName", Names.IsDns1123Subdomain);
                }
            }

            int count = subset.Array("ports")?.Count ?? 0;
            int p = 0;
            foreach (JsonObject port in subset.Items("ports"))
            {
                EndpointPort(errors, path.Child("ports").Index(p++), port, count > 1);
            }
        }

        return errors;
    }

    private static void EndpointPort(List<FieldError> errors, FieldPath path, JsonObject port, bool nameRequired)
    {
        string name = port.Text("name");
        if (nameRequired || name.Length > 0)
        {
            Validating.RequiredName(errors, path.Child("name"), name, Names.IsDns1123Label);
        }

        PodPort(errors, path.Child("port"), port.Long("port"));
        if (port.Text("protocol").Length == 0)
        {
            errors.Add(FieldError.Required(path.Child("protocol"), ""));
        }
        else
        {
            Validating.OneOf(errors, path.Child("protocol"), port.Text("protocol"), "SCTP", "TCP", "UDP");
        }

        Validating.Optional(errors, path, port, "appProtocol", Names.IsQualifiedName);
    }

    private static void PodPort(List<FieldError> errors, FieldPath path, long port) =>
        errors.AddRange(Names.IsPortNumber(port).Select(m => FieldError.Invalid(path, port, m)));

    private static void Endpoint(List<FieldError> errors, FieldPath path, JsonObject endpoint, string type)
    {
        string[] addresses = [.. endpoint.Texts("addresses")];
        if (addresses.Length == 0)
        {
            errors.Add(FieldError.Required(path.Child("addresses"), "must contain at least 1 address"));
        }
        else if (addresses.Length > AddressesMax)
        {
            errors.Add(FieldError.TooMany(path.Child("addresses"), addresses.Length, AddressesMax));
        }

        for (int i = 0; i < Math.Min(addresses.Length, AddressesMax); i++)
        {
            FieldPath at = path.Child("addresses").Index(i);
            if (type == "FQDN")
            {
                Validating.RequiredName(errors, at, addresses[i].EndsWith('.') ? addresses[i][..^1] : addresses[i], DomainFaults);
            }
            else if (type is "IPv4" or "IPv6")
            {
                if (!Validating.IsIP(addresses[i], out bool v6) || v6 != (type == "IPv6"))
                {
                    errors.Add(FieldError.Invalid(at, addresses[i], $"must be a valid {type} address"));
                }

                Validating.NotSpecialIP(errors, at, addresses[i]);
                Validating.CanonicalIPv6(errors, at, addresses[i]);
            }
        }

        Validating.Optional(errors, path, endpoint, "nodeName", Names.IsDns1123Subdomain);
        Validating.Optional(errors, path, endpoint, "hostname", Names.IsDns1123Label);
        Hints(errors, path.Child("hints", "forZones"), endpoint.Object("hints").Items("forZones"), Names.IsLabelValue);
        Hints(errors, path.Child("hints", "forNodes"), endpoint.Object("hints").Items("forNodes"), Names.IsDns1123Subdomain);
    }

    private static IReadOnlyList<string> DomainFaults(string name)
    {
        if (Names.IsDns1123Subdomain(name) is { Count: > 0 } faults)
        {
            return faults;
        }

        return name.Contains('.')
            ? [.. name.Split('.').SelectMany(Names.IsDns1123Label)]
            : ["should be a domain with at least two segments separated by dots"];
    }

    private static void Hints(List<FieldError> errors, FieldPath path, IEnumerable<JsonObject> hints,
        Func<string, IReadOnlyList<string>> rule)
    {
        HashSet<string> seen = new(StringComparer.Ordinal);
        int i = 0;
        foreach (string name in hints.Select(static h => h.Text("name")))
        {
            FieldPath at = path.Index(i++).Child("name");
            if (!seen.Add(name))
            {
                errors.Add(FieldError.Duplicate(at, name));
            }

            Validating.Messages(errors, at, name, rule(name));
        }

        if (i > HintsMax)
        {
            errors.Add(FieldError.TooMany(path, i, HintsMax));
        }
    }

    private static void SlicePorts(List<FieldError> errors, JsonObject o)
    {
        FieldPath path = FieldPath.New("ports");
        if (o.Array("ports") is { Count: > PortsMax } ports)
        {
            errors.Add(FieldError.TooMany(path, ports.Count, PortsMax));
            return;
        }

        HashSet<string> names = new(StringComparer.Ordinal);
        int i = 0;
        foreach (JsonObject port in o.Items("ports"))
        {
            FieldPath at = path.Index(i++);
            string name = port.Text("name");
            if (name.Length > 0)
            {
                Validating.Messages(errors, at.Child("name"), name, Names.IsDns1123Label(name));
            }

            if (!names.Add(name))
            {
                errors.Add(FieldError.Duplicate(at.Child("name"), name));
            }

            Validating.OneOf(errors, at.Child("protocol"), port.Text("protocol"), "SCTP", "TCP", "UDP");
            Validating.Optional(errors, at, port, "appProtocol", Names.IsQualifiedName);
        }
    }
}
