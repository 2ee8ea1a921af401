using System.Text.Json.Nodes;

namespace Kapell.Machinery.Apply;

/// <summary>
/// Migrates managedFields that record a free-form value of a custom resource as one leaf, as servers do that treat it as atomic. Its owners
/// get every field in it, so that their next apply removes what it omits and others still conflict with them.
/// </summary>
/// <remarks>
/// The owner of an empty object is a leaf too, and a webhook or a default may fill the object. That leaf is written as <c>{".":{}}</c>,
/// which means the same in FieldsV1, and is never migrated.
/// </remarks>
internal static class WholeValueOwners
{
    /// <summary>Migrates entries that were just read.</summary>
    public static void Expand(ManagerEntries entries, JsonObject? live, TypedPlace root) =>
        Visit(entries, live, root, static (owners, value, place) =>
        {
            if (!owners.Any(static o => o.HasDot))
            {
                TypedWalks.ToFieldSet(value, place).ForEach(path => Array.ForEach(owners, owner => owner.Insert(path)));
            }
        });

    /// <summary>Exempts the leaves of entries that are about to be written from later migration.</summary>
    public static void Exempt(ManagerEntries entries, JsonObject? result, TypedPlace root)
    {
        if (root.Value.Type is not { IsCustom: true })
        {
            return;
        }

        foreach ((ManagerId id, ManagerEntry entry) in entries.All.ToArray())
        {
            entries.All[id] = entry with { Set = entry.Set.Copy() };
        }

        Visit(entries, result, root, static (owners, value, place) =>
        {
            if (value is not null || !place.AllowsNull)
            {
                Array.ForEach(owners, static owner => owner.HasDot = true);
            }
        });
    }

    /// <summary>Visits each free-form value that all its owners record as a leaf.</summary>
    private static void Visit(ManagerEntries entries, JsonObject? live, TypedPlace root, Action<FieldSet[], JsonNode?, TypedPlace> visit)
    {
        if (root.Value.Type is { IsCustom: true })
        {
            IEnumerable<ManagerEntry> ofThisVersion = entries.All.Values.Where(e => entries.Versions?.SchemaOf(e.ApiVersion) is null);
            Visit([.. ofThisVersion.Select(static e => e.Set)], live, root, visit);
        }
    }

    /// <param name="owners">The nodes of the managers' sets at this place.</param>
    private static void Visit(FieldSet[] owners, JsonNode? live, TypedPlace place, Action<FieldSet[], JsonNode?, TypedPlace> visit)
    {
        if (owners.Length == 0 || place.ShapeOf(live) == TypedShape.Leaf)
        {
            // After a definition has made a value atomic, the owners of its parts own all of it.
            Array.ForEach(owners, static owner => owner.Collapse());
            return;
        }

        if (place.IsFreeForm && owners.All(static o => o.Member && o.IsLeaf))
        {
            visit(owners, live, place);
            return;
        }

        foreach ((string element, JsonNode? item, TypedPlace child) in place.ShapeOf(live) == TypedShape.Items
            ? place.Items(live).Select(i => (i.Element, i.Value, place.Item))
            : (live as JsonObject ?? []).Select(p => (PathElements.Field(p.Key), p.Value, place.Child(p.Key))))
        {
            Visit([.. owners.Select(o => o.Child(element)).OfType<FieldSet>()], item, child, visit);
        }
    }
}
