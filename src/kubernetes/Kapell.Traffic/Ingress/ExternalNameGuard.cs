using System.Text.Json;
using Kapell.Machinery;
using Kapell.Traffic.Addresses;
using Kapell.Traffic.Annotations;
using Kapell.Traffic.Steps;

namespace Kapell.Traffic.Ingress;

/// <summary>Keeps an ExternalName that names another Service from leading around that Service's restrictions.</summary>
/// <param name="guarded">The Services to which an Ingress restricts access.</param>
internal sealed class ExternalNameGuard(AnnotationSources sources, IReadOnlySet<ObjectKey> guarded)
{
    /// <summary>A Service's annotation: the namespaces whose ExternalNames may publish it, or <c>*</c>.</summary>
    public const string SharedWith = "kapell.io/shared-with";

    private readonly Dictionary<KubeObject, IngressGuard?> _known = [];

    /// <returns>Null unless the Service is an ExternalName for another one.</returns>
    public IngressGuard? For(KubeObject service)
    {
        if (!_known.TryGetValue(service, out IngressGuard? guard))
        {
            guard = _known[service] = Find(service);
        }

        return guard;
    }

    /// <summary>True unless the policy leaves ingress traffic alone, or its labels contradict the Service's selector.</summary>
    private static bool MayIsolate(KubeObject policy, KubeObject service)
    {
        JsonElement[] types = [.. policy.Spec.Items("policyTypes")];
        IReadOnlyDictionary<string, string> selected = service.Spec.TextMap("selector");
        return (types.Length == 0 || types.Any(static type => type.ValueEquals("Ingress")))
            && policy.Spec.Get("podSelector").TextMap("matchLabels").All(l => selected.GetValueOrDefault(l.Key, l.Value) == l.Value);
    }

    private IngressGuard? Find(KubeObject service)
    {
        if (service.Spec.Text("type") != "ExternalName" || ServiceName.Parse(service.Spec.Text("externalName")) is not { } key
            || sources.Service(key) is not { } target)
        {
            return null;
        }

        string[] sharers = AnnotationValue.List(target.Annotations.GetValueOrDefault(SharedWith, ""));
        bool isShared = key.Namespace == service.Namespace || sharers.Contains(service.Namespace) || sharers.Contains("*");
        if (isShared || !(guarded.Contains(key) || sources.Policies(key.Namespace).Any(policy => MayIsolate(policy, target))))
        {
            return IngressAnnotations.OfService(target, sources).Guard.Restrictions;
        }

        return new IngressGuard
        {
            Faults = [$"the ExternalName {service.Name} leads to the Service {key}, which an Ingress or a NetworkPolicy may restrict; "
                + $"its owner can allow that with the annotation {SharedWith}={service.Namespace}"],
        };
    }
}
