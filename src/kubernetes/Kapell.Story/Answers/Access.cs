using Kapell.Story.History;

namespace Kapell.Story.Answers;

/// <summary>A collection that the caller of a query may read.</summary>
/// <param name="Namespace">Empty for all namespaces.</param>
/// <param name="Revision">The revision that created the namespace. Older records belong to an earlier namespace of that name.</param>
/// <param name="Since">The namespace's creation time in Unix milliseconds, because a restore may have set the revisions back.</param>
/// <param name="IsEncrypted">True if the store encrypts the resource. Records from before that are served without their values.</param>
internal sealed record Grant(string Group, string Resource, string Namespace, long Revision = 0, long Since = 0, bool IsEncrypted = false);

/// <summary>The API server's decision on what the caller of a query may read. The search sees no other record.</summary>
/// <param name="SeesBindings">True if the caller may learn the role bindings that allowed the writes of other users.</param>
internal sealed record Access(string User, bool SeesBindings, IReadOnlyList<Grant> Grants)
{
    private readonly Dictionary<ObjectCollection, Grant> _grants =
        Grants.ToDictionary(static g => new ObjectCollection(g.Group, g.Resource, g.Namespace));

    private readonly HashSet<uint> _hashes = [.. Grants.Select(static g => new ObjectCollection(g.Group, g.Resource, g.Namespace).Hash)];

    public bool Allows(BlockHead head) => !head.MayHold(BlockHead.CollectionsHash) || head.Hashes.Any(_hashes.Contains);

    /// <returns>The grant that covers the record, or null.</returns>
    public Grant? Find(StoryRecord record) =>
        (_grants.GetValueOrDefault(record.Place.Collection with { Namespace = "" }) ?? _grants.GetValueOrDefault(record.Place.Collection))
            is { } grant && record.Revision >= grant.Revision && record.At.ToUnixTimeMilliseconds() >= grant.Since ? grant : null;
}
