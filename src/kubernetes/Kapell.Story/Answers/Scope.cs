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

    /// <summary>The caller's permissions; null allows everything.</summary>
    public Access? Access { get; init; }

    /// <summary>Ends the search.</summary>
    public CancellationToken Cancellation { get; init; }

    public bool Wants(BlockHead head) => (_hashes.Length == 0 || _hashes.Any(head.MayHold)) && Access?.Allows(head) != false;

    /// <summary>True if the record's values are missing, or must not be served although an older file holds them.</summary>
    public bool Hides(StoryRecord record) =>
        record.Place.IsSecret || Access?.Find(record)?.IsEncrypted == true || HiddenObject.IsHidden(record.Document.Span);

    public bool Wants(StoryRecord record)
    {
        Cancellation.ThrowIfCancellationRequested();
        return Matches(record) && (Access is null || Access.Find(record) is not null);
    }

    private bool Matches(StoryRecord record) =>
        (Resource.Length == 0 || (record.Place.Resource == Resource && record.Place.Group == Group))
        && !(WithoutEvents && record.Place is { Group: "", Resource: "events" })
        && (Namespace.Length == 0 || record.Place.Namespace == Namespace)
        && (Name.Length == 0 || record.Place.Name == Name)
        && (Related.Count == 0 || Related.Contains(record.Uid) || record.Related.Any(Related.Contains));
}
