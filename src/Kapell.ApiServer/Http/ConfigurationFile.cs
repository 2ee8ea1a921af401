using System.Text.Json.Nodes;
using Kapell.Machinery;
using Kapell.Machinery.Yaml;

namespace Kapell.ApiServer.Http;

/// <summary>Reads configuration files of the group apiserver.config.k8s.io strictly: unknown and duplicate fields are errors.</summary>
internal static class ConfigurationFile
{
    private const string Group = "apiserver.config.k8s.io/";

    /// <param name="path">The file, for messages.</param>
    /// <param name="content">YAML or JSON.</param>
    /// <param name="kind">The required kind.</param>
    /// <param name="versions">The accepted versions of <c>apiserver.config.k8s.io</c>.</param>
    /// <exception cref="FormatException">The file is malformed, or has another kind or version.</exception>
    public static JsonObject Parse(string path, ReadOnlySpan<byte> content, string kind, params string[] versions)
    {
        JsonObject? file;
        List<string> duplicates;
        try
        {
            file = YamlToJson.Convert(content, out duplicates) as JsonObject;
        }
        catch (StatusException e)
        {
            throw new FormatException($"{path}: {e.Message}");
        }

        if (duplicates.Count > 0)
        {
            throw new FormatException($"{path}: {duplicates[0]}: duplicate key; remove one");
        }

        return file is not null && file.Text("kind") == kind && versions.Any(v => file.Text("apiVersion") == Group + v) ? file
            : throw new FormatException(
                $"{path}: kind and apiVersion: must be {kind} and {string.Join(" or ", versions.Select(static v => Group + v))}");
    }

    /// <summary>Adds an error for each field that is not in <paramref name="known"/>.</summary>
    public static void Only(this List<FieldError> errors, FieldPath path, JsonObject? o, params ReadOnlySpan<string> known)
    {
        foreach ((string name, _) in o ?? [])
        {
            if (!known.Contains(name))
            {
                errors.Add(FieldError.Forbidden(path.Child(name), $"unknown field; there are {string.Join(", ", known!)}"));
            }
        }
    }

    /// <summary>Returns the objects of a list field with their paths, and adds an error for each item that is not an object.</summary>
    public static List<(FieldPath At, JsonObject Item)> Items(this List<FieldError> errors, FieldPath path, JsonObject? o, string name)
    {
        List<(FieldPath, JsonObject)> items = [];
        if (o?[name] is not { } node)
        {
            return items;
        }

        if (node is not JsonArray list)
        {
            errors.Add(FieldError.InvalidWithoutValue(path.Child(name), "must be a list"));
            return items;
        }

        for (int i = 0; i < list.Count; i++)
        {
            if (list[i] is JsonObject item)
            {
                items.Add((path.Child(name).Index(i), item));
            }
            else
            {
                errors.Add(FieldError.InvalidWithoutValue(path.Child(name).Index(i), "must be an object"));
            }
        }

        return items;
    }

    /// <exception cref="FormatException"><paramref name="errors"/> is not empty; the message lists them all.</exception>
    public static void Demand(string path, IReadOnlyList<FieldError> errors)
    {
        if (errors.Count > 0)
        {
            throw new FormatException($"{path}: {string.Join("; ", errors)}");
        }
    }
}
