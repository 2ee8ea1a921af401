using System.Text.Json.Nodes;
using Kapell.Kinds.Pods;
using Kapell.Machinery;

namespace Kapell.Kinds.Resources.Core;

/// <summary>Validates Services.</summary>
/// <remarks>Kubernetes: pkg/apis/core/validation/validation.go ValidateService</remarks>
internal static class ServiceValidation
{
    private const string ExternalName = "ExternalName";
    private const string LoadBalancer = "LoadBalancer";
    private const long StickySecondsMax = 86400;
    private static readonly FieldPath Spec = FieldPath.New("spec");

    public static List<FieldError> Service(JsonObject service)
    {
        List<FieldError> errors = [];
        JsonObject spec = service.Object("spec") ?? [];
        string type = spec.Text("type");
        bool headless = spec.Text("clusterIP") == "None";
        TopologyMode(errors, service.Object("metadata", "annotations"));
        if (!spec.HasItems("ports") && !headless && type != ExternalName)
        {
            errors.Add(FieldError.Required(Spec.Child("ports"), ""));
        }

        OfType(errors, spec, type, headless);
        EachPort(errors, spec);
        errors.AddRange(ObjectMetaValidation.ValidateLabels(spec.Object("selector"), Spec.Child("selector")));
        Affinity(errors, spec);
        errors.AddRange(ClusterAddresses(spec));
        int e = 0;
        foreach (string address in spec.Texts("externalIPs"))
        {
            Validating.NotSpecialIP(errors, Spec.Child("externalIPs").Index(e++), address);
        }

        PodSpecValidation.Choice(errors, Spec.Child("type"), type, "ClusterIP", ExternalName, LoadBalancer, "NodePort");
        PortsTogether(errors, spec, type);
        BalancerFields(errors, spec, service.Object("metadata", "annotations"), type);
        Policies(errors, spec, type);
        return errors;
    }

    public static List<FieldError> ServiceUpdate(JsonObject updated, JsonObject old)
    {
        List<FieldError> errors = [];
        JsonObject? now = updated.Object("spec");
        JsonObject? before = old.Object("spec");
        if (before.Text("type") != ExternalName && now.Text("type") != ExternalName)
        {
            if (before.HasItems("clusterIPs") && !now.HasItems("clusterIPs"))
            {
                errors.Add(FieldError.Invalid(Spec.Child("clusterIPs").Index(0), null, "primary clusterIP can not be unset"));
            }

            errors.AddRange(ChangedEntries(now, before, "clusterIPs"));
            if (now.Text("clusterIP") != "None" && before.Text("clusterIP") != "None")
            {
                errors.AddRange(ChangedEntries(now, before, "ipFamilies"));
            }
        }

        bool balanced = before.Text("type") == LoadBalancer && now.Text("type") == LoadBalancer;
        if (balanced && before.Text("externalTrafficPolicy") == "Local" && now.Text("externalTrafficPolicy") == "Local"
            && now.Long("healthCheckNodePort") != before.Long("healthCheckNodePort"))
        {
            errors.Add(FieldError.Forbidden(Spec.Child("healthCheckNodePort"), Validating.FieldIsImmutable));
        }

        if (balanced && now.Text("loadBalancerClass") != before.Text("loadBalancerClass"))
        {
            errors.Add(FieldError.Invalid(Spec.Child("loadBalancerClass"), now?["loadBalancerClass"], "may not change once set"));
        }

        return errors;
    }

    /// <summary>Refuses changed entries of clusterIPs or ipFamilies. The second one may be added or released.</summary>
    private static IEnumerable<FieldError> ChangedEntries(JsonObject? now, JsonObject? before, string list) =>
        now.Texts(list).Zip(before.Texts(list)).Index().Where(static p => p.Item.First != p.Item.Second)
            .Select(p => FieldError.Invalid(Spec.Child(list).Index(p.Index), now.Array(list), "may not change once set"));

    private static void TopologyMode(List<FieldError> errors, JsonObject? annotations)
    {
        const string Mode = "service.kubernetes.io/topology-mode", Hints = "service.kubernetes.io/topology-aware-hints";
        if (annotations.Has(Mode) && annotations.Has(Hints) && annotations.Text(Mode) != annotations.Text(Hints))
        {
            errors.Add(FieldError.Invalid(FieldPath.New("metadata", "annotations").Key(Mode), annotations.Text(Mode),
                $"must match annotations[{Hints}] when both are specified"));
        }
    }

