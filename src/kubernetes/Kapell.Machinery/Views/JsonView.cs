using System.Buffers.Text;
using System.Runtime.CompilerServices;
using System.Text;
using System.Text.Json.Nodes;
using Kapell.Machinery.Schemas;

namespace Kapell.Machinery.Views;

/// <summary>
/// One untyped value of a <see cref="JsonIndex"/>, on which the generated views are built. The default is an absent value. A value of the
/// wrong type reads as absent.
/// </summary>
/// <param name="missing">
/// For a value that was absent, the way from <paramref name="entry"/> to it: the positions of up to five fields, plus one, in six bits
/// each.
/// </param>
internal readonly partial struct JsonView(JsonIndex? index, int entry, uint missing = 0)
{
    private const int StepBits = 6, FirstStepShift = 4 * StepBits;
    private const uint StepMask = (1 << StepBits) - 1, TooDeep = 1u << 31;

    /// <summary>The value's JSON; empty if it is absent.</summary>
    public ReadOnlySpan<byte> Bytes
    {
        [MethodImpl(MethodImplOptions.NoInlining)]
        get => Entry is not JsonIndex.Absent and int found ? index!.BytesOf(found) : default;
    }

    /// <summary>False if the value is absent or null.</summary>
    public bool Exists => Lead is not (0 or (byte)'n');

    /// <summary>True if the JSON has the value, even as null.</summary>
    public bool IsIndexed => Entry != JsonIndex.Absent;

    public bool IsObject => Lead == '{';

    public bool IsList => Lead == '[';

    public bool HasChildren => FirstItem.IsIndexed;

    /// <summary>The first item of a list, or the first member of an object.</summary>
    public JsonView FirstItem => Entry is not JsonIndex.Absent and int found ? new(index, index!.FirstChildOf(found)) : default;

    public JsonView NextItem => Entry is not JsonIndex.Absent and int found ? new(index, index!.After(found)) : default;

    /// <summary>The name of a member that is present.</summary>
    public string Name => index?.NameOf(Entry) ?? "";

    public ReadOnlySpan<byte> QuotedName => index!.QuotedNameOf(Entry);

    /// <inheritdoc cref="JsonIndex.DeclarationOf"/>
    public FieldSchema? Declaration => index?.DeclarationOf(Entry);

    public ValueSchema Schema => index?.SchemaOf(Entry) ?? ValueSchema.AnyJson;

    /// <summary>True if the decoder has <see cref="Respelled"/> the value or a part of it.</summary>
    public bool IsRespelled => index?.IsRespelled(Entry) == true;

    /// <inheritdoc cref="Respelled.EmptyFieldsOf"/>
    public IReadOnlyList<string> EmptyFields => index?.EmptyFieldsOf(Entry) ?? [];

    /// <summary>The field's path, also if the field is absent. Each call builds it, so read it only to report an error.</summary>
    public FieldPath Path
    {
        get
        {
            FieldPath path = index?.PathOf(entry) ?? FieldPath.Root;
            TypeSchema? type = index?.SchemaOf(entry).Type;
            for (int shift = FirstStepShift; shift >= 0 && type is not null; shift -= StepBits)
            {
                if ((int)((missing >> shift) & StepMask) is > 0 and int step)
                {
                    FieldSchema next = type.FieldSpan[step - 1];
                    (path, type) = (path.Child(next.Name), next.Value.Type);
                }
            }

            return path;
        }
    }

    private JsonIndex? Index => index;

    private byte Lead
    {
        [MethodImpl(MethodImplOptions.NoInlining)]
        get => Entry is not JsonIndex.Absent and int found ? index!.LeadOf(found) : default;
    }

    private int Entry
    {
        get
        {
            if (index is null || index.IsRemoved(entry))
            {
                return JsonIndex.Absent;
            }

            return missing == 0 ? entry : Follow(missing);
        }
    }

    /// <inheritdoc cref="JsonIndex.FieldOf(int, int)"/>
    [MethodImpl(MethodImplOptions.NoInlining)] // thousands of properties call it, and their copies would not fit the CPU's cache
    public JsonView Field(int field)
    {
        if (Entry is not JsonIndex.Absent and int owner)
        {
            int found = index!.FieldOf(owner, field);
            return found == JsonIndex.Absent ? new(index, owner, (uint)field + 1) : new(index, found);
        }

        return new(index, entry, missing >> FirstStepShift == 0 ? (missing << StepBits) | (uint)(field + 1) : missing | TooDeep);
    }

    /// <summary>Returns a member by its name, for maps and for code that serves every kind. An absent one has no path.</summary>
    public JsonView Field(string name)
    {
        const int StackBytes = 64;
        Span<byte> utf8 = stackalloc byte[StackBytes];
        return Field(Encoding.UTF8.TryGetBytes(name, utf8, out int length) ? utf8[..length] : Encoding.UTF8.GetBytes(name));
    }

    /// <inheritdoc cref="Field(string)"/>
    public JsonView Field(scoped ReadOnlySpan<byte> name) => index is null ? default : new(index, index.MemberOf(Entry, name));

    /// <summary>Returns the member with the name of another object's member.</summary>
    public JsonView FieldLike(JsonView member) => Field(member.Index!.Utf8NameOf(member.Entry));

    /// <summary>Returns the value with this one's path in another object.</summary>
    public JsonView In(JsonView root)
    {
        JsonView parent = new(index, index!.ParentOf(Entry));
        if (!parent.IsList)
        {
            return parent.IsIndexed ? parent.In(root).FieldLike(this) : root;
        }

        JsonView list = parent.In(root);
        return list.IsList ? new(list.Index, list.Index!.ItemOf(list.Entry, index.PositionOf(Entry))) : default;
    }

    /// <summary>Reads an object as a type with the same field names, such as an ephemeral container as a container.</summary>
    public JsonView As(TypeSchema type)
    {
        if (!IsObject)
        {
            return default;
        }

        return Schema.Type == type ? this : new(index, index!.Retype(Entry, type));
    }

    /// <summary>Counts the declared fields of an object that are set.</summary>
    public int CountFields()
    {
        int count = 0;
        foreach (JsonView field in this)
        {
            count += field is { Exists: true, Declaration: not null } ? 1 : 0;
        }

        return count;
    }

    /// <summary>Parses the value, for code that works on trees.</summary>
    public JsonNode? ToNode() => Exists ? JsonNode.Parse(Bytes, documentOptions: new() { MaxDepth = JsonDepth.Inner }) : null;

    public JsonObject? ToObject() => ToNode() as JsonObject;

    /// <summary>Compares as <see cref="JsonNode.DeepEquals"/> does, regardless of the order of fields.</summary>
    public bool DeepEquals(JsonView other) => ViewEquality.AreEqual(this, other, isSemantic: false);

    /// <inheritdoc cref="JsonNodeReading.SameAs"/>
    public bool SameAs(JsonView other) => ViewEquality.AreEqual(this, other, isSemantic: true);

    public string? AsText() => Bytes is [(byte)'"', ..] text ? RawJson.Text(text) : null;

    public long? AsLong() =>
        Bytes is { IsEmpty: false } json && Utf8Parser.TryParse(json, out long number, out int length) && length == json.Length
            ? number : null;

    public bool? AsBool() => Lead switch
    {
        (byte)'t' => true,
        (byte)'f' => false,
        _ => null,
    };

    /// <summary>Enumerates the items of a list, or the members of an object. The loop may remove the current one.</summary>
    public Enumerator GetEnumerator() => new(index, FirstItem.Entry);

    /// <summary>Looks for a value that was absent, because an edit may have added it since.</summary>
    private int Follow(uint way)
    {
        int owner = way switch
        {
            <= StepMask => entry,
            < TooDeep => Follow(way >> StepBits),
            _ => JsonIndex.Absent,
        };
        return owner == JsonIndex.Absent ? owner : index!.FieldOf(owner, (int)(way & StepMask) - 1);
    }

    public struct Enumerator(JsonIndex? index, int first)
    {
        private int _current, _next = first;

        public readonly JsonView Current => new(index, _current);

        public bool MoveNext()
        {
            _current = _next;
            _next = _current == JsonIndex.Absent ? _current : index!.After(_current);
            return _current != JsonIndex.Absent;
        }
    }
}
