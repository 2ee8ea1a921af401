using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Machinery.Settings;

namespace Kapell.Component.Settings;

/// <summary>
/// Reads a component's configuration file in upstream's format into the equivalent flags. Flags on the command line take precedence. An
/// unknown field is refused unless it has a zero value (<c>0</c>, <c>""</c>, <c>0s</c>, <c>{}</c>).
/// </summary>
/// <param name="apiVersion">The apiVersion that the file must declare, together with <paramref name="kind"/>.</param>
/// <param name="fields">Maps each field's path, such as <c>clientConnection.kubeconfig</c>, to its flag.</param>
/// <param name="idle">
/// The fields that have no effect, each with its only accepted value or <c>*</c> for any. A key such as <c>ipvs.*</c> covers all fields
/// below <c>ipvs</c>.
/// </param>
public sealed class SettingsFile(string apiVersion, string kind, IReadOnlyDictionary<string, string> fields,
    IReadOnlyDictionary<string, string> idle)
{
    /// <summary>The fields in which 0 is an explicit value rather than "unset", because upstream's type has a pointer there.</summary>
    public IReadOnlyCollection<string> ZeroCounts { get; init; } = [];

    /// <summary>True if the field maps to a flag or is listed by its exact path as having no effect.</summary>
    public bool Knows(string path) => fields.ContainsKey(path) || idle.ContainsKey(path);

    /// <summary>The flags' current values in the form of the file, for <c>/configz</c> and <c>--write-config-to</c>.</summary>
    public JsonObject Describe(FlagSet flags)
    {
        JsonObject root = new() { ["apiVersion"] = apiVersion, ["kind"] = kind };
        foreach ((string path, string flag) in fields.Where(f => flags.EffectOf(f.Value) == FlagEffect.Acts))
        {
            string[] steps = path.Split('.');
            string text = flags.ValueOf(flag);
            JsonObject parent = steps[..^1].Aggregate(root, static (node, step) => (node[step] ??= new JsonObject()).AsObject());
            parent[steps[^1]] = flags.KindOf(flag) switch
            {
                _ when ZeroCounts.Contains(path) && !flags.WasSet(flag) => null,
                FlagKind.Bool or FlagKind.Number => JsonNode.Parse(text),
                FlagKind.List => new JsonArray([.. text.Split(',', StringSplitOptions.RemoveEmptyEntries).Select(static i => (JsonNode)i)]),
                _ => text,
            };
        }

        return root;
    }

    /// <summary>Reads the file and sets each flag that was not given on the command line.</summary>
    /// <exception cref="FlagException">The file is unreadable or invalid; the message names the file and the field.</exception>
    public void Read(string file, FlagSet flags)
    {
        try
        {
            Take(SettingsDocument.Load(file, File.OpenRead).OfKind(kind, apiVersion), flags);
        }
        catch (FormatException e)
        {
            throw new FlagException("--config " + e.Message);
        }
    }

    private static string TypeOf(string flag, FlagSet flags) => flags.KindOf(flag) switch
    {
        _ when flag == "feature-gates" => "{'*': bool}",
        _ when flags.EffectOf(flag) != FlagEffect.Acts => "any",
        FlagKind.Bool => "bool",
        FlagKind.Number => "number",
        FlagKind.Duration => "duration",
        FlagKind.List => "[string]",
        _ => "string",
    };

    private void Take(SettingsDocument file, FlagSet flags)
    {
        // Like upstream, take the last of duplicate fields. Unknown fields are judged by their values below.
        JsonObject root = file.Read(SettingsShape.OfPaths(fields.Select(f => (f.Key, TypeOf(f.Value, flags)))), warn: static _ => { });
        root.Remove("apiVersion");
        root.Remove("kind");
        HashSet<string> given = [.. flags.Names.Where(flags.WasSet)];
        foreach ((string path, JsonNode? value) in Leaves("", root))
        {
            if ((SaysNothing(value) && (value is null || !ZeroCounts.Contains(path))) || IsIdle(path, Text(value)))
            {
                continue;
            }

            if (!fields.TryGetValue(path, out string? flag))
            {
                throw file.Wrong(path, "not served by this version; next: take the field out, or see --help for what there is");
            }

            // Two fields may map to one flag: a field with the default value does not override the other.
            if (!given.Contains(flag) && !(flags.WasSet(flag) && Text(value) == flags.DefaultOf(flag)))
            {
                try
                {
                    flags.SetFromText(flag, Text(value));
                }
                catch (FlagException e)
                {
                    throw file.Wrong(path, e.Message);
                }
            }
        }
    }

    /// <summary>Flattens the file into paths and values. A field that maps to a flag is a leaf even if it holds an object.</summary>
    private IEnumerable<(string Path, JsonNode? Value)> Leaves(string path, JsonObject node) => node.SelectMany(field =>
    {
        string name = path.Length > 0 ? $"{path}.{field.Key}" : field.Key;
        return field.Value is JsonObject { Count: > 0 } inner && !fields.ContainsKey(name) ? Leaves(name, inner) : [(name, field.Value)];
    });

    private bool IsIdle(string path, string value)
    {
        int dot = path.IndexOf('.', StringComparison.Ordinal);
        string? only = fields.ContainsKey(path) ? null
            : idle.GetValueOrDefault(path) ?? (dot < 0 ? null : idle.GetValueOrDefault(path[..dot] + ".*"));
        return only == "*" || only == value;
    }

    private static bool SaysNothing(JsonNode? value) => value switch
    {
        null => true,
        JsonObject o => o.Count == 0,
        JsonArray a => a.Count == 0,
        _ => value.GetValueKind() switch
        {
            JsonValueKind.String => value.ToString() is "" or "0s",
            JsonValueKind.Number => value.ToString() == "0",
            _ => false,
        },
    };

    /// <summary>Formats a value in flag syntax: lists separated by commas, maps as <c>name=value</c>.</summary>
    private static string Text(JsonNode? value) => value switch
    {
        JsonArray a => string.Join(',', a.Select(Text)),
        JsonObject o => string.Join(',', o.Select(static f => $"{f.Key}={f.Value}")),
        _ => value?.GetValueKind() switch { JsonValueKind.True => "true", JsonValueKind.False => "false", _ => value?.ToString() ?? "" },
    };
}
