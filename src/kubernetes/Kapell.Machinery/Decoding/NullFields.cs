using Kapell.Machinery.Schemas;
using Kapell.Machinery.Views;

namespace Kapell.Machinery.Decoding;

/// <summary>
/// Adds the nulls that Go writes for an unset list or pointer without omitempty, such as a Role's <c>"rules": null</c>. Tools that compare
/// a manifest with the server's answer tell null from absent.
/// </summary>
internal static class NullFields
{
    /// <summary>Changes an object that is about to be stored. Metadata and status stay as they are.</summary>
    /// <returns>True if a null was set.</returns>
    public static bool Add(JsonView value)
    {
        // Pod templates are hashed and compared, also by earlier releases, so a change could roll them out. Definitions are large.
        if (value is { IsObject: true, Schema: { Kind: ValueKind.Object, Type.GoName: not ("PodSpec" or "CustomResourceDefinitionSpec") } })
        {
            return AddFields(value);
        }

        bool added = false;
        foreach (JsonView item in value is { IsList: true, Schema.Items.Kind: ValueKind.Object } ? value : default)
        {
            added |= Add(item);
        }

        return added;
    }

    private static bool AddFields(JsonView value)
    {
        bool added = false;
        foreach (FieldSchema field in value.Schema.Type!.AlwaysWritten)
        {
            bool isNullable = field.Value.Kind == ValueKind.List || field.Wire is { ByPointer: true };
            if (isNullable && value.Field(field.Name) is { IsIndexed: false } or { IsList: true, HasChildren: false })
            {
                value.FieldOrNull(field.Name).SetJson("null"u8);
                added = true;
            }
        }

        foreach (JsonView child in value)
        {
            added |= child.Declaration is { Name: not ("metadata" or "status") } && Add(child);
        }

        return added;
    }
}
