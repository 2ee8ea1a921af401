using System.Buffers.Text;
using Kapell.Machinery.Schemas;

namespace Kapell.Machinery.Views;

/// <summary>
/// Edits. Setting an absent field also adds the objects above it. After a value is set or removed, the views of its former parts are no
/// longer part of the object.
/// </summary>
internal readonly partial struct JsonView
{
    /// <inheritdoc cref="JsonIndex.IsEdited"/>
    public bool IsEdited => index?.IsEdited(Entry) == true;

    /// <inheritdoc cref="JsonIndex.IsReplaced"/>
    public bool IsReplaced => index?.IsReplaced(Entry) == true;

    /// <param name="json">Exactly one valid value.</param>
    public void SetJson(scoped ReadOnlySpan<byte> json)
    {
        int target = Made();
        index!.Set(target, json);
    }

    public void Set(string text)
    {
        if (Lead != '"' || new TextView(this) != text)
        {
            int target = Made();
            index!.Set(target, text);
        }
    }

    public void Set(long number)
    {
        const int DigitsMax = 20;
        Span<byte> digits = stackalloc byte[DigitsMax];
        Utf8Formatter.TryFormat(number, digits, out int length);
        SetJson(digits[..length]);
    }

    /// <summary>Copies another value, or removes this one if the other is absent or null.</summary>
    public void Take(JsonView other)
    {
        if (!other.Exists)
        {
            Remove();
        }
        else if (!Bytes.SequenceEqual(other.Bytes))
        {
            SetJson(other.Bytes);
        }
    }

    /// <summary>Copies another value if it exists and this one does not.</summary>
    public void Default(JsonView other)
    {
        if (!Exists && other.Exists)
        {
            SetJson(other.Bytes);
        }
    }

    /// <inheritdoc cref="JsonNodeFilling.TakeFrom"/>
    public void TakeFrom(string name, JsonView other)
    {
        JsonView value = other.Field(name);
        (value.Exists ? FieldOrNull(name) : Field(name)).Take(value);
    }

    public void Remove()
    {
        if (IsIndexed)
        {
            index!.Remove(Entry);
        }
    }

    /// <summary>Adds an absent value as null.</summary>
    public void EnsurePresent()
    {
        if (!IsIndexed)
        {
            SetJson("null"u8);
        }
    }

    /// <summary>Sets an empty object unless the value is an object.</summary>
    public JsonView EnsureObject()
    {
        if (!IsObject)
        {
            SetJson("{}"u8);
        }

        return new(index, Entry);
    }

    /// <summary>Returns a member by its name, and first adds it as null if it is absent.</summary>
    public JsonView FieldOrNull(string name)
    {
        JsonView owner = EnsureObject(), member = owner.Field(name);
        if (!member.IsIndexed)
        {
            member = new(index, index!.AddMember(owner.Entry, owner.Schema.Type?.IndexOf(name) ?? JsonIndex.Undeclared, name));
            member.SetJson("null"u8);
        }

        return member;
    }

    /// <summary>Appends an item to a list, which may be absent, and returns it.</summary>
    public JsonView Add(scoped ReadOnlySpan<byte> json)
    {
        if (!IsList)
        {
            SetJson("[]"u8);
        }

        _ = FirstItem; // indexes the present items
        JsonView item = new(index, index!.AddItem(Entry));
        item.SetJson(json);
        return item;
    }

    /// <summary>Replaces the items of a list. Its own items, each given at most once, are moved; others are copied.</summary>
    public void SetItems(List<JsonView> items)
    {
        List<int> entries = [];
        foreach (JsonView item in items)
        {
            entries.Add((item.Index == index && index!.ParentOf(item.Entry) == Entry ? item : Add(item.Bytes)).Entry);
        }

        index!.Arrange(Entry, [.. entries]);
    }

    /// <summary>Edits an object as a type with the same field names. Meanwhile, its views of its own type must not be used.</summary>
    public void EditAs(TypeSchema type, Action<JsonView> edit)
    {
        TypeSchema own = Schema.Type!;
        index!.ChangeType(Entry, type);
        edit(this);
        index.ChangeType(Entry, own);
    }

    /// <inheritdoc cref="JsonIndex.MarkRespelled"/>
    public void MarkRespelled(string? emptyField = null) => index!.MarkRespelled(Entry, emptyField);

    /// <summary>Returns the value's entry. For an absent value it is a new one, which must be set next.</summary>
    private int Made()
    {
        if (Entry is not JsonIndex.Absent and int found)
        {
            return found;
        }

        if (missing is 0 or >= TooDeep)
        {
            throw new InvalidOperationException($"the view of {Path} has no place in an object; take it from its parent again");
        }

        JsonView owner = new JsonView(index, entry, missing >> StepBits).EnsureObject();
        int position = (int)(missing & StepMask) - 1;
        return index!.AddMember(owner.Entry, position, owner.Schema.Type!.FieldSpan[position].Name);
    }
}
