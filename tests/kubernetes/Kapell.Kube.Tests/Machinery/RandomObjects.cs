using System.Text.Json.Nodes;
using Kapell.ApiServer.OpenApi;
using Kapell.ApiServer.Registry;
using Kapell.Base;
using Kapell.Machinery.Schemas;

namespace Kapell.Kube.Tests.Machinery;

/// <summary>Generates objects that fit a schema. Their few values make zeros and equal keys frequent.</summary>
internal sealed class RandomObjects(ulong seed)
{
    private const int DepthMax = 7;
    private const double FieldsWanted = 4;
    private static readonly string[] Texts = ["", "0", "a", "b"];
    private readonly Prng _random = new(seed);
    private readonly List<(JsonObject Owner, string Name, ValueSchema Schema)> _scalars = [];

    public static IEnumerable<TypeSchema> Kinds => BuiltinResources.All.Select(static kind => BuiltinSchemas.Set.Get(kind.SchemaName));

    public static TypeSchema Kind(string name) => Kinds.First(kind => kind.GoName == name);

    public JsonObject Next(TypeSchema kind)
    {
        _scalars.Clear();
        JsonObject made = Value(kind.OpenValue, depth: 0).AsObject();
        made["metadata"] ??= new JsonObject();
        made["metadata"]!.AsObject().Remove("managedFields");
        return made;
    }

    /// <summary>Gives one scalar field of the last object a new value.</summary>
    public void Vary()
    {
        if (_scalars.Count > 0)
        {
            (JsonObject owner, string name, ValueSchema schema) = _scalars[_random.NextInt(0, _scalars.Count)];
            owner[name] = Value(schema, DepthMax);
        }
    }

    private JsonNode Value(ValueSchema schema, int depth)
    {
        int items = depth < DepthMax ? _random.NextInt(0, 3) : 0;
        return schema.Kind switch
        {
            ValueKind.Object => Fields(schema.Type!, depth),
            ValueKind.List => new JsonArray([.. Enumerable.Range(0, items).Select(_ => Value(schema.Items!, depth + 1))]),
            ValueKind.Map => new JsonObject(Enumerable.Range(0, items)
                .Select(i => KeyValuePair.Create<string, JsonNode?>($"key{i}", Value(schema.Items!, depth + 1)))),
            ValueKind.Raw => new JsonObject(),
            ValueKind.Boolean => _random.Chance(0.5),
            ValueKind.Int32 or ValueKind.Int64 or ValueKind.Double or ValueKind.IntOrString => (long)_random.NextInt(0, 3),
            _ => Texts[_random.NextInt(0, Texts.Length)],
        };
    }

    private JsonObject Fields(TypeSchema type, int depth)
    {
        JsonObject made = [];
        foreach (FieldSchema field in type.Fields.Where(_ => depth < DepthMax && _random.Chance(FieldsWanted / (type.Fields.Count + 1))))
        {
            made[field.Name] = Value(field.Value, depth + 1);
            if (made[field.Name] is JsonValue)
            {
                _scalars.Add((made, field.Name, field.Value));
            }
        }

        return made;
    }
}
