using System.Runtime.InteropServices;
using System.Text.Json.Nodes;
using Kapell.Machinery.Schemas;
using Kapell.Machinery.Views;

namespace Kapell.Machinery.Apply;

/// <summary>The paths at which two versions of an object differ. The decoder's depth limit bounds the recursion.</summary>
/// <remarks>Kubernetes: sigs.k8s.io/structured-merge-diff/typed Compare</remarks>
internal sealed class Comparison
{
    private readonly List<string> _path = [];
    private readonly FieldFilter _filter;
    private FieldSet? _applied; // at the present path

    /// <param name="before">An object with the schema of <paramref name="after"/>.</param>
    /// <param name="applied">The paths of <paramref name="after"/> that an apply has set. The rest is read in <see cref="GoForm"/>.</param>
    public Comparison(JsonView before, JsonView after, FieldFilter filter, FieldSet? applied = null)
    {
        _filter = filter;
        _applied = applied;
        CompareFields(before, after, new TypedPlace(after.Schema, null));
    }

    /// <summary>The added and the modified paths. An added list or object is a path itself, beside its contents.</summary>
    public FieldSet Changed { get; } = new();

    public FieldSet Removed { get; } = new();

    /// <summary>The paths that their former owners lose.</summary>
    public FieldSet Lost => field ??= Changed.Union(Removed);

    /// <summary>True if an item of a keyed list has none of its keys, so that no path names it.</summary>
    public bool HasKeylessItem { get; private set; }

    private bool IsApplied => _applied is { Member: true };

    public static Comparison Of(JsonObject before, JsonObject after, ValueSchema schema, FieldFilter filter, FieldSet? applied = null)
    {
        using IndexedObject old = new(before, schema), now = new(after, schema);
        return new Comparison(old.Root, now.Root, filter, applied);
    }

    /// <summary>True for the few built-in lists that can set <see cref="HasKeylessItem"/>, as an unchanged item does too.</summary>
    private static bool MayLackKey(FieldSchema list) =>
        list.ListMapKeys is [string key] && list.Value.Items?.Type?.Field(key) is { IsAlwaysWritten: false, DefaultJson: "" };

    /// <summary>Returns a list's items by their path elements. Several may share one, such as two variables of one name.</summary>
    private static Dictionary<string, List<JsonView>> Keyed(JsonView list, TypedPlace place)
    {
        Dictionary<string, List<JsonView>> items = [];
        foreach (JsonView item in list.IsList ? list : default)
        {
            (CollectionsMarshal.GetValueRefOrAddDefault(items, PathElements.OfItem(item, place.Field!), out _) ??= new(1)).Add(item);
        }

        return items;
    }

    /// <summary>True if a value need not be walked. An object in a field is walked, because it may hold a keyless item.</summary>
    private bool IsUnchanged(JsonView before, JsonView after, TypedPlace place) =>
        (place.Field is null || place.Value.Kind != ValueKind.Object) && before.IsIndexed && before.Bytes.SequenceEqual(after.Bytes)
        && !after.IsRespelled && !(after.IsList && place.Field is { } list && MayLackKey(list));

    /// <param name="isField">For each side, true if the value is a field of an object that exists.</param>
    private void CompareAt(string element, JsonView before, JsonView after, TypedPlace place, (bool Before, bool After) isField = default)
    {
        FieldSet? outer = _applied;
        _applied = outer?.Child(element);
        _path.Add(element);
        if (!_filter.Skips(_path) && (_applied is not null || !IsUnchanged(before, after, place)))
        {
            Compare(isField.Before ? GoForm.Of(before, place.Field) : before,
                isField.After && !IsApplied ? GoForm.Of(after, place.Field) : after, place);
        }

        _path.RemoveAt(_path.Count - 1);
        _applied = outer;
    }

    private void Compare(JsonView before, JsonView after, TypedPlace place)
    {
        if (!before.IsIndexed && !after.IsIndexed)
        {
            return;
        }

        TypedShape shape = place.ShapeOf(after.IsIndexed ? after : before);
        CompareAs(shape, before, after, place);
        if (!before.IsIndexed)
        {
            Changed.Insert(_path);
        }
        else if (!after.IsIndexed)
        {
            Removed.Insert(_path);
        }
        else if (place.ShapeOf(before) != shape)
        {
            // A free-form value has changed its type.
            CompareAs(place.ShapeOf(before), before, after, place);
        }
    }

    private void CompareAs(TypedShape shape, JsonView before, JsonView after, TypedPlace place)
    {
        if (shape == TypedShape.Leaf || (!place.HasChildren(before) && !place.HasChildren(after)))
        {
            if (before.IsIndexed && after.IsIndexed && !GoForm.AreEqual(before, after, place.Value, IsApplied))
            {
                Changed.Insert(_path);
            }
        }
        else if (shape == TypedShape.Items)
        {
            CompareItems(Keyed(before, place), Keyed(after, place), place.Item);
        }
        else
        {
            CompareFields(before.IsObject ? before : default, after.IsObject ? after : default, place);
        }
    }

    private void CompareFields(JsonView before, JsonView after, TypedPlace place)
    {
        (bool, bool) exist = (before.IsIndexed, after.IsIndexed);
        void CompareField(FieldSchema? field, string name, JsonView old, JsonView now) =>
            CompareAt(field?.PathElement ?? PathElements.Field(name), old, now,
                field is null ? place.Child(name) : new TypedPlace(field.Value, field), exist);

        foreach (JsonView member in after)
        {
            // Most members are unchanged strings, and need no name.
            JsonView old = before.FieldLike(member);
            if (member.IsObject || member.IsList || !member.Exists || !old.Bytes.SequenceEqual(member.Bytes))
            {
                CompareField(member.Declaration, member.Name, old, member);
            }
        }

        foreach (JsonView member in before)
        {
            if (!after.FieldLike(member).IsIndexed)
            {
                CompareField(member.Declaration, member.Name, member, default);
            }
        }

        if (before.IsIndexed == after.IsIndexed)
        {
            return;
        }

        foreach (FieldSchema field in place.Value.Type?.AlwaysWritten ?? [])
        {
            if (!(before.IsIndexed ? before : after).Field(field.Name).IsIndexed)
            {
                CompareField(field, field.Name, default, default);
            }
        }
    }

    private void CompareItems(Dictionary<string, List<JsonView>> before, Dictionary<string, List<JsonView>> after, TypedPlace place)
    {
        HasKeylessItem |= after.ContainsKey(PathElements.NoKeys);
        foreach ((string element, List<JsonView> items) in after)
        {
            CompareKey(element, before.Remove(element, out List<JsonView>? old) ? old : [], items, place);
        }

        foreach ((string element, List<JsonView> items) in before)
        {
            CompareKey(element, items, [], place);
        }
    }

    /// <summary>Compares the items of one key. If there are several, they are one leaf together.</summary>
    private void CompareKey(string element, List<JsonView> before, List<JsonView> after, TypedPlace place)
    {
        CompareAt(element, before is [JsonView old] ? old : default, after is [JsonView now] ? now : default, place);
        if (after.Count > 1)
        {
            bool areEqual = before.Count == after.Count;
            for (int i = 0; areEqual && i < after.Count; i++)
            {
                areEqual = GoForm.AreEqual(before[i], after[i], place.Value, isApplied: false);
            }

            if (!areEqual)
            {
                Changed.Insert([.. _path, element]);
            }
        }
        else if (before.Count > 1)
        {
            Removed.Insert([.. _path, element]);
        }
    }
}