    private static void OfType(List<FieldError> errors, JsonObject spec, string type, bool headless)
    {
        switch (type)
        {
            case "NodePort" or LoadBalancer when headless:
                errors.Add(FieldError.Invalid(Spec.Child("clusterIPs").Index(0), "None", $"may not be set to 'None' for {type} services"));
                break;
            case ExternalName:
                if (spec.HasItems("clusterIPs") || spec.Text("clusterIP").Length > 0)
                {
                    errors.Add(FieldError.Forbidden(Spec.Child("clusterIPs"), "may not be set for ExternalName services"));
                }

                foreach (string field in new[] { "ipFamilies", "ipFamilyPolicy" })
                {
                    if (spec.Has(field) && spec[field] is not JsonArray { Count: 0 })
                    {
                        errors.Add(FieldError.Forbidden(Spec.Child(field), "may not be set for ExternalName services"));
                    }
                }

                string name = spec.Text("externalName") is var given && given.EndsWith('.') ? given[..^1] : given;
                if (name.Length == 0)
                {
                    errors.Add(FieldError.Required(Spec.Child("externalName"), ""));
                }
                else
                {
                    Validating.Messages(errors, Spec.Child("externalName"), name, Names.IsDns1123Subdomain(name));
                }

                break;
        }
    }

    private static void EachPort(List<FieldError> errors, JsonObject spec)
    {
        HashSet<string> names = new(StringComparer.Ordinal);
        int count = spec.Array("ports")?.Count ?? 0;
        int i = 0;
        foreach (JsonObject port in spec.Items("ports"))
        {
            OnePort(errors, Spec.Child("ports").Index(i++), port, names, count > 1);
        }
    }

    private static void PortsTogether(List<FieldError> errors, JsonObject spec, string type)
    {
        HashSet<(string, long)> seen = [];
        HashSet<(string, long)> nodePorts = [];
        List<FieldError> duplicates = [];
        int i = 0;
        foreach (JsonObject port in spec.Items("ports"))
        {
            FieldPath at = Spec.Child("ports").Index(i++);
            string protocol = port.Text("protocol");
            long nodePort = port.Long("nodePort");
            if (nodePort != 0 && type == "ClusterIP")
            {
                errors.Add(FieldError.Forbidden(at.Child("nodePort"), "may not be used when `type` is 'ClusterIP'"));
            }

            if (nodePort != 0 && !nodePorts.Add((protocol, nodePort)))
            {
                errors.Add(FieldError.Duplicate(at.Child("nodePort"), nodePort));
            }

            long number = port.Long("port");
            if (!seen.Add((protocol, number)))
            {
                // Upstream's message shows the Go field names of its internal type.
                duplicates.Add(FieldError.Duplicate(at, new JsonObject
                {
                    ["Name"] = "", ["Protocol"] = protocol, ["AppProtocol"] = null, ["Port"] = number, ["TargetPort"] = 0, ["NodePort"] = 0,
                }));
            }
        }

        errors.AddRange(duplicates);
    }

    private static void OnePort(List<FieldError> errors, FieldPath path, JsonObject port, HashSet<string> names, bool nameRequired)
    {
        string name = port.Text("name");
        if (nameRequired && name.Length == 0)
        {
            errors.Add(FieldError.Required(path.Child("name"), ""));
        }
        else if (name.Length > 0)
        {
            Validating.Messages(errors, path.Child("name"), name, Names.IsDns1123Label(name));
            if (!names.Add(name))
            {
                errors.Add(FieldError.Duplicate(path.Child("name"), name));
            }
        }

        ContainerValidation.PortNumber(errors, path.Child("port"), port.Long("port"));
        PodSpecValidation.Choice(errors, path.Child("protocol"), port.Text("protocol"), "SCTP", "TCP", "UDP");
        ProbeValidation.PortNumberOrName(errors, path.Child("targetPort"), port["targetPort"]);
        Validating.Optional(errors, path, port, "appProtocol", Names.IsQualifiedName);
    }

    private static void Affinity(List<FieldError> errors, JsonObject spec)
    {
        string affinity = spec.Text("sessionAffinity");
        PodSpecValidation.Choice(errors, Spec.Child("sessionAffinity"), affinity, "ClientIP", "None");
        if (affinity == "ClientIP")
        {
            long seconds = spec.Object("sessionAffinityConfig", "clientIP").Long("timeoutSeconds");
            if (seconds is <= 0 or > StickySecondsMax)
            {
                errors.Add(FieldError.Invalid(Spec.Child("sessionAffinityConfig", "clientIP", "timeoutSeconds"), seconds,
                    $"must be greater than 0 and less than {StickySecondsMax}"));
            }
        }
        else if (spec.Has("sessionAffinityConfig"))
        {
            errors.Add(FieldError.Forbidden(Spec.Child("sessionAffinityConfig"), "must not be set when session affinity is None"));
        }
    }

