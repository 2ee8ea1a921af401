using System.Text.Json.Nodes;
using Kapell.Kinds.Resources.Core;
using Kapell.Machinery;

namespace Kapell.ApiServer.ServiceAllocation;

/// <summary>Completes the ipFamilyPolicy and ipFamilies of a service, and checks them against the cluster's families.</summary>
/// <remarks>Kubernetes: pkg/registry/core/service/storage/alloc.go initIPFamilyFields</remarks>
internal static class ServiceFamilies
{
    private const string Policy = "ipFamilyPolicy";
    private const string SingleStack = "SingleStack";
    private static readonly FieldPath Spec = FieldPath.New("spec");
    private static readonly string[] Fields = ["type", "clusterIP", "clusterIPs", "ipFamilies", Policy];

    /// <param name="old">The stored spec; null on create.</param>
    /// <param name="configured">The families that the cluster has ranges for, the primary one first.</param>
    public static List<FieldError> Complete(JsonObject spec, JsonObject? old, string[] configured)
    {
        // A service whose addressing is untouched stays as it is, also after the cluster has gained or lost a family.
        if (old.HasItems("ipFamilies") && Fields.All(f => spec[f].SameAs(old![f])) && IsManual(spec) == IsManual(old))
        {
            return [];
        }

        string usual = IsManual(spec) ? "RequireDualStack" : SingleStack;
        spec.Default(Policy, old?[Policy].AsText() ?? usual);
        List<FieldError> errors = ServiceValidation.ClusterAddresses(spec);
        if (errors.Count == 0)
        {
            FitToPolicy(errors, spec, old, "clusterIPs", "cluster IP", "cluster IPs");
            FitToPolicy(errors, spec, old, "ipFamilies", "IP family", "IP families");
        }

        if (errors.Count == 0)
        {
            Choose(errors, spec, IsManual(spec) ? [.. configured.Union(["IPv4", "IPv6"])] : configured);
        }

        return errors;
    }

    /// <summary>True for a headless service without a selector. The user writes its endpoints, which may have any family.</summary>
    private static bool IsManual(JsonObject? spec) => spec.Text("clusterIP") == "None" && spec.Object("selector") is not { Count: > 0 };

    private static void FitToPolicy(List<FieldError> errors, JsonObject spec, JsonObject? old, string name, string one, string several)
    {
        string policy = spec.Text(Policy);
        JsonArray list = spec.Array(name) ?? [];
        if (policy != SingleStack && list.Count == 1 && old.Array(name) is { Count: > 1 })
        {
            errors.Add(FieldError.Invalid(Spec.Child(Policy), policy, $"must be 'SingleStack' to release the secondary {one}"));
        }
        else if (policy == SingleStack && list.Count == 2 && list.SameAs(old.Array(name)))
        {
            list.RemoveAt(1);
        }
        else if (policy == SingleStack && list.Count == 2)
        {
            errors.Add(FieldError.Invalid(Spec.Child(Policy), policy,
                $"must be 'RequireDualStack' or 'PreferDualStack' when multiple {several} are specified"));
        }
    }

    private static void Choose(List<FieldError> errors, JsonObject spec, string[] available)
    {
        string policy = spec.Text(Policy);
        if (policy == "RequireDualStack" && available.Length < 2)
        {
            errors.Add(FieldError.Invalid(Spec.Child(Policy), policy, "this cluster is not configured for dual-stack services"));
        }

        string[] named = [.. spec.Texts("ipFamilies")];
        IEnumerable<string> implied = spec.Texts("clusterIPs").Where(static a => a != "None").Select(ServiceValidation.FamilyOf);
        string[] asked = [.. named.Union(implied)];
        foreach ((int i, string family) in asked.Index().Where(f => !available.Contains(f.Item)))
        {
            errors.Add(i < named.Length
                ? FieldError.Invalid(Spec.Child("ipFamilies").Index(i), family, "not configured on this cluster")
                : FieldError.Invalid(Spec.Child("clusterIPs").Index(i), spec["clusterIPs"], $"{family} is not configured on this cluster"));
        }

        int count = policy == SingleStack ? 1 : 2;
        spec["ipFamilies"] = new JsonArray([.. asked.Union(available).Take(count).Select(static f => (JsonNode)f)]);
    }
}
