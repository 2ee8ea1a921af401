using System.Buffers;
using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using System.Text;
using Kapell.Machinery.Schemas;

namespace Kapell.Machinery.Views;

/// <summary>
/// The positions of an object's values in its JSON, so that a view finds a field without parsing. Not thread-safe, not even for reading.
/// The index is pooled, and its views throw once it is disposed.
/// </summary>
/// <remarks>
/// One pass indexes an object with the objects in its fields. A list or map is skipped until its first use, so that managedFields and a
/// node's images cost little. Fields that the schema lacks are found only by name.
/// </remarks>
internal sealed partial class JsonIndex : IDisposable
{
    /// <summary>The entry of every value that does not exist. It has no bytes and no children.</summary>
    public const int Absent = 0;

    /// <summary>The position of a map's key, or of a field that the schema lacks.</summary>
    public const int Undeclared = -1;

    public const int RootEntry = 1;
    private const int InitialEntries = 256, PooledEntriesMax = 16_384;

    /// <summary>Up to so many members are searched one by one.</summary>
    private const int SearchedMax = 32;

    private readonly ArraySegment<byte> _json;
    private readonly FieldPath _path;
    private Entry[] _entries = ArrayPool<Entry>.Shared.Rent(InitialEntries);
    private int _count;
    private Dictionary<int, Dictionary<string, int>>? _tables; // the members of larger objects
    private Dictionary<int, int>? _lastItems;

    /// <param name="json">A valid JSON object (<see cref="RawJson.Validate"/>), which must not change before the index is disposed.</param>
    /// <param name="path">The object's place in a larger one, for error messages.</param>
    public JsonIndex(ReadOnlyMemory<byte> json, TypeSchema type, FieldPath? path = null)
        : this(json, type.OpenValue, path)
    {
    }

    public JsonIndex(ReadOnlyMemory<byte> json, ValueSchema schema, FieldPath? path = null)
    {
        _json = MemoryMarshal.TryGetArray(json, out ArraySegment<byte> bytes) ? bytes : json.ToArray(); // quicker to slice
        _path = path ?? FieldPath.Root;
        _entries[Absent] = new Entry { Schema = ValueSchema.AnyJson, State = State.Open };
        _entries[RootEntry] = new Entry { Schema = schema };
        _count = RootEntry + 1;
        int start = json.Length - json.Span.TrimStart(" \t\r\n"u8).Length;
        if (start < json.Length)
        {
            Keep(RootEntry, start, json.Length - start);
        }
    }

    [Flags]
    private enum State : byte
    {
        Open = 1, // its children have entries
        Dirty = 2, // its bytes are outdated, and are joined from its children at their next use
        Edited = 4,
        Replaced = 8,
        Removed = 16,
        Retyped = 32,
        Respelled = 64,
        EscapedName = 128,
    }

    public JsonView Root => new(this, RootEntry);

    public ReadOnlySpan<byte> BytesOf(int entry)
    {
        if (Is(entry, State.Dirty))
        {
            Write(entry);
        }

        return Slice(_entries[entry].Start, _entries[entry].Length);
    }

    /// <summary>The first byte of a value, which tells its kind; zero if it is absent.</summary>
    public byte LeadOf(int entry) => _entries[entry].Lead;

    public ValueSchema SchemaOf(int entry) => _entries[entry].Schema;

    public int ParentOf(int entry) => _entries[entry].Parent;

    public int PositionOf(int entry) => _entries[entry].Position;

    public bool IsRemoved(int entry) => Is(entry, State.Removed);

    /// <param name="field">An index into the <see cref="TypeSchema.Fields"/> of the entry's type.</param>
    public int FieldOf(int entry, int field)
    {
        int child = FirstChildOf(entry);
        if ((_entries[entry].Fields & BitOf(field)) == 0)
        {
            return Absent;
        }

        while (child != Absent && _entries[child].Position != field)
        {
            child = _entries[child].Next;
        }

        return child;
    }

    public int MemberOf(int entry, ReadOnlySpan<byte> name)
    {
        int child = LeadOf(entry) == '{' ? FirstChildOf(entry) : Absent;
        for (int searched = 0; child != Absent; child = After(child))
        {
            if (++searched > SearchedMax || Is(child, State.EscapedName))
            {
                return TableOf(entry).GetValueOrDefault(Encoding.UTF8.GetString(name));
            }

            if (_entries[child].NameLength == name.Length + 2 && QuotedNameOf(child)[1..^1].SequenceEqual(name))
            {
                break;
            }
        }

        return child;
    }

    /// <summary>Finds an item from where the list's last search has ended, so that asking for each in turn stays linear.</summary>
    public int ItemOf(int list, int position)
    {
        bool resumes = (_lastItems ??= []).TryGetValue(list, out int item) && !IsRemoved(item) && PositionOf(item) <= position;
        for (item = resumes ? item : FirstChildOf(list); item != Absent && PositionOf(item) < position; item = After(item))
        {
            _lastItems[list] = item;
        }

        return item;
    }

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public int FirstChildOf(int entry) => Is(entry, State.Open) ? _entries[entry].FirstChild : Open(entry);

