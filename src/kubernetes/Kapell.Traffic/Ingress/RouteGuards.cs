using System.Text.Json;
using Kapell.Machinery;
using Kapell.Traffic.Annotations;
using Kapell.Traffic.Gateways;
using Kapell.Traffic.Steps;

namespace Kapell.Traffic.Ingress;

/// <summary>Finds the restrictions on a route's backend that the ingress cannot enforce, so that the route's status can say so.</summary>
internal sealed class RouteGuards(IReadOnlyList<KubeObject> ingresses, AnnotationSources sources)
{
    private readonly ILookup<string, KubeObject> _byNamespace = ingresses.ToLookup(static i => i.Namespace);

    /// <inheritdoc cref="Route.GuardCheck"/>
    public string? Unenforced(KubeObject route, KubeObject service, bool seesRequests)
    {
        IngressGuard? own = IngressAnnotations.OfService(service, sources).Guard is { Restricts: true } guard ? guard : null;
        if (seesRequests || own?.Faults.Count > 0)
        {
            return own?.Faults is [var fault, ..] ? fault : null;
        }

        KubeObject? guarding = own is not null ? service : _byNamespace[service.Namespace].FirstOrDefault(i => Guards(i, route, service));
        return guarding is null ? null : $"annotations of the {(own is null ? "Ingress" : "Service")} {guarding.Key} restrict access to "
            + $"{service.Name}, which a mirror or a TLSRoute cannot enforce";
    }

    private bool Guards(KubeObject ingress, KubeObject route, KubeObject service)
    {
        bool IsService(JsonElement backend) => backend.Get("service").Text("name") == service.Name;
        bool SharesHost(JsonElement rule) => route.Spec.Items("hostnames").Select(static h => h.ToString()).DefaultIfEmpty("")
            .Any(h => Hostnames.Intersect(h, rule.Text("host")) is not null);
        IngressGuard guard = IngressAnnotations.OfIngress(ingress, sources).Guard;
        return guard.Restricts && (IsService(ingress.Spec.Get("defaultBackend"))
            || ingress.Spec.Items("rules").Where(SharesHost)
                .Any(r => guard.ClosesHost || r.Get("http").Items("paths").Any(p => IsService(p.Get("backend")))));
    }
}
