using Kapell.Machinery;

namespace Kapell.Traffic.Annotations;

/// <summary>The objects that annotations refer to, and the settings that decide how they are read. It serves one table.</summary>
internal sealed record AnnotationSources(Func<ObjectKey, KubeObject?> Service, Func<ObjectKey, KubeObject?> Secret)
{
    public IngressClasses Classes { get; init; } = new([]);

    /// <summary>Finds the Middlewares, of any namespace, that have a <see cref="TraefikMiddlewares.ReferenceTo(KubeObject)"/>.</summary>
    public Func<string, IEnumerable<KubeObject>> Middlewares { get; init; } = static _ => [];

    /// <summary>Finds the NetworkPolicies of a namespace.</summary>
    public Func<string, IEnumerable<KubeObject>> Policies { get; init; } = static _ => [];

    /// <summary>The Services to which no route leads, because an Ingress that may guard them is not served.</summary>
    public IReadOnlySet<ObjectKey> ClosedServices { get; init; } = new HashSet<ObjectKey>();

    /// <summary>The objects whose annotations have been read.</summary>
    public Dictionary<KubeObject, IngressAnnotations> Read { get; } = [];
}
