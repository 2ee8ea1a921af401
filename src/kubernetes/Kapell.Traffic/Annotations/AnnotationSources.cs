using Kapell.Machinery;

namespace Kapell.Traffic.Annotations;

/// <summary>The objects that annotations refer to, and the settings that decide how they are read.</summary>
internal sealed record AnnotationSources(Func<ObjectKey, KubeObject?> Service, Func<ObjectKey, KubeObject?> Secret)
{
    public IngressClasses Classes { get; init; } = new([]);

    /// <summary>Traefik's Middlewares, of all namespaces.</summary>
    public IReadOnlyList<KubeObject> Middlewares { get; init; } = [];
}
