using Kapell.Machinery;

namespace Kapell.Client.Informers;

/// <summary>Selects the objects that an informer caches.</summary>
public sealed record InformerOptions
{
    /// <summary>Selects whole objects in all namespaces.</summary>
    public static readonly InformerOptions Everything = new();

    /// <summary>The namespace to cache; empty for all namespaces.</summary>
    public string Namespace { get; init; } = "";

    /// <summary>A label selector such as <c>app=web</c>; empty selects all.</summary>
    public string LabelSelector { get; init; } = "";

    /// <summary>A field selector such as <c>spec.nodeName=node-1</c>; empty selects all.</summary>
    public string FieldSelector { get; init; } = "";

    /// <summary>True requests and caches only the objects' metadata (PartialObjectMetadata).</summary>
    public bool MetadataOnly { get; init; }

    /// <summary>
    /// Reduces each object before it is cached, to save memory; null keeps it whole. The result must keep the name, namespace, UID and
    /// resourceVersion, and must not be written back.
    /// </summary>
    public Func<KubeObject, KubeObject>? Transform { get; init; }
}
