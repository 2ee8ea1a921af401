using System.Text.RegularExpressions;
using Kapell.Machinery;
using Kapell.Traffic.Annotations;

namespace Kapell.Cluster.Moving;

/// <summary>Finds the restrictions that another ingress controller applies to all its sites, and that no Ingress shows. Pure.</summary>
internal static partial class IngressGuards
{
    private const string Lost = "which the built-in ingress does not enforce; put it on each Ingress";

    private static readonly string[] NginxKeys =
        ["global-auth-url", "whitelist-source-range", "allowlist-source-range", "denylist-source-range", "block-cidrs"];

    /// <summary>True for an object that is named or labelled after a controller whose class Kapell can serve.</summary>
    public static bool IsOfController(KubeObject item) =>
        ControllerName().IsMatch($"{item.Name} {item.Labels.GetValueOrDefault("app.kubernetes.io/name")}");

    /// <param name="kind">The object's kind, which the items of a list lack.</param>
    /// <returns>The restriction that this object configures, with the next step; null if it has none.</returns>
    public static string? Of(string kind, KubeObject item)
    {
        if (kind == "ConfigMap" && Array.Find(NginxKeys, key => item.Root.Get("data").Text(key).Length > 0) is { } key)
        {
            return $"its {key} guards all sites, {Lost}";
        }

        return kind switch
        {
            "TLSOption" when item.Spec.Has("clientAuth") =>
                "it demands client certificates, which the built-in ingress cannot; install Traefik, or guard each Ingress",
            _ when !IsOfController(item) => null,
            "Service" when item.Spec.Items("loadBalancerSourceRanges").Any() || item.Spec.Has("loadBalancerClass")
                || InternalBalancer().IsMatch(string.Concat(item.Annotations)) => $"it may admit only some addresses to all sites, {Lost}",
            "ConfigMap" or "Deployment" or "DaemonSet" or "HelmChart" or "HelmChartConfig" or "HelmRelease"
                when GlobalGuard().IsMatch(Comment().Replace(item.Root.GetRawText(), ""))
                => $"it may have a Middleware, login or allow list for all sites, {Lost}",
            _ => null,
        };
    }

    /// <summary>Finds Ingresses whose class may have been internal: one of a name of its own, beside other classes.</summary>
    /// <param name="classes">The value of <c>--ingress-class</c>.</param>
    public static IEnumerable<(KubeObject Object, string Message)> OfClasses(IEnumerable<KubeObject> all, IReadOnlyList<string> classes)
    {
        ILookup<string?, KubeObject> byClass = all.ToLookup(IngressClasses.NameOf);
        return byClass.Count < 2 ? [] : NamedClasses(classes).SelectMany(name => byClass[name])
            .Where(static ingress => !ingress.Annotations.Keys.Any(static key => AllowList().IsMatch(key)))
            .Select(static ingress => (ingress, SharedAddresses(IngressClasses.NameOf(ingress)!)));
    }

    /// <summary>The classes that the value of <c>--ingress-class</c> serves under a name of their own.</summary>
    public static IEnumerable<string> NamedClasses(IReadOnlyList<string> classes) => classes.Where(static item => item.Contains('='))
        .Select(static item => item.Split('=')[0]).Where(static name => name is not (IngressClasses.Own or "public" or "external"));

    public static string SharedAddresses(string name) =>
        $"the class {name} is served on the same addresses as all others; if it was internal, its Ingresses need an allow list";

    [GeneratedRegex("traefik|ingress-nginx|nginx-ingress|nginx-configuration|nginx-load-balancer")]
    private static partial Regex ControllerName();

    [GeneratedRegex("load-balancer-(source-ranges|internal)|load-balancer-(scheme|type), internal", RegexOptions.IgnoreCase)]
    private static partial Regex InternalBalancer();

    [GeneratedRegex("((white|allow)list-source-range|allow-list|inbound-cidrs)$")]
    private static partial Regex AllowList();

    // A comment in a file that is a JSON string.
    [GeneratedRegex(@"#([^""\\]|\\[^n])*")]
    private static partial Regex Comment();

    // Any mention counts, in whatever syntax: a false alarm costs a flag, and a miss opens a site.
    [GeneratedRegex(@"middlewares(?![\\"": =]*\[ *\])|(?<!enable)-snippets?\b(?!-)|bind-address""|global-auth-url"
        + @"|list-source-range|auth_basic|auth_request|deny( |\\t)+all|ssl_verify_client|access_by_lua|clientAuthType",
        RegexOptions.IgnoreCase)]
    private static partial Regex GlobalGuard();
}
