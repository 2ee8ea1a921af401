using System.Reflection;
using System.Text;
using System.Text.Json.Nodes;
using k8s;
using k8s.Models;
using Kapell.Client.Operators;
using Kapell.Machinery;

namespace Kapell.Client.Models;

/// <summary>
/// Converts between <see cref="KubeObject"/> and the classes of the KubernetesClient package. Your own classes work too, if they have a
/// <see cref="KubernetesEntityAttribute"/> with group, version, kind and plural name.
/// </summary>
public static class KubeModels
{
    /// <summary>The resource of a class, from its <see cref="KubernetesEntityAttribute"/>.</summary>
    /// <exception cref="ArgumentException">The class lacks the attribute, or the attribute lacks a name.</exception>
    public static GroupVersionResource ResourceOf<T>()
        where T : IKubernetesObject => Resource(EntityOf(typeof(T)));

    /// <summary>Reads an object into a new instance of a class. Fields that the class lacks are left out.</summary>
    public static T As<T>(this KubeObject source) => KubernetesJson.Deserialize<T>(Encoding.UTF8.GetString(source.Utf8));

    /// <summary>Writes a typed object as JSON, without nulls, and with the <c>apiVersion</c> and <c>kind</c> of its class.</summary>
    public static JsonObject ToNode(this IKubernetesObject model)
    {
        KubernetesEntityAttribute entity = EntityOf(model.GetType());
        JsonObject json = JsonNode.Parse(KubernetesJson.Serialize(model))!.AsObject();
        json["apiVersion"] = Resource(entity).ApiVersion;
        json["kind"] = entity.Kind;
        return json;
    }

    /// <summary>Reads one object. The namespace of a cluster-scoped object is empty.</summary>
    /// <exception cref="StatusException">The object does not exist, or the API server refuses.</exception>
    public static async Task<T> GetAsync<T>(this KubeClient client, string ns, string name, CancellationToken cancellation = default)
        where T : IKubernetesObject => (await client.GetAsync(ResourceOf<T>(), new ObjectKey(ns, name), cancellation)).As<T>();

    /// <summary>Lists the objects of a namespace, or with an empty one those of the whole cluster.</summary>
    public static async Task<IReadOnlyList<T>> ListAsync<T>(this KubeClient client, string ns = "", ListOptions? options = null,
        CancellationToken cancellation = default)
        where T : IKubernetesObject =>
        [.. (await client.ListAsync(ResourceOf<T>(), ns, options ?? ListOptions.None, cancellation)).Items.Select(As<T>)];

    /// <summary>
    /// Creates or updates an object by server-side apply, and returns it as stored. The manager takes over all properties that are not
    /// null, so pass a new object with only the wanted ones.
    /// </summary>
    /// <param name="fieldManager">The writer's name, the same in every call.</param>
    /// <param name="owner">The controlling owner, after which the object is deleted, and whose namespace it gets; null for none.</param>
    public static async Task<T> ApplyAsync<T>(this KubeClient client, T desired, string fieldManager, KubeObject? owner = null,
        CancellationToken cancellation = default)
        where T : IKubernetesObject
    {
        JsonObject json = desired.ToNode();
        return (await client.ApplyAsync(ResourceOf<T>(), owner is null ? json : json.OwnedBy(owner), fieldManager, cancellation)).As<T>();
    }

    private static GroupVersionResource Resource(KubernetesEntityAttribute entity) =>
        new(entity.Group ?? "", entity.ApiVersion, entity.PluralName);

    private static KubernetesEntityAttribute EntityOf(Type type) =>
        type.GetCustomAttribute<KubernetesEntityAttribute>() is { ApiVersion.Length: > 0, Kind.Length: > 0, PluralName.Length: > 0 } entity
            ? entity
            : throw new ArgumentException(
                $"{type.Name} names no resource; give it [KubernetesEntity(Group = ..., ApiVersion = ..., Kind = ..., PluralName = ...)]");
}
