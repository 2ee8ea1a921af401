using Kapell.Machinery;
using Kapell.Traffic.Annotations;
using Kapell.Traffic.Gateways;
using Kapell.Traffic.Steps;
using Microsoft.AspNetCore.Http;

namespace Kapell.Traffic.Ingress;

/// <summary>The rule that wins a request.</summary>
/// <param name="Owner">Null for a redirect that an annotation adds.</param>
/// <param name="IsPortServed">False if the URL's port is neither its scheme's usual one nor a listener's.</param>
/// <param name="Target">The path and query that the pod receives over plain HTTP; null if a guard or redirect intervenes.</param>
internal sealed record IngressMatch(KubeObject? Owner, ObjectKey Service, bool IsPortServed, string? Target);

/// <summary>Finds the rule that wins a GET request, by building the table that would serve it.</summary>
internal static class IngressLookup
{
    private static readonly GatewayPorts UsualPorts = new(80, 443, 6443);

    /// <param name="objects">The Ingresses, and the Gateway API's objects.</param>
    /// <param name="find">Finds a Service, Secret, ConfigMap or Namespace by its kind and key.</param>
    /// <returns>Null if no rule matches.</returns>
    public static IngressMatch? Find(Uri url, IReadOnlyList<KubeObject> objects, Func<string, ObjectKey, KubeObject?> find)
    {
        KubeObject[] ingresses = GatewayInput.OldestFirst(objects.Where(static o => o.Kind == "Ingress"));
        AnnotationSources sources = new(static _ => null, static _ => null) { Classes = new IngressClasses(["nginx", "traefik"]) };
        GatewayPlan plan = new(new GatewayInput(objects, find), ingresses, UsualPorts, new RouteGuards(ingresses, sources).Unenforced);
        IngressTable table = new(ingresses, static (_, _) => new IngressBackend("", []), sources, plan);

        // A port without a listener is taken for one that is forwarded to the ingress.
        int usual = url.Scheme == Uri.UriSchemeHttps ? UsualPorts.Https : UsualPorts.Http;
        DefaultHttpContext context = new();
        context.Connection.LocalPort = plan.Listeners.Any(l => l.Port == url.Port) ? url.Port : usual;
        context.Request.Method = HttpMethods.Get;
        context.Request.Host = new HostString(url.Host);
        context.Request.Path = PathString.FromUriComponent(url);
        context.Request.QueryString = QueryString.FromUriComponent(url);
        SentTarget sent = new(url.AbsolutePath, url.Query);
        if (table.Find(context, sent) is not { } backend)
        {
            return null;
        }

        bool isGuarded = backend.Guards.Any(g => g.KeepsOut || g.Steps.Count > 0 || (g.NeedsHttps && url.Scheme != Uri.UriSchemeHttps));
        bool isRedirected = backend.Filters is { RedirectCode: > 0 } || IngressTuning.IsUrl(backend.Tuning.RewriteTarget ?? "")
            || (backend.Tuning.AppRoot is not null && sent.Path == "/");
        bool isPlain = !isGuarded && !isRedirected && backend.Transport == (false, false);
        return new IngressMatch(backend.Owner, backend.Service, context.Connection.LocalPort == url.Port,
            isPlain ? backend.TargetOf(context.Request, sent).ToString() : null);
    }
}
