using Kapell.Base;
using Kapell.Machinery.Schemas;
using Kapell.Machinery.Views;

namespace Kapell.Machinery.Decoding;

/// <summary>The faults of one request body, in upstream's words.</summary>
internal sealed class DecodingFaults(JsonIndex index)
{
    /// <summary>The first fault for which the body is refused.</summary>
    public string? First { get; set; }

    /// <summary>The unknown and the duplicate fields, by paths with indices.</summary>
    public List<string> Strict { get; } = [];

    /// <summary>Records a value of the wrong type as Go's UnmarshalTypeError: the innermost struct, and a path without indices.</summary>
    public void AddWrongType(int entry, string value, string goType)
    {
        if (First is not null)
        {
            return;
        }

        Stack<string> names = [];
        string? owner = null;
        for (; entry != JsonIndex.Absent; entry = index.ParentOf(entry))
        {
            if (index.DeclarationOf(entry) is { } field)
            {
                names.Push(field.Name);
                owner ??= index.SchemaOf(index.ParentOf(entry)).Type!.GoName;
            }
        }

        First = $"json: cannot unmarshal {value} into Go struct field {owner}.{string.Join('.', names)} of type {goType}";
    }

    public void AddStrict(string what, int owner, string name)
    {
        if (Strict.Count >= ObjectDecoder.StrictErrorsMax)
        {
            return;
        }

        // The path ends at a raw value.
        while (owner != JsonIndex.RootEntry && index.SchemaOf(index.ParentOf(owner)).Kind == ValueKind.Raw)
        {
            owner = index.ParentOf(owner);
        }

        string text = $"{what} {GoQuote.Of(owner == JsonIndex.RootEntry ? name : $"{index.PathOf(owner)}.{name}")}";
        if (!Strict.Contains(text))
        {
            Strict.Add(text);
        }
    }
}
