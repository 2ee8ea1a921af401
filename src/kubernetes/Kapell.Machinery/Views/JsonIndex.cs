using System.Buffers;
using Kapell.Machinery.Schemas;

namespace Kapell.Machinery.Views;

/// <summary>
/// The positions of an object's fields in its JSON, so that a view finds a field without a search. Not thread-safe. The index is pooled,
/// and its views throw once it is disposed.
/// </summary>
/// <remarks>
/// One pass indexes an object with the objects in its fields. A list is skipped until its first use, so that managedFields and a node's
/// images cost little. Fields that the schema lacks have no entry, but stay in the bytes.
/// </remarks>
internal sealed class JsonIndex : IDisposable
{
    /// <summary>The entry of every value that does not exist. It has no bytes and no children.</summary>
    public const int Absent = 0;

    private const int RootEntry = 1, InitialEntries = 256;
    private readonly ReadOnlyMemory<byte> _json;
    private Entry[] _entries = ArrayPool<Entry>.Shared.Rent(InitialEntries);
    private int _count;

    /// <param name="json">A valid JSON object (<see cref="RawJson.Validate"/>), which must not change before the index is disposed.</param>
    public JsonIndex(ReadOnlyMemory<byte> json, TypeSchema type)
    {
        _json = json.TrimStart(" \t\r\n"u8);
        Reserve(RootEntry + 1);
        int fields = AddFields(_json.Span, 0, type, out int length);
        _entries[RootEntry] = new Entry { Schema = type.OpenValue, Length = length, FirstChild = fields };
    }

    public JsonView Root => new(this, RootEntry);

    public ReadOnlySpan<byte> BytesOf(int entry) => _json.Span.Slice(_entries[entry].Start, _entries[entry].Length);

    /// <param name="field">An index into the <see cref="TypeSchema.Fields"/> of the entry's type.</param>
    public int FieldOf(int entry, int field) => _entries[entry].FirstChild == Absent ? Absent : _entries[entry].FirstChild + field;

    public int FieldOf(int entry, string name) =>
        _entries[entry].Schema?.Type?.IndexOf(name) is >= 0 and int field ? FieldOf(entry, field) : Absent;

    public int FirstItemOf(int list)
    {
        if (_entries[list].FirstChild == Absent && BytesOf(list) is [(byte)'[', ..])
        {
            AddItems(list);
        }

        return _entries[list].FirstChild;
    }

    public int ItemAfter(int item) => _entries[item].NextItem;

    public void Dispose()
    {
        ArrayPool<Entry>.Shared.Return(_entries);
        _entries = [];
    }

    /// <summary>Adds one entry for each field of the type, in the schema's order, and returns the first.</summary>
    private int AddFields(ReadOnlySpan<byte> json, int start, TypeSchema type, out int length)
    {
        int first = Reserve(type.FieldSpan.Length);
        RawJson member = new(json[start..]);
        while (member.MoveNext())
        {
            int field = type.IndexOf(member.Name);
            if (field >= 0)
            {
                Fill(first + field, json, start, ref member, type.FieldSpan[field].Value);
            }
        }

        length = member.Start + 1;
        return first;
    }

    private void AddItems(int list)
    {
        ReadOnlySpan<byte> json = _json.Span;
        int start = _entries[list].Start, previous = Absent;
        for (RawJson item = new(json[start..]); item.MoveNext();)
        {
            int entry = Reserve(1);
            Fill(entry, json, start, ref item, _entries[list].Schema!.Items!);
            if (previous == Absent)
            {
                _entries[list].FirstChild = entry;
            }
            else
            {
                _entries[previous].NextItem = entry;
            }

            previous = entry;
        }
    }

    /// <summary>Records the value at a cursor, whose offsets count from <paramref name="parentStart"/>.</summary>
    private void Fill(int entry, ReadOnlySpan<byte> json, int parentStart, ref RawJson cursor, ValueSchema schema)
    {
        int start = parentStart + cursor.ValueStart, fields = Absent;
        if (schema.Kind == ValueKind.Object && json[start] == '{')
        {
            fields = AddFields(json, start, schema.Type!, out int length);
            cursor.EndsAt(cursor.ValueStart + length);
        }

        _entries[entry] = new Entry { Schema = schema, Start = start, Length = cursor.End - cursor.ValueStart, FirstChild = fields };
    }

    /// <summary>Appends empty entries, and returns the first.</summary>
    private int Reserve(int count)
    {
        int first = _count;
        _count += count;
        if (_count > _entries.Length)
        {
            Entry[] larger = ArrayPool<Entry>.Shared.Rent(2 * _count);
            _entries.CopyTo(larger, 0);
            ArrayPool<Entry>.Shared.Return(_entries);
            _entries = larger;
        }

        _entries.AsSpan(first, count).Clear();
        return first;
    }

    private struct Entry
    {
        public ValueSchema? Schema;
        public int Start, Length;
        public int FirstChild, NextItem;
    }
}