    public int After(int entry) => _entries[entry].Next;

    /// <summary>Returns a read-only entry that shows an object's present bytes as another type. It has the same path.</summary>
    public int Retype(int entry, TypeSchema type)
    {
        _ = BytesOf(entry);
        int added = Add(type.OpenValue, Absent);
        _entries[added] = _entries[entry] with { Schema = type.OpenValue, FirstChild = Absent, Fields = 0, State = State.Retyped };
        return added;
    }

    /// <summary>The declaration of a member; null for a map's value, an unknown field, an item of a list and the root.</summary>
    public FieldSchema? DeclarationOf(int entry) => _entries[entry] is { NameLength: > 0, Position: >= 0 and int position }
        ? SchemaOf(ParentOf(entry)).Type!.FieldSpan[position]
        : null;

    /// <summary>The name of a member; null for the root and for an item of a list.</summary>
    public string? NameOf(int entry) =>
        _entries[entry].NameLength == 0 ? null : DeclarationOf(entry)?.Name ?? RawJson.Text(QuotedNameOf(entry));

    public ReadOnlySpan<byte> Utf8NameOf(int entry) =>
        Is(entry, State.EscapedName) ? Encoding.UTF8.GetBytes(NameOf(entry)!) : QuotedNameOf(entry)[1..^1];

    public ReadOnlySpan<byte> QuotedNameOf(int entry) => Slice(_entries[entry].NameStart, _entries[entry].NameLength);

    public FieldPath PathOf(int entry)
    {
        if (ParentOf(entry) == Absent)
        {
            return _path;
        }

        FieldPath above = PathOf(ParentOf(entry));
        return NameOf(entry) is { } name ? above.Child(name) : above.Index(PositionOf(entry));
    }

    public void Dispose()
    {
        Return(_entries, PooledEntriesMax);
        Return(_added, PooledBytesMax);
        (_entries, _added) = ([], []);
    }

    // The pool would keep the arrays of a huge object for each thread.
    private static void Return<T>(T[] rented, int lengthMax)
    {
        if (rented.Length > 0 && rented.Length <= lengthMax)
        {
            ArrayPool<T>.Shared.Return(rented);
        }
    }

    // A bit stands for several fields of a large type, so only a clear one is certain.
    private static ulong BitOf(int field) => 1ul << field;

    private bool Is(int entry, State state) => (_entries[entry].State & state) != 0;

    /// <returns>The value's first child.</returns>
    private int Open(int entry)
    {
        if (LeadOf(entry) is (byte)'{' or (byte)'[')
        {
            AddChildren(BytesOf(entry), entry);
        }

        return _entries[entry].FirstChild;
    }

    private Dictionary<string, int> TableOf(int entry)
    {
        if (!(_tables ??= []).TryGetValue(entry, out Dictionary<string, int>? table))
        {
            _tables[entry] = table = [];
            for (int child = FirstChildOf(entry); child != Absent; child = After(child))
            {
                table[NameOf(child)!] = child;
            }
        }

        return table;
    }

    /// <summary>Adds the members of an object or the items of a list, and records and returns its length.</summary>
    /// <param name="json">Begins with the value.</param>
    private int AddChildren(ReadOnlySpan<byte> json, int parent)
    {
        (ValueSchema schema, int start) = (SchemaOf(parent), _entries[parent].Start);
        TypeSchema? type = schema.Type;
        _entries[parent].State |= State.Open;
        RawJson cursor = new(json);
        while (cursor.MoveNext())
        {
            int position = type?.IndexOf(cursor.Name) ?? Undeclared;
            int child = json[0] == '[' ? AddItem(parent)
                : AddMember(parent, position, start + cursor.Start, cursor.NameLength, cursor.IsNameEscaped);
            ref Entry added = ref _entries[child];
            (added.Start, added.Lead) = (start + cursor.ValueStart, json[cursor.ValueStart]);

            // A raw value may be very deep, and would be skipped once for each of its levels.
            if (added.Lead is (byte)'{' or (byte)'[' && (schema.Kind == ValueKind.Raw || added.Schema.Kind == ValueKind.Object))
            {
                cursor.EndsAt(cursor.ValueStart + AddChildren(json[cursor.ValueStart..], child));
            }
            else
            {
                added.Length = cursor.End - cursor.ValueStart;
            }
        }

        return _entries[parent].Length = cursor.Start + 1;
    }

    private struct Entry
    {
        public ValueSchema Schema;
        public ulong Fields; // the BitOf each declared member
        public int Start, Length;
        public int NameStart, NameLength; // with the quotes
        public int Parent, FirstChild, Next;
        public int Previous; // of the first child: the last one
        public int Position; // of a field in its type, or of an item in its list
        public byte Lead;
        public State State;
    }
}
