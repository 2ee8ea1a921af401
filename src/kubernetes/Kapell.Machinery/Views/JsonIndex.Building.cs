using System.Buffers;
using System.Runtime.CompilerServices;
using Kapell.Machinery.Schemas;

namespace Kapell.Machinery.Views;

/// <summary>Adds entries. The decoder does so itself while it checks a request's bytes, which are then not read again.</summary>
internal sealed partial class JsonIndex
{
    /// <summary>Above what the largest request and the largest stored object can have together.</summary>
    private const int EntriesMax = 4 << 20;

    private Dictionary<int, List<string>>? _emptyFields;

    /// <summary>Appends a member, whose value must be given next.</summary>
    public int AddMember(int parent, int position, int nameStart, int nameLength, bool isNameEscaped)
    {
        ValueSchema owner = SchemaOf(parent);
        ValueSchema schema = position switch
        {
            Undeclared when owner.Kind == ValueKind.Map => owner.Items!,
            Undeclared => ValueSchema.AnyJson,
            _ => owner.Type!.FieldSpan[position].Value,
        };
        int child = Add(schema, parent);
        ref Entry added = ref _entries[child];
        (added.Position, added.NameStart, added.NameLength) = (position, nameStart, nameLength);
        added.State = isNameEscaped ? State.EscapedName : 0;
        _entries[parent].Fields |= position == Undeclared ? 0 : BitOf(position);
        Link(parent, child);
        _tables?.GetValueOrDefault(parent)?[NameOf(child)!] = child;
        return child;
    }

    /// <summary>Appends an item, whose value must be given next.</summary>
    public int AddItem(int list)
    {
        ValueSchema owner = SchemaOf(list);
        int item = Add(owner.Kind == ValueKind.List ? owner.Items! : ValueSchema.AnyJson, list);
        LinkItem(list, item);
        return item;
    }

    /// <summary>Gives an entry a value that is in the index's bytes.</summary>
    public void Keep(int entry, int start, int length)
    {
        DropChildren(entry);
        ref Entry kept = ref _entries[entry];
        (kept.Start, kept.Length, kept.Lead) = (start, length, Slice(start, 1)[0]);
        kept.State &= ~(State.Open | State.Dirty | State.Respelled);
        _emptyFields?.Remove(entry);
    }

    /// <summary>Begins an object or a list, whose children the caller adds.</summary>
    public void Begin(int entry, int start)
    {
        Keep(entry, start, 1);
        _entries[entry].State |= State.Open;
    }

    /// <summary>Ends an object or a list. It keeps its bytes only if they hold nothing but its children, not even a space.</summary>
    public void End(int entry, int end)
    {
        int length = 1;
        for (int child = _entries[entry].FirstChild; child != Absent; child = After(child))
        {
            length += _entries[child].Length + 1 + (_entries[child].NameLength is > 0 and int name ? name + 1 : 0);
        }

        _entries[entry].Length = end - _entries[entry].Start;
        if (_entries[entry].Length != Math.Max(2, length))
        {
            Touch(entry);
        }
    }

    /// <summary>Marks a value and all that contain it as <see cref="Respelled"/>.</summary>
    /// <param name="emptyField">A field of the value that was dropped for being empty.</param>
    public void MarkRespelled(int entry, string? emptyField = null)
    {
        if (emptyField is not null && !EmptyFieldsOf(entry).Contains(emptyField))
        {
            (_emptyFields ??= [])[entry] = [.. EmptyFieldsOf(entry), emptyField];
        }

        for (; entry != Absent && !IsRespelled(entry); entry = ParentOf(entry))
        {
            _entries[entry].State |= State.Respelled;
        }
    }

    public bool IsRespelled(int entry) => Is(entry, State.Respelled);

    public IReadOnlyList<string> EmptyFieldsOf(int entry) => (IReadOnlyList<string>?)_emptyFields?.GetValueOrDefault(entry) ?? [];

    private static StatusException TooLarge() => new(Status.TooLarge("the request changes too many values; split it into several"));

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private int Add(ValueSchema schema, int parent)
    {
        if (_count == _entries.Length)
        {
            GrowEntries();
        }

        ref Entry added = ref _entries[_count];
        added = default;
        (added.Schema, added.Parent) = (schema, parent);
        return _count++;
    }

    private void GrowEntries()
    {
        Entry[] larger = _count < EntriesMax ? ArrayPool<Entry>.Shared.Rent(2 * _count) : throw TooLarge();
        _entries.CopyTo(larger, 0);
        Return(_entries, PooledEntriesMax);
        _entries = larger;
    }

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private void Link(int parent, int child)
    {
        Entry[] entries = _entries;
        int first = entries[parent].FirstChild;
        entries[child].Next = Absent;
        if (first == Absent)
        {
            entries[parent].FirstChild = entries[child].Previous = child;
            return;
        }

        int last = entries[child].Previous = entries[first].Previous;
        entries[last].Next = entries[first].Previous = child;
    }

    private void LinkItem(int list, int item)
    {
        Link(list, item);
        _entries[item].Position = _entries[item].Previous == item ? 0 : PositionOf(_entries[item].Previous) + 1;
    }

    private void DropChildren(int entry)
    {
        for (int child = _entries[entry].FirstChild; child != Absent; child = After(child))
        {
            _entries[child].State |= State.Removed;
        }

        (_entries[entry].FirstChild, _entries[entry].Fields) = (Absent, 0);
        _tables?.Remove(entry);
    }
}
