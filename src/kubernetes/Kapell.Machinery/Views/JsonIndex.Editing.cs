using System.Buffers;
using System.Text;
using Kapell.Machinery.Schemas;

namespace Kapell.Machinery.Views;

/// <summary>
/// Edits. No byte is ever overwritten: a new value is appended to a second buffer, whose offsets continue those of the JSON. The enclosing
/// objects and lists are encoded again by the next <see cref="BytesOf"/>, so calling that after each edit of a loop takes quadratic time.
/// </summary>
internal sealed partial class JsonIndex
{
    private const int InitialBytes = 16 << 10, PooledBytesMax = 256 << 10, AddedBytesMax = 128 << 20;

    private byte[] _added = [];
    private int _addedLength;

    private int EndOfBytes => _json.Count + _addedLength;

    /// <summary>True if the value or a part of it was edited since <see cref="ForgetEdits"/>.</summary>
    public bool IsEdited(int entry) => Is(entry, State.Edited);

    /// <summary>True if, since <see cref="ForgetEdits"/>, the whole value was set or its items have moved.</summary>
    public bool IsReplaced(int entry) => Is(entry, State.Replaced);

    public void ForgetEdits()
    {
        foreach (ref Entry entry in _entries.AsSpan(0, _count))
        {
            entry.State &= ~(State.Edited | State.Replaced);
        }
    }

    /// <param name="json">Exactly one valid value.</param>
    public void Set(int entry, ReadOnlySpan<byte> json)
    {
        int start = EndOfBytes;
        Append(json);
        SetAppended(entry, start);
    }

    public void Set(int entry, string text)
    {
        int start = EndOfBytes;
        AppendQuoted(text);
        SetAppended(entry, start);
    }

    /// <summary>Appends a member that the object lacks. Its value must be set next.</summary>
    public int AddMember(int parent, int position, string name)
    {
        _ = FirstChildOf(parent);
        int start = EndOfBytes;
        bool isEscaped = AppendQuoted(name);
        Touch(parent);
        return AddMember(parent, position, start, EndOfBytes - start, isEscaped);
    }

    public void Remove(int entry)
    {
        (int parent, int previous, int next) = (ParentOf(entry), _entries[entry].Previous, After(entry));
        int first = _entries[parent].FirstChild;
        Touch(parent);
        _tables?.GetValueOrDefault(parent)?.Remove(NameOf(entry)!);
        _entries[next == Absent ? first : next].Previous = previous;
        ref int link = ref entry == first ? ref _entries[parent].FirstChild : ref _entries[previous].Next;
        link = next;
        _entries[entry].State |= State.Removed;
        _entries[parent].State |= LeadOf(parent) == '[' ? State.Replaced : 0;
    }

    /// <summary>Keeps only the given items of a list, in that order.</summary>
    public void Arrange(int list, ReadOnlySpan<int> items)
    {
        _ = FirstChildOf(list);
        Touch(list);
        DropChildren(list);
        _entries[list].State |= State.Replaced;
        foreach (int item in items)
        {
            _entries[item].State &= ~State.Removed;
            LinkItem(list, item);
        }
    }

    /// <summary>Numbers an object's fields by another type, in which fields of the same name have the same type.</summary>
    public void ChangeType(int entry, TypeSchema type)
    {
        int first = FirstChildOf(entry);
        _entries[entry].Fields = 0;
        for (int child = first; child != Absent; child = After(child))
        {
            _entries[child].Position = type.IndexOf(Utf8NameOf(child));
            _entries[entry].Fields |= BitOf(PositionOf(child));
        }

        _entries[entry].Schema = type.OpenValue;
    }

    private void SetAppended(int entry, int start)
    {
        Touch(entry);
        Keep(entry, start, EndOfBytes - start);
        _entries[entry].State |= State.Replaced;
    }

    private void Touch(int entry)
    {
        const State Touched = State.Dirty | State.Edited;
        for (; entry != Absent; entry = ParentOf(entry))
        {
            if (Is(entry, State.Removed | State.Retyped))
            {
                throw new InvalidOperationException($"{PathOf(entry)} is removed or read as another type, so its edit would be lost");
            }

            if ((_entries[entry].State & Touched) == Touched)
            {
                return;
            }

            _entries[entry].State |= Touched;
        }
    }

    private ReadOnlySpan<byte> Slice(int start, int length) =>
        start < _json.Count ? _json.AsSpan(start, length) : _added.AsSpan(start - _json.Count, length);

    /// <summary>Appends a value. An edited one is joined from its children, and has these bytes from now on.</summary>
    private void Write(int entry)
    {
        ref Entry value = ref _entries[entry];
        if (!Is(entry, State.Dirty))
        {
            Append(Slice(value.Start, value.Length));
            return;
        }

        int start = EndOfBytes;
        Reserve(1)[0] = value.Lead;
        for (int child = value.FirstChild; child != Absent; child = After(child))
        {
            if (child != value.FirstChild)
            {
                Reserve(1)[0] = (byte)',';
            }

            if (value.Lead == '{')
            {
                Append(QuotedNameOf(child));
                Reserve(1)[0] = (byte)':';
            }

            Write(child);
        }

        Reserve(1)[0] = (byte)(value.Lead == '{' ? '}' : ']');
        (value.Start, value.Length) = (start, EndOfBytes - start);
        value.State &= ~State.Dirty;
    }

    /// <returns>True if the text may have escapes.</returns>
    private bool AppendQuoted(string text)
    {
        if (text.AsSpan().ContainsAnyExceptInRange(' ', '~') || text.AsSpan().ContainsAny('"', '\\'))
        {
            Append(JsonBytes.Of(text, static (text, writer) => writer.WriteStringValue(text)));
            return true;
        }

        Span<byte> quoted = Reserve(text.Length + 2);
        quoted[0] = quoted[^1] = (byte)'"';
        Ascii.FromUtf16(text, quoted[1..], out _);
        return false;
    }

    private void Append(ReadOnlySpan<byte> bytes) => bytes.CopyTo(Reserve(bytes.Length));

    private Span<byte> Reserve(int length)
    {
        if (_addedLength + length > _added.Length)
        {
            Grow(_addedLength + length);
        }

        _addedLength += length;
        return _added.AsSpan(_addedLength - length, length);
    }

    // The smaller buffer is not returned to the pool, because callers may still read spans of it.
    private void Grow(int needed)
    {
        byte[] larger = needed <= AddedBytesMax ? ArrayPool<byte>.Shared.Rent(Math.Max(InitialBytes, needed)) : throw TooLarge();
        _added.AsSpan(0, _addedLength).CopyTo(larger);
        _added = larger;
    }
}
