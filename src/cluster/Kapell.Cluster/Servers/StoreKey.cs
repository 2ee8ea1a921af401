namespace Kapell.Cluster.Servers;

/// <summary>The object that a key such as <c>/registry/GROUP/PLURAL/NAMESPACE/NAME</c> holds. Built-in kinds have no group.</summary>
/// <param name="Kind">The resource as kubectl names it; null if the key holds no object, and <paramref name="Name"/> is all of it.</param>
internal sealed record StoreKey(string? Kind, string? Namespace, string Name)
{
    public static StoreKey Parse(string key) => key.Split('/') switch
    {
        ["", "registry", "services", "endpoints", var space, var name] => new("endpoints", space, name),
        ["", "registry", "services", _, var space, var name] => new("services", space, name),
        ["", "registry", "minions", var name] => new("nodes", null, name),
        ["", "registry", "controllers", var space, var name] => new("replicationcontrollers", space, name),
        ["", "registry", var group, var plural, var space, var name] => new($"{plural}.{group}", space, name),
        ["", "registry", var group, var plural, var name] when group.Contains('.') => new($"{plural}.{group}", null, name),
        ["", "registry", var plural, var space, var name] => new(plural, space, name),
        ["", "registry", var plural, var name] => new(plural, null, name),
        _ => new(null, null, key),
    };

    /// <summary>The object as <c>kapell restore --only</c> names it.</summary>
    public override string ToString() => string.Join('/', ((string?[])[Namespace, Kind, Name]).OfType<string>());
}
