using System.Text.Json;
using System.Text.Json.Nodes;

namespace Kapell.Control.Tests.Bench;

/// <summary>One change of a valid object: the field at <paramref name="Path"/> is set to <paramref name="Value"/> or removed.</summary>
internal sealed record Mistake(string Path, string Value, string Json);

/// <summary>Generates typical mistakes, one field at a time: a wrong value, a missing field, or an extra field.</summary>
internal sealed class Mistakes(Schemas schemas)
{
    private static readonly string[] Texts = ["", "A_b", "-a", "a b", "x", "a/b/c", "1", new('a', 300)];
    private static readonly long[] Numbers = [-1, 0, 1, 70000, 5_000_000_000];
    private readonly List<Mistake> _found = [];
    private JsonObject _root = [];

    public IReadOnlyList<Mistake> Of(JsonObject valid, JsonObject? schema)
    {
        _found.Clear();
        _root = valid;
        foreach (string name in valid.Select(static p => p.Key).ToArray())
        {
            if (name == "metadata")
            {
                Metadata(valid, valid[name]!.AsObject(), schemas.Property(schema, name));
            }
            else if (name is not ("apiVersion" or "kind"))
            {
                Field(valid, name, schemas.Property(schema, name), name);
            }
        }

        Others(valid, schema, "");
        return [.. _found];
    }

    /// <summary>
    /// Varies the metadata. All kinds share its rules except for the name, so only a sample with extra metadata tests all of them.
    /// </summary>
    private void Metadata(JsonObject valid, JsonObject metadata, JsonObject? schema)
    {
        if (metadata.Count > 2)
        {
            Field(valid, "metadata", schema, "metadata");
            return;
        }

        foreach (string text in Texts)
        {
            Try(metadata, "name", JsonValue.Create(text), "metadata.name");
        }
    }

    private void Field(JsonObject parent, string name, JsonObject? schema, string path)
    {
        Try(parent, name, null, path);
        switch (parent[name])
        {
            case JsonObject o:
                Try(parent, name, new JsonObject(), path);
                Inside(o, schema, path);
                break;
            case JsonArray list:
                List(parent, name, list, schema, path);
                break;
            case JsonValue value:
                foreach (JsonNode wrong in Wrong(value, schema))
                {
                    Try(parent, name, wrong, path);
                }

                break;
        }
    }

    private void Inside(JsonObject o, JsonObject? schema, string path)
    {
        // A pod template is validated like a pod, so vary only the fields that the workload restricts further.
        bool isTemplate = path.EndsWith("template.spec", StringComparison.Ordinal);
        foreach (string name in o.Select(static p => p.Key).ToArray())
        {
            if (!isTemplate || o[name] is JsonValue)
            {
                Field(o, name, schemas.Property(schema, name), $"{path}.{name}");
            }
        }

        if (!isTemplate)
        {
            Others(o, schema, path);
        }
    }

    private void List(JsonObject parent, string name, JsonArray list, JsonObject? schema, string path)
    {
        Try(parent, name, new JsonArray(), path);
        if (list.Count == 0)
        {
            return;
        }

        Try(parent, name, new JsonArray([.. list.Select(static i => i?.DeepClone()), list[0]?.DeepClone()]), path);
        for (int i = 0; i < list.Count; i++)
        {
            if (list[i] is JsonObject item)
            {
                Inside(item, schemas.Items(schema), $"{path}[{i}]");
            }
            else if (i == 0 && list[0] is JsonValue value)
            {
                foreach (JsonNode wrong in Wrong(value, schemas.Items(schema)))
                {
                    Try(parent, name, new JsonArray([wrong, .. list.Skip(1).Select(static n => n?.DeepClone())]), path);
                }
            }
        }
    }

    /// <summary>Adds the schema's other fields, to find those that exclude or require each other.</summary>
    private void Others(JsonObject o, JsonObject? schema, string path)
    {
        if (schema?["additionalProperties"] is not null)
        {
            JsonNode? value = o.FirstOrDefault().Value;
            foreach (string key in (string[])["", "A b", "a/b/c", "x", new('a', 300)])
            {
                Try(o, key, value?.DeepClone() ?? "x", $"{path}[{key}]");
            }

            return;
        }

        foreach ((string name, JsonNode? property) in schema?["properties"] as JsonObject ?? [])
        {
            if (o.ContainsKey(name) || (path.Length == 0 && name is "apiVersion" or "kind" or "metadata" or "status"))
            {
                continue;
            }

            string at = path.Length == 0 ? name : $"{path}.{name}";
            foreach (JsonNode value in Additions(schemas.Resolve(property)))
            {
                Try(o, name, value, at);
            }
        }
    }

    private IEnumerable<JsonNode> Additions(JsonObject? schema) => schema?["type"]?.GetValue<string>() switch
    {
        "string" when schema["format"]?.GetValue<string>() == "date-time" => ["2026-01-02T03:04:05Z"],
        "string" when schema["format"]?.GetValue<string>() == "byte" => ["YQ=="],
        "string" => ["", "A_b", "x", "1"],
        "integer" or "number" => [-1, 0, 1, 70000],
        "boolean" => [true, false],
        "array" => [new JsonArray([.. Additions(schemas.Items(schema)).TakeLast(1)])],
        "object" => [new JsonObject()],
        _ => ["x", "-1", 1],
    };

    private static IEnumerable<JsonNode> Wrong(JsonValue value, JsonObject? schema) => value.GetValueKind() switch
    {
        JsonValueKind.True => [false],
        JsonValueKind.False => [true],
        JsonValueKind.Number => Numbers.Select(static n => (JsonNode)n),
        _ when schema?["format"]?.GetValue<string>() is "date-time" or "byte" => [""],
        _ when schema is not null && schema["type"] is null => ["", "-1", "0", "x", "1m", 1],
        _ => Texts.Select(static t => (JsonNode)t),
    };

    /// <summary>Records the whole object with this one change, then undoes the change.</summary>
    private void Try(JsonObject parent, string name, JsonNode? value, string path)
    {
        KeyValuePair<string, JsonNode?>[] before = [.. parent];
        if (parent.TryGetPropertyValue(name, out JsonNode? old) && JsonNode.DeepEquals(old, value))
        {
            return;
        }

        if (value is null)
        {
            parent.Remove(name);
        }
        else
        {
            parent[name] = value;
        }

        string text = value?.ToJsonString() ?? "(gone)";
        _found.Add(new Mistake(path, text.Length > 60 ? $"{text[..20]}... ({text.Length} characters)" : text, _root.ToJsonString()));
        parent.Clear();
        foreach ((string key, JsonNode? was) in before)
        {
            parent[key] = was;
        }
    }
}
