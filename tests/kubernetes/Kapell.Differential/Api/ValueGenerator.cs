using System.Text.Json.Nodes;
using Kapell.Differential.Harness;
using Kapell.Machinery;

namespace Kapell.Differential.Api;

/// <summary>Generates values of a schema. Most are plausible, so that large values get past the first check.</summary>
internal sealed class ValueGenerator(Random random)
{
    private const int DepthMax = 4;
    private static readonly string[] Texts = ["a", "a", "b", "c"];
    private static readonly string[] Metadata = ["name", "generateName", "labels", "annotations", "finalizers", "ownerReferences"];
    private static readonly string[] OddTexts =
        ["", "", "A_b", "-a", "a b", "1", "a.b", "/a", "../a", "example.org/a", "*", "192.0.2.1", "192.0.2.0/24", new('a', 64)];

    /// <summary>Values at the edges of each string format. The first is valid.</summary>
    public static IReadOnlyDictionary<string, string[]> Formats { get; } = new SortedDictionary<string, string[]>
    {
        ["bsonobjectid"] = ["507f1f77bcf86cd799439011", "507f"],
        ["byte"] = ["YQ==", "YR==", "YQ", "YW\nJj", ""],
        ["cidr"] = ["192.0.2.0/24", "192.0.2.1/24", "192.0.2.0/33", "2001:db8::/64"],
        ["creditcard"] = ["4111 1111 1111 1111", "4111111111111112"],
        ["date"] = ["2020-01-02", "2020-02-30", "2020-1-2"],
        ["date-time"] = ["2020-01-02T03:04:05Z", "2020-01-02T03:04:05.000006+02:00", "2020-01-02 03:04:05Z", "0001-01-01T00:00:00Z", ""],
        ["duration"] = ["5s", "5S", "1.5h", "3 weeks", "5", "5x", "0"],
        ["email"] = ["a@example.org", "A <a@example.org>", "a"],
        ["hexcolor"] = ["#fff", "ffff"],
        ["hostname"] = ["a.example.org", "a-b", "ab-c", "a_b", "a.b", "example.org."],
        ["ipv4"] = ["192.0.2.1", "192.0.2.09", "192.0.2", "::ffff:192.0.2.1"],
        ["ipv6"] = ["2001:db8::1", "fe80::1%1", "[::1]", "192.0.2.1"],
        ["isbn"] = ["0321751043", "978-0321751041", "0321751044"],
        ["k8s-long-name"] = ["a.b", "A"],
        ["k8s-short-name"] = ["a", "a.b"],
        ["mac"] = ["00:00:5e:00:53:01", "0000.5e00.5301", "00:00-5e:00:53:01"],
        ["rgbcolor"] = ["rgb(1, 2,255)", "rgb(1,2,256)"],
        ["ssn"] = ["000-12-3456", "000123456"],
        ["uri"] = ["https://example.org/a", "/a", "a", "a:b", "http://a b", "http://a:b"],
        ["uuid4"] = ["0123456789ab4def8123456789abcdef", "0123456789ab3def8123456789abcdef"],
    };

    /// <param name="isOdd">True to choose a scalar from the values that are often invalid.</param>
    public JsonNode? Of(Schema schema, bool isOdd = false, int depth = 0)
    {
        isOdd |= random.OneIn(10);
        if (depth > 0 && random.OneIn(schema["nullable"] is null ? 40 : 4))
        {
            return null;
        }

        if (schema["enum"] is JsonArray choices && !(isOdd && random.OneIn(2)))
        {
            return choices[random.Next(choices.Count)]?.DeepClone();
        }

        return (schema.Name, schema.Type) switch
        {
            ("Quantity", _) when isOdd => random.Pick<JsonNode>("-1", "0", "1000m", "0.0001", "1e3", "1.5Gi", "9Ei", "1GB", "", 0.5),
            ("Quantity", _) => random.Pick("1", "2"),
            ("IntOrString", _) when isOdd => random.Pick<JsonNode>(-1, 0, 70000, "30%", "150%", "80", "a", ""),
            ("IntOrString", _) => random.Next(1, 3),
            (_, "boolean") => random.OneIn(2),
            (_, "integer") when isOdd => random.Pick(-1, 0, 0, 101, 70000, int.MaxValue),
            (_, "integer") => random.Next(1, 4),
            (_, "number") => random.Pick(-1, 0, 0.5, 1, 2),
            (_, "string") => Text(schema, isOdd),
            (_, "array") => new JsonArray([.. Enumerable.Range(0, Length(depth)).Select(_ => Of(schema.Items, depth: depth + 1))]),
            (_, "object") => Fields(schema, depth),
            _ when random.OneIn(2) => Fields(schema, depth),
            _ => random.Pick<JsonNode?>(1, 2, "a", new JsonArray(1), null),
        };
    }

    /// <summary>Returns a property of an object, or a key of a map.</summary>
    public string NameIn(Schema schema)
    {
        if (schema.Name == "ObjectMeta")
        {
            return random.Pick(Metadata);
        }

        bool isUndeclared = schema.Properties.Count == 0 || (schema["x-kubernetes-preserve-unknown-fields"] is not null && random.OneIn(2));
        if (!isUndeclared)
        {
            return random.Pick(schema.Properties);
        }

        return schema.Child("").Name == "Quantity"
            ? random.Pick("cpu", "memory", "storage", "example.org/a", "hugepages-2Mi", "a")
            : random.Pick(random.OneIn(8) ? OddTexts : Texts);
    }

    private int Length(int depth) => depth >= DepthMax ? 0 : random.Pick(0, 1, 1, 1, 2, 2);

    private string Text(Schema schema, bool isOdd)
    {
        if (Formats.TryGetValue(schema["format"].AsText() ?? "", out string[]? values))
        {
            return isOdd ? random.Pick(values) : values[0];
        }

        return random.Pick(isOdd ? OddTexts : Texts);
    }

    private JsonObject Fields(Schema schema, int depth)
    {
        JsonObject fields = [];
        string[] optional = [.. Enumerable.Range(0, Length(depth)).Select(_ => NameIn(schema))];
        foreach (string name in schema.Texts("required").Where(_ => !random.OneIn(15)).Union(optional))
        {
            fields[name] = Of(schema.Child(name), depth: depth + 1);
        }

        return fields;
    }
}
