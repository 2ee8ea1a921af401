using System.Net;
using System.Text.Json.Nodes;
using Kapell.Machinery;

namespace Kapell.Kinds.Resources.Core;

/// <summary>Warns about deprecated and ignored fields of a Service.</summary>
/// <remarks>Kubernetes: pkg/api/service GetWarningsForService</remarks>
internal static class ServiceWarnings
{
    private const string OldHints = "service.kubernetes.io/topology-aware-hints";

    public static List<string> Of(JsonObject service)
    {
        JsonObject? spec = service.Object("spec");
        bool headless = spec.Text("clusterIP") == "None", alias = spec.Text("type") == "ExternalName";
        bool external = spec.HasItems("externalIPs");
        (bool Applies, string Text)[] warnings =
        [
            (service.Object("metadata", "annotations").Has(OldHints),
                $"annotation {OldHints} is deprecated, please use service.kubernetes.io/topology-mode instead"),
            (headless && spec.Text("loadBalancerIP").Length > 0, "spec.loadBalancerIP is ignored for headless services"),
            (headless && external, "spec.externalIPs is ignored for headless services"),
            (headless && spec.Text("sessionAffinity") == "ClientIP", "spec.SessionAffinity is ignored for headless services"),
            (external, "spec.externalIPs is deprecated and may no longer be implemented in some clusters"),
            (alias && external, "spec.externalIPs is ignored when spec.type is \"ExternalName\""),
            (!alias && spec.Text("externalName").Length > 0, "spec.externalName is ignored when spec.type is not \"ExternalName\""),
            (spec.Text("trafficDistribution") == "PreferClose",
                "spec.trafficDistribution: \"PreferClose\" is deprecated; use \"PreferSameZone\""),
        ];
        return
        [
            .. spec.Texts("externalIPs").SelectMany(static (ip, i) => NotCanonical($"spec.externalIPs[{i}]", ip)),
            .. NotCanonical("spec.loadBalancerIP", spec.Text("loadBalancerIP")),
            .. warnings.Where(static w => w.Applies).Select(static w => w.Text),
        ];
    }

    private static string[] NotCanonical(string path, string ip) =>
        Validating.IsIP(ip, out bool v6) && v6 && IPAddress.Parse(ip).ToString() is var canonical && canonical != ip
            ? [$"{path}: IPv6 address \"{ip}\" should be in RFC 5952 canonical format (\"{canonical}\")"] : [];
}
