using System.Text.Json.Nodes;
using Kapell.Machinery;
using Kapell.Traffic.Annotations;
using Kapell.Traffic.Gateways;

namespace Kapell.Traffic.Ingress;

/// <summary>Says what the ingress would report about Ingresses, by building the table that would serve them.</summary>
internal static class IngressCheck
{
    /// <param name="objects">The Ingresses, with the IngressClasses, Services and Middlewares that they may name.</param>
    /// <param name="served">The value of <c>--ingress-class</c>.</param>
    /// <param name="secret">Finds a Secret.</param>
    public static List<(KubeObject Object, string Message)> Run(
        IReadOnlyList<KubeObject> objects, IReadOnlyList<string> served, Func<ObjectKey, KubeObject?> secret)
    {
        ILookup<(string, string), KubeObject> byKind = objects.ToLookup(static o => (o.ApiVersion, o.Kind));
        KubeObject[] ingresses = GatewayInput.OldestFirst(byKind[("networking.k8s.io/v1", "Ingress")].Select(WithDefaultClass));
        List<(KubeObject, string)> found = [];
        List<string> assumed = [.. served];
        foreach (IGrouping<string, KubeObject> users in ingresses.GroupBy(static i => IngressClasses.NameOf(i) ?? IngressClasses.Own))
        {
            string name = users.Key;
            string? controller =
                byKind[("networking.k8s.io/v1", "IngressClass")].FirstOrDefault(c => c.Name == name)?.Spec.Text("controller");
            if (name == IngressClasses.Own || controller == IngressClasses.Controller || new IngressClasses(served).Find(name) is not null)
            {
                continue;
            }

            // The annotations are judged as they will be once the class is served.
            found.AddRange(users.Select(ingress => (ingress, $"its class {name} is not served: {IngressClasses.Advice(name)}")));
            assumed.AddRange(((string[])["nginx", "traefik"]).Where((controller ?? name).Contains).Select(like => $"{name}={like}"));
        }

        ILookup<ObjectKey, KubeObject> services = byKind[("v1", "Service")].ToLookup(static s => s.Key);
        AnnotationSources sources = new(key => services[key].FirstOrDefault(), secret)
        {
            Classes = new IngressClasses(assumed),
            Middlewares = TraefikMiddlewares.Among(
                byKind[($"{TraefikMiddlewares.Group}/{TraefikMiddlewares.Version}", "Middleware")].DistinctBy(m => m.Key)),
            Policies = space => byKind[("networking.k8s.io/v1", "NetworkPolicy")].Where(policy => policy.Namespace == space),
        };
        IngressTable table = new(ingresses, static (_, _) => new IngressBackend("", []), sources);
        return [.. found, .. table.Events.Select(static e => (e.Ingress, e.Message))];
    }

    /// <summary>Does what the admission plugin DefaultIngressClass does.</summary>
    private static KubeObject WithDefaultClass(KubeObject ingress)
    {
        JsonObject json = ingress.ToNode();
        json.ObjectOrNew("spec")["ingressClassName"] = IngressClasses.NameOf(ingress) ?? IngressClasses.Own;
        return KubeObject.From(json);
    }
}
