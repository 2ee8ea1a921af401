using System.Text.Json.Nodes;

namespace Kapell.Machinery.Apply;

/// <summary>
/// Migrates managedFields that record a free-form value of a custom resource as one leaf, as servers do that treat it as atomic. Its owners
/// get every field in it, so that their next apply removes what it omits and others still conflict with them.
/// </summary>
internal static class WholeValueOwners
{
    public static void Expand(ManagerEntries entries, JsonObject? live, TypedPlace root)
    {
        if (root.Value.Type is { IsCustom: true })
        {
            Expand([.. entries.All.Values.Select(static e => e.Set)], live, root);
        }
    }

    /// <param name="owners">The nodes of the managers' sets at this place.</param>
    private static void Expand(FieldSet[] owners, JsonNode? live, TypedPlace place)
    {
        if (owners.Length == 0 || place.ShapeOf(live) == TypedShape.Leaf)
        {
            return;
        }

        if (place.IsFreeForm && owners.All(static o => o.Member && !o.Children.Any()))
        {
            TypedWalks.ToFieldSet(live, place).ForEach(path => Array.ForEach(owners, owner => owner.Insert(path)));
            return;
        }

        foreach ((string element, JsonNode? item, TypedPlace child) in place.ShapeOf(live) == TypedShape.Items
            ? place.Items(live).Select(i => (i.Element, i.Item, place.Item))
            : (live as JsonObject ?? []).Select(p => (PathElements.Field(p.Key), p.Value, place.Child(p.Key))))
        {
            Expand([.. owners.Select(o => o.Child(element)).OfType<FieldSet>()], item, child);
        }
    }
}
