using Kapell.Story.History;

namespace Kapell.Story.Answers;

/// <summary>The filter that selects the objects of a history query. An empty field matches everything.</summary>
/// <param name="Group">The API group; ignored without a resource.</param>
/// <param name="Related">Objects with one of these uids, and those that name one as owner or as the subject of an event.</param>
internal sealed record Scope(string Group, string Resource, string Namespace, string Name, IReadOnlyList<string> Related)
{
    private readonly uint[] _hashes = Related.Count > 0 ? [.. Related.Select(static u => ObjectPlace.HashOf(u))]
        : Resource.Length > 0 && Name.Length > 0 ? [new ObjectPlace(Group, Resource, Namespace, Name).Hash] : [];

    public static readonly Scope All = new("", "", "", "", []);

    /// <summary>True if the query names specific objects. Their first known state is then reported too.</summary>
    public bool IsOne => _hashes.Length > 0;

    /// <summary>True reports only writes by human users. The previous state in a diff may come from any writer.</summary>
    public bool OnlyPeople { get; init; }

    public bool WithoutEvents { get; init; }

    public bool Wants(BlockHead head) => _hashes.Length == 0 || _hashes.Any(head.MayHold);

    public bool Wants(StoryRecord record) =>
        (Resource.Length == 0 || (record.Place.Resource == Resource && record.Place.Group == Group))
        && !(WithoutEvents && record.Place is { Group: "", Resource: "events" })
        && (Namespace.Length == 0 || record.Place.Namespace == Namespace)
        && (Name.Length == 0 || record.Place.Name == Name)
        && (Related.Count == 0 || Related.Contains(record.Uid) || record.Related.Any(Related.Contains));
}
