using Kapell.Machinery;

namespace Kapell.Traffic.Routing;

/// <summary>Asks for objects that routes refer to.</summary>
/// <param name="Kind">One of the constants, or a kind whose objects are found by their key.</param>
internal readonly record struct ObjectQuery(string Kind, ObjectKey Key)
{
    /// <summary>The EndpointSlices of the Service with this key.</summary>
    public const string Slices = "EndpointSlice";

    /// <summary>The Middlewares whose reference is the key's name.</summary>
    public const string Middlewares = "Middleware";

    /// <summary>The NetworkPolicies of the key's namespace.</summary>
    public const string Policies = "NetworkPolicy";

    /// <summary>The LoadBalancer Services that have the servers' TCP port whose number is the key's name.</summary>
    public const string Balancers = "LoadBalancer";
}

internal delegate IReadOnlyList<KubeObject> ObjectSource(ObjectQuery query);

/// <summary>Remembers the answers of a source. They are all that a table depends on, and all that the traffic process gets.</summary>
internal sealed class RecordedQueries(ObjectSource? source)
{
    public Dictionary<ObjectQuery, IReadOnlyList<KubeObject>> Answers { get; } = [];

    public IReadOnlyList<KubeObject> Find(ObjectQuery query)
    {
        if (!Answers.TryGetValue(query, out IReadOnlyList<KubeObject>? found) && source is not null)
        {
            found = Answers[query] = source(query);
        }

        return found ?? [];
    }

    /// <summary>Stops asking the source. From then on <see cref="Find"/> is thread-safe.</summary>
    public void Freeze() => source = null;

    /// <summary>True if a source still gives the very same objects.</summary>
    public bool AreCurrent(ObjectSource now) => Answers.All(answer => answer.Value.SequenceEqual(now(answer.Key)));
}