    /// <summary>Validates clusterIP, clusterIPs, ipFamilies and ipFamilyPolicy, before or after their allocation.</summary>
    public static List<FieldError> ClusterAddresses(JsonObject spec)
    {
        List<FieldError> errors = [];
        if (spec.Text("type") == ExternalName)
        {
            return errors;
        }

        FieldPath path = Spec.Child("clusterIPs");
        string[] addresses = [.. spec.Texts("clusterIPs")], families = [.. spec.Texts("ipFamilies")];
        string? fault = addresses switch
        {
            [_, ..] when spec.Text("clusterIP").Length == 0 => "must be empty when `clusterIP` is not specified",
            [string first, ..] when first != spec.Text("clusterIP") => "first value must match `clusterIP`",
            ["None", _, ..] => "'None' must be the first and only value",
            { Length: > 2 } => "may only hold up to 2 values",
            [string first, string second] when FamilyOf(first) == FamilyOf(second) => "may specify no more than one IP for each IP family",
            _ => null,
        };
        if (fault is not null)
        {
            errors.Add(FieldError.Invalid(path, spec["clusterIPs"], fault));
        }

        ListValidation.Set(errors, Spec, spec, "ipFamilies", ListValidation.Unlimited,
            (family, at) => Validating.OneOf(errors, at, family, "IPv4", "IPv6"));
        if (spec.Has("ipFamilyPolicy"))
        {
            Validating.OneOf(errors, Spec.Child("ipFamilyPolicy"), spec.Text("ipFamilyPolicy"),
                "PreferDualStack", "RequireDualStack", "SingleStack");
        }

        for (int i = addresses is ["None", ..] ? 1 : 0; i < addresses.Length; i++)
        {
            Validating.IP(errors, path.Index(i), addresses[i]);
            if (errors.Count == 0 && i < families.Length && families[i] != FamilyOf(addresses[i]))
            {
                errors.Add(FieldError.Invalid(path.Index(i), addresses[i],
                    $"expected an {families[i]} value as indicated by `ipFamilies[{i}]`"));
            }
        }

        return errors;
    }

    public static string FamilyOf(string address) => address.Contains(':') ? "IPv6" : "IPv4";

    private static void BalancerFields(List<FieldError> errors, JsonObject spec, JsonObject? annotations, string type)
    {
        const string Only = "may only be used when `type` is 'LoadBalancer'";
        const string Annotation = "service.beta.kubernetes.io/load-balancer-source-ranges";
        if (spec.HasItems("loadBalancerSourceRanges"))
        {
            FieldPath path = Spec.Child("LoadBalancerSourceRanges");
            if (type != LoadBalancer)
            {
                errors.Add(FieldError.Forbidden(path, Only));
            }

            int i = 0;
            foreach (string range in spec.Texts("loadBalancerSourceRanges"))
            {
                Validating.Cidr(errors, path.Index(i++), range.Trim());
            }
        }
        else if (annotations.Has(Annotation))
        {
            FieldPath path = FieldPath.New("metadata", "annotations").Key(Annotation);
            if (type != LoadBalancer)
            {
                errors.Add(FieldError.Forbidden(path, Only));
            }

            foreach (string range in annotations.Text(Annotation).Trim() is { Length: > 0 } text ? text.Split(',') : [])
            {
                Validating.Cidr(errors, path, range.Trim());
            }
        }

        foreach (string field in new[] { "allocateLoadBalancerNodePorts", "loadBalancerClass" })
        {
            if (type != LoadBalancer && spec.Has(field))
            {
                errors.Add(FieldError.Forbidden(Spec.Child(field), Only));
            }
        }

        if (type == LoadBalancer)
        {
            Validating.Optional(errors, Spec, spec, "loadBalancerClass", Names.IsQualifiedName);
        }
    }

    private static void Policies(List<FieldError> errors, JsonObject spec, string type)
    {
        if (spec.Text("externalTrafficPolicy") is { Length: > 0 } external)
        {
            if (type is LoadBalancer or "NodePort" || (type == "ClusterIP" && spec.HasItems("externalIPs")))
            {
                Validating.OneOf(errors, Spec.Child("externalTrafficPolicy"), external, "Cluster", "Local");
            }
            else
            {
                errors.Add(FieldError.Invalid(Spec.Child("externalTrafficPolicy"), external,
                    "may only be set for externally-accessible services"));
            }
        }

        bool healthChecked = type == LoadBalancer && spec.Text("externalTrafficPolicy") == "Local";
        if (!healthChecked && spec.LongOrNull("healthCheckNodePort") is { } check and not 0)
        {
            errors.Add(FieldError.Invalid(Spec.Child("healthCheckNodePort"), check,
                "may only be set when `type` is 'LoadBalancer' and `externalTrafficPolicy` is 'Local'"));
        }

        if (spec.Has("trafficDistribution"))
        {
            Validating.OneOf(errors, Spec.Child("trafficDistribution"), spec.Text("trafficDistribution"), "PreferClose", "PreferSameNode",
                "PreferSameZone");
        }

        if (spec.Has("internalTrafficPolicy"))
        {
            Validating.OneOf(errors, Spec.Child("internalTrafficPolicy"), spec.Text("internalTrafficPolicy"), "Cluster", "Local");
        }
    }
}
