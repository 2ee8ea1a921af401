using System.Text.Json.Nodes;

namespace Kapell.Machinery;

/// <summary>Extension methods that set defaults in mutable JSON objects.</summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public static class JsonNodeFilling
{
    /// <summary>Sets a string field if it is absent or null.</summary>
    public static void Default(this JsonObject o, string name, string value)
    {
        if (o[name] is null)
        {
            o[name] = JsonValue.Create(value);
        }
    }

    /// <summary>Sets an integer field if it is absent or null.</summary>
    public static void Default(this JsonObject o, string name, long value)
    {
        if (o[name] is null)
        {
            o[name] = JsonValue.Create(value);
        }
    }

    /// <summary>Sets a boolean field if it is absent or null.</summary>
    public static void Default(this JsonObject o, string name, bool value)
    {
        if (o[name] is null)
        {
            o[name] = JsonValue.Create(value);
        }
    }

    /// <summary>Sets a string field if it is absent or empty. Use it for non-pointer strings upstream, where empty means unset.</summary>
    public static void DefaultText(this JsonObject o, string name, string value)
    {
        if (o.Text(name).Length == 0)
        {
            o[name] = JsonValue.Create(value);
        }
    }

    /// <summary>Copies a field from another object, or removes it if the other object lacks it.</summary>
    public static void TakeFrom(this JsonObject o, string name, JsonObject other)
    {
        if (other[name] is { } value)
        {
            o[name] = value.DeepClone();
        }
        else
        {
            o.Remove(name);
        }
    }

    /// <summary>Removes many fields in linear time. Each <see cref="JsonObject.Remove"/> would move all fields behind it.</summary>
    internal static void RemoveAll(this JsonObject o, List<string>? names)
    {
        if (names is not { Count: > 0 })
        {
            return;
        }

        KeyValuePair<string, JsonNode?>[] kept = [.. o.ExceptBy(names, static field => field.Key)];
        o.Clear();
        Array.ForEach(kept, o.Add);
    }
}
