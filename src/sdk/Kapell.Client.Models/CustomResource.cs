using System.Text.Json.Serialization;
using k8s;
using k8s.Models;

namespace Kapell.Client.Models;

/// <summary>
/// The base of a class from which a CustomResourceDefinition is generated. A subclass needs a <see cref="KubernetesEntityAttribute"/>.
/// </summary>
public abstract class CustomResource : IKubernetesObject<V1ObjectMeta>
{
    /// <summary>The group and version, such as <c>example.com/v1</c>. Writes take it from the class.</summary>
    [JsonPropertyName("apiVersion")]
    public string? ApiVersion { get; set; }

    /// <summary>The kind. Writes take it from the class.</summary>
    [JsonPropertyName("kind")]
    public string? Kind { get; set; }

    /// <summary>The name, namespace, labels and other metadata.</summary>
    [JsonPropertyName("metadata")]
    public V1ObjectMeta Metadata { get; set; } = new();
}

/// <summary>A custom resource with a spec, and a status that is written through the status subresource.</summary>
public abstract class CustomResource<TSpec, TStatus> : CustomResource
    where TSpec : class
    where TStatus : class
{
    /// <summary>The desired state. The generated definition requires it.</summary>
    [JsonPropertyName("spec")]
    public TSpec Spec { get; set; } = null!;

    /// <summary>The observed state. Null until a controller has written it.</summary>
    [JsonPropertyName("status")]
    public TStatus? Status { get; set; }
}
