using System.Text.Json.Nodes;
using Kapell.Machinery.Decoding;
using Kapell.Machinery.Schemas;
using Kapell.Machinery.Views;

namespace Kapell.Machinery.Apply;

/// <summary>The paths at which two versions of an object differ. The decoder's depth limit bounds the recursion.</summary>
/// <remarks>Kubernetes: sigs.k8s.io/structured-merge-diff/typed Compare</remarks>
internal sealed class Comparison
{
    private static readonly JsonObject NoFields = [];
    private readonly List<string> _path = [];
    private readonly FieldFilter _filter;
    private readonly FieldSet? _applied;

    /// <param name="applied">The paths of <paramref name="after"/> that an apply has set. The rest is read in <see cref="GoForm"/>.</param>
    /// <param name="stored">The bytes of <paramref name="before"/>, if known. A value that equals its bytes is not walked.</param>
    public Comparison(JsonObject before, JsonObject after, TypedPlace root, FieldFilter filter, FieldSet? applied = null,
        JsonView stored = default)
    {
        _filter = filter;
        _applied = applied;

        // A respelled object can differ from the stored one although their JSON is equal.
        CompareFields(before, after, root, Respelled.Contains(after) ? default : stored);
    }

    /// <summary>The added and the modified paths. An added list or object is a path itself, beside its contents.</summary>
    public FieldSet Changed { get; } = new();

    public FieldSet Removed { get; } = new();

    /// <summary>The paths that their former owners lose.</summary>
    public FieldSet Lost => field ??= Changed.Union(Removed);

    /// <summary>True if an item of a keyed list has none of its keys, so that no path names it.</summary>
    public bool HasKeylessItem { get; private set; }

    private bool IsApplied => _applied?.Has(_path) == true;

    /// <summary>True if a value is known to be unchanged. An object is left to the walk, which asks for each of its fields.</summary>
    private static bool IsAsStored(Slot after, TypedPlace place, JsonView stored) =>
        after.IsPresent && place.Value.Kind != ValueKind.Object && stored.DeepEquals(after.Value) && !MayLackKey(place.Field!);

    /// <summary>True for the few built-in lists that can set <see cref="HasKeylessItem"/>, as an unchanged item does too.</summary>
    private static bool MayLackKey(FieldSchema list) =>
        list.ListMapKeys is [string key] && list.Value.Items?.Type?.Field(key) is { IsAlwaysWritten: false, DefaultJson: "" };

    private void Compare(Slot before, Slot after, TypedPlace place, JsonView stored = default)
    {
        if ((!before.IsPresent && !after.IsPresent) || _filter.Skips(_path) || IsAsStored(after, place, stored))
        {
            return;
        }

        TypedShape shape = place.ShapeOf(after.IsPresent ? after.Value : before.Value);
        CompareAs(shape, before, after, place, stored);
        if (!before.IsPresent)
        {
            Changed.Insert(_path);
        }
        else if (!after.IsPresent)
        {
            Removed.Insert(_path);
        }
        else if (place.ShapeOf(before.Value) != shape)
        {
            // A free-form value has changed its type.
            CompareAs(place.ShapeOf(before.Value), before, after, place, stored);
        }
    }

    private void CompareAs(TypedShape shape, Slot before, Slot after, TypedPlace place, JsonView stored)
    {
        if (shape == TypedShape.Leaf || (!place.HasChildren(before.Value) && !place.HasChildren(after.Value)))
        {
            if (before.IsPresent && after.IsPresent && !GoForm.AreEqual(before.Value, after.Value, place.Value, IsApplied))
            {
                Changed.Insert(_path);
            }
        }
        else if (shape == TypedShape.Items)
        {
            CompareItems(place.Items(before.Value), place.Items(after.Value), place.Item);
        }
        else
        {
            CompareFields(before.Value as JsonObject, after.Value as JsonObject, place, stored);
        }
    }

    private void CompareFields(JsonObject? before, JsonObject? after, TypedPlace place, JsonView stored)
    {
        void CompareField(string name, Slot old, Slot now)
        {
            TypedPlace child = place.Child(name);
            _path.Add(child.Field is { } field && field.Name == name ? field.PathElement : PathElements.Field(name));
            old = before is null ? old : GoForm.Of(old, child.Field);
            now = after is null || IsApplied ? now : GoForm.Of(now, child.Field);
            Compare(old, now, child, stored.Field(name));
            _path.RemoveAt(_path.Count - 1);
        }

        foreach ((string name, JsonNode? value) in after ?? NoFields)
        {
            CompareField(name, Slot.In(before, name), Slot.Of(value));
        }

        foreach ((string name, JsonNode? value) in before ?? NoFields)
        {
            if (after?.ContainsKey(name) != true)
            {
                CompareField(name, Slot.Of(value), Slot.Absent);
            }
        }

        if (before is not null && after is not null)
        {
            return;
        }

        foreach (FieldSchema field in place.Value.Type?.AlwaysWritten ?? [])
        {
            if ((before ?? after)?.ContainsKey(field.Name) == false)
            {
                CompareField(field.Name, Slot.Absent, Slot.Absent);
            }
        }
    }

    private void CompareItems(List<KeyedItem> before, List<KeyedItem> after, TypedPlace place)
    {
        Dictionary<string, JsonNode?> old = new(before.Count);
        bool hasDuplicates = false;
        foreach (KeyedItem item in before)
        {
            hasDuplicates |= item.IsDuplicate;
            if (!item.IsDuplicate)
            {
                old.Add(item.Element, item.Value);
            }
        }

        foreach (KeyedItem item in after)
        {
            HasKeylessItem |= item.Element == PathElements.NoKeys;
            hasDuplicates |= item.IsDuplicate;
            if (!item.IsDuplicate)
            {
                bool wasPresent = old.Remove(item.Element, out JsonNode? former);
                CompareItem(item.Element, new Slot(wasPresent, former), Slot.Of(item.Value), place);
            }
        }

        foreach ((string element, JsonNode? value) in old)
        {
            CompareItem(element, Slot.Of(value), Slot.Absent, place);
        }

        if (hasDuplicates)
        {
            CompareDuplicates(Duplicates(before), Duplicates(after), place);
        }
    }

    private void CompareItem(string element, Slot before, Slot after, TypedPlace place)
    {
        _path.Add(element);
        Compare(before, after, place);
        _path.RemoveAt(_path.Count - 1);
    }

    /// <summary>Compares the items that share a key, such as two environment variables of one name. Together they are one leaf.</summary>
    private void CompareDuplicates(ILookup<string, JsonNode?> before, ILookup<string, JsonNode?> after, TypedPlace place)
    {
        foreach (IGrouping<string, JsonNode?> gone in before.Where(items => !after.Contains(items.Key)))
        {
            Removed.Insert([.. _path, gone.Key]);
        }

        foreach (IGrouping<string, JsonNode?> items in after)
        {
            JsonNode?[] old = [.. before[items.Key]];
            if (old.Length != items.Count() || !old.Zip(items).All(p => GoForm.AreEqual(p.First, p.Second, place.Value, isApplied: false)))
            {
                Changed.Insert([.. _path, items.Key]);
            }
        }
    }

    private static ILookup<string, JsonNode?> Duplicates(List<KeyedItem> items) =>
        items.Where(static item => item.IsDuplicate).ToLookup(static item => item.Element, static item => item.Value);
}
