using System.Text.Json.Nodes;

namespace Kapell.Machinery.Structural;

/// <summary>Compares two CustomResourceDefinitions by the values that they can store.</summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public static class DefinitionChange
{
    private const string KeepsUnknown = "x-kubernetes-preserve-unknown-fields";

    /// <summary>Returns the versions and fields of <paramref name="before"/> that <paramref name="after"/> cannot hold.</summary>
    /// <param name="withVersions">False leaves out the versions that <paramref name="after"/> lacks altogether.</param>
    public static List<string> Dropped(JsonObject before, JsonObject after, bool withVersions = true)
    {
        List<string> dropped = [];
        foreach (JsonObject version in before["spec"].Items("versions"))
        {
            string name = version.Text("name");
            if (after["spec"].Items("versions").FirstOrDefault(v => v.Text("name") == name) is { } successor)
            {
                Compare(version.Object("schema", "openAPIV3Schema"), successor.Object("schema", "openAPIV3Schema"), $"{name} ", dropped);
            }
            else if (withVersions)
            {
                dropped.Add($"the version {name}");
            }
        }

        return dropped;
    }

    private static void Compare(JsonObject? before, JsonObject? after, string path, List<string> dropped)
    {
        bool keepsUnknown = after.Bool(KeepsUnknown);
        if (before is null || (keepsUnknown && !after.Has("type")))
        {
            return;
        }

        (string was, string now) = (before.Text("type"), after.Text("type"));
        bool changesType = was.Length > 0 && now.Length > 0 && was != now && (was, now) != ("integer", "number");
        bool prunes = now is "object" or "array" && !keepsUnknown && !after.Object("items").Bool(KeepsUnknown);
        if (after is null || changesType || (before.Bool(KeepsUnknown) && prunes))
        {
            dropped.Add(path);
            return;
        }

        foreach ((string name, JsonNode? field) in before.Object("properties") ?? [])
        {
            CompareMember(field as JsonObject, after.Object("properties", name) ?? after.Object("additionalProperties"), $"{path}.{name}");
        }

        // A new property prunes the inside of a value that was kept whole while it was unknown.
        foreach ((string name, JsonNode? field) in after.Object("properties") ?? [])
        {
            if (before.Bool(KeepsUnknown) && !before.Object("properties").Has(name) && PrunesInside(field as JsonObject))
            {
                dropped.Add($"{path}.{name}.* (in C#, its class needs [JsonExtensionData] too)");
            }
        }

        CompareMember(before.Object("additionalProperties"), after.Object("additionalProperties"), path + ".*");
        CompareMember(before.Object("items"), after.Object("items"), path + "[*]");

        void CompareMember(JsonObject? member, JsonObject? successor, string at)
        {
            if (successor is not null || !keepsUnknown)
            {
                Compare(member, successor, at, dropped);
            }
        }
    }

    private static bool PrunesInside(JsonObject? schema)
    {
        if (schema is null)
        {
            return false;
        }

        bool isClosed = schema.Text("type") == "object" && !schema.Bool(KeepsUnknown) && !schema.Has("additionalProperties");
        return isClosed || PrunesInside(schema.Object("items") ?? schema.Object("additionalProperties"))
            || (schema.Object("properties") ?? []).Any(static field => PrunesInside(field.Value as JsonObject));
    }
}
