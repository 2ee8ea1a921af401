using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Machinery.Schemas;
using Kapell.Machinery.Views;

namespace Kapell.Machinery.Apply;

/// <summary>Serializes FieldsV1 path elements and formats field paths for messages.</summary>
internal static class PathElements
{
    /// <summary>The path element of an item that has none of its list's keys.</summary>
    public const string NoKeys = "k:{}";

    public static string Field(string name) => "f:" + name;

    /// <summary>
    /// Returns the path element of an item in a set or keyed list. An absent key takes the schema's default (TCP for a port's protocol); a
    /// key without a default is omitted.
    /// </summary>
    public static string OfItem(JsonNode? item, FieldSchema list)
    {
        if (list.ListType == ListType.Set)
        {
            return "v:" + Text(item);
        }

        if (list.ListMapKeys is [string only] && OfPlainKey(only, (item as JsonObject)?[only].AsText()) is { } element)
        {
            return element;
        }

        JsonObject key = [];
        foreach (string name in list.ListMapKeys.Order(StringComparer.Ordinal))
        {
            FieldSchema? field = list.Value.Items?.Type?.Field(name);
            if (item is JsonObject fields && fields.TryGetPropertyValue(name, out JsonNode? value))
            {
                key[name] = value?.DeepClone();
            }
            else if (field is { DefaultJson.Length: > 0 })
            {
                key[name] = JsonNode.Parse(field.DefaultJson);
            }
            else if (GoForm.Of(default, field) is { IsIndexed: true } zero)
            {
                key[name] = zero.ToNode();
            }
        }

        return "k:" + Text(key);
    }

    /// <inheritdoc cref="OfItem(JsonNode, FieldSchema)"/>
    public static string OfItem(JsonView item, FieldSchema list) =>
        (list is { ListType: ListType.Map, ListMapKeys: [string only] } ? OfPlainKey(only, item.Field(only).AsText()) : null)
        ?? OfItem(item.ToNode(), list);

    /// <summary>Returns the canonical form of a FieldsV1 path element; null if it is malformed.</summary>
    public static string? Normalize(string element)
    {
        if (element.Length < 2 || element[1] != ':')
        {
            return null;
        }

        try
        {
            return element[0] switch
            {
                'f' => element,
                'k' when IsPlainKey(element) => element,
                'i' => int.TryParse(element.AsSpan(2), out _) ? element : null,
                'v' => "v:" + Text(JsonNode.Parse(element[2..])),
                'k' => JsonNode.Parse(element[2..]) is JsonObject o
                    ? "k:" + Text(new JsonObject(
                        o.OrderBy(p => p.Key, StringComparer.Ordinal).Select(p => KeyValuePair.Create(p.Key, p.Value?.DeepClone()))))
                    : null,
                _ => null,
            };
        }
        catch (JsonException)
        {
            return null;
        }
        catch (Exception e) when (e is ArgumentException or InvalidOperationException)
        {
            // The JSON has a duplicate property name, or half a surrogate pair.
            return null;
        }
    }

    /// <summary>Formats a path for messages: <c>.spec.template.spec.containers[name="web"].image</c>.</summary>
    public static string Show(IReadOnlyList<string> path)
    {
        StringBuilder text = new();
        foreach (string element in path)
        {
            string rest = element[2..];
            text.Append(element[0] switch
            {
                'f' => "." + rest,
                'v' => "[=" + rest + "]",
                'i' => "[" + rest + "]",
                _ => "[" + string.Join(',', ((JsonObject)JsonNode.Parse(rest)!).Select(p => p.Key + "=" + Text(p.Value))) + "]",
            });
        }

        return text.ToString();
    }

    private static string? OfPlainKey(string name, string? text) =>
        text is not null && IsPlain(name) && IsPlain(text) ? $"k:{{\"{name}\":\"{text}\"}}" : null;

    /// <summary>True if JSON writes the text without escapes.</summary>
    private static bool IsPlain(ReadOnlySpan<char> text) => !text.ContainsAnyExceptInRange('#', '~') && !text.Contains('\\');

    /// <summary>True for a key of one plain string, such as <c>k:{"name":"web"}</c>, which is canonical as it is.</summary>
    private static bool IsPlainKey(ReadOnlySpan<char> element) => element is [_, _, '{', '"', .. var inner, '"', '}']
        && inner.IndexOf("\":\"") is >= 0 and int colon && IsPlain(inner[..colon]) && IsPlain(inner[(colon + 3)..]);

    private static string Text(JsonNode? node) => node is null ? "null" : Encoding.UTF8.GetString(JsonBytes.Of(node));
}
