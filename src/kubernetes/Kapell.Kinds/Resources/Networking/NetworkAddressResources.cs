using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Registry;
using Kapell.ApiServer.Tables;
using Kapell.Machinery;

namespace Kapell.Kinds.Resources.Networking;

/// <summary>networking.k8s.io/v1 IPAddress and ServiceCIDR.</summary>
/// <remarks>Kubernetes: pkg/apis/networking</remarks>
internal static class NetworkAddressResources
{
    /// <summary>The name of the ServiceCIDR that holds the range of <c>--service-cluster-ip-range</c>.</summary>
    public const string DefaultCidr = "kubernetes";

    private const string Group = "networking.k8s.io";
    private static readonly FieldPath Spec = FieldPath.New("spec");

    public static ResourceDefinition IPAddress { get; } = new()
    {
        Group = Group,
        Version = "v1",
        Kind = "IPAddress",
        Plural = "ipaddresses",
        Singular = "ipaddress",
        ShortNames = ["ip"],
        Namespaced = false,
        SchemaName = "io.k8s.api.networking.v1.IPAddress",
        StorageKey = "ipaddresses",
        NameRule = NameRule.PathSegment,
        Validate = ValidateAddress,
        ValidateUpdate = static (updated, old) =>
        {
            List<FieldError> errors = [];
            Validating.Immutable(errors, Spec.Child("parentRef"), updated.Object("spec")?["parentRef"], old.Object("spec")?["parentRef"]);
            return errors;
        },
        Columns = [Columns.Name, Columns.Text("ParentRef", "The object that has the address."), Columns.Age],
        Row = static (o, now) =>
        {
            JsonElement parent = o.Get("spec", "parentRef");
            string[] path = [parent.Text("group"), parent.Text("resource"), parent.Text("namespace"), parent.Text("name")];
            return [Columns.NameOf(o), string.Join('/', path.Where(static p => p.Length > 0)), HumanDuration.Age(o, now)];
        },
    };

    public static ResourceDefinition ServiceCidr { get; } = new()
    {
        Group = Group,
        Version = "v1",
        Kind = "ServiceCIDR",
        Plural = "servicecidrs",
        Singular = "servicecidr",
        Namespaced = false,
        SchemaName = "io.k8s.api.networking.v1.ServiceCIDR",
        StorageKey = "servicecidrs",
        PrepareForCreate = Strategies.CreateWithEmptyStatus,
        PrepareForUpdate = Strategies.UpdateWithoutStatus,
        Validate = ValidateCidrs,
        ValidateUpdate = static (updated, old) =>
        {
            // The only allowed change is adding a CIDR of the second IP family.
            string[] before = [.. old.Object("spec").Texts("cidrs")], after = [.. updated.Object("spec").Texts("cidrs")];
            return after.SequenceEqual(before) || (before.Length == 1 && after.Length == 2 && after[0] == before[0])
                ? []
                : [FieldError.Invalid(Spec.Child("cidrs"), updated.Object("spec")?["cidrs"], Validating.FieldIsImmutable)];
        },
        Subresources = [Strategies.OnlyStatus("networking.k8s.io/v1 ServiceCIDR")],
        Columns = [Columns.Name, Columns.Text("CIDRs", "The ranges from which cluster IPs are allocated."), Columns.Age],
        Row = static (o, now) => [Columns.NameOf(o), string.Join(',', o.Get("spec").Items("cidrs").Select(static c => c.GetString())),
            HumanDuration.Age(o, now)],
    };

    private static List<FieldError> ValidateAddress(JsonObject o)
    {
        List<FieldError> errors = [];
        JsonObject? metadata = o.Object("metadata");
        foreach (string field in new[] { "generateName", "name" }.Where(metadata.Has))
        {
            Validating.IP(errors, FieldPath.New("metadata", field), metadata.Text(field));
            Validating.CanonicalIPv6(errors, FieldPath.New("metadata", field), metadata.Text(field));
        }

        if (o.Object("spec", "parentRef") is not { } parent)
        {
            errors.Add(FieldError.Required(Spec.Child("parentRef"), ""));
            return errors;
        }

        if (parent.Text("group") is { Length: > 0 } group)
        {
            Validating.Messages(errors, Spec.Child("parentRef", "group"), group, Names.IsDns1123Subdomain(group));
        }

        Validating.PathSegment(errors, Spec.Child("parentRef"), parent, "resource");
        Validating.PathSegment(errors, Spec.Child("parentRef"), parent, "name");
        if (parent.Text("namespace") is { Length: > 0 } ns)
        {
            Validating.Messages(errors, Spec.Child("parentRef", "namespace"), ns, Names.IsPathSegment(ns));
        }

        return errors;
    }

    private static List<FieldError> ValidateCidrs(JsonObject o)
    {
        List<FieldError> errors = [];
        string[] cidrs = [.. o.Object("spec").Texts("cidrs")];
        FieldPath path = Spec.Child("cidrs");
        if (cidrs.Length is 0 or > 2)
        {
            errors.Add(cidrs.Length == 0 ? FieldError.Required(path, "at least one CIDR required")
                : FieldError.Invalid(path, o.Object("spec")?["cidrs"], "may only hold up to 2 values"));
            return errors;
        }

        for (int i = 0; i < cidrs.Length; i++)
        {
            Validating.Cidr(errors, path.Index(i), cidrs[i]);
            Validating.CanonicalIPv6(errors, path.Index(i), cidrs[i]);
        }

        if (errors.Count == 0 && cidrs.Length == 2 && cidrs[0].Contains(':') == cidrs[1].Contains(':'))
        {
            errors.Add(FieldError.Invalid(path, o.Object("spec")?["cidrs"],
                "may specify no more than one IP for each IP family, i.e 192.168.0.0/24 and 2001:db8::/64"));
        }

        return errors;
    }
}
