using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Machinery;
using Kapell.Machinery.Yaml;

namespace Kapell.Kubelet.Flags;

/// <summary>
/// Reads a KubeletConfiguration and its drop-ins into the flags. A drop-in overrides the file, a later drop-in an earlier one, and the
/// command line all of them.
/// </summary>
/// <param name="notes">Receives a log line for each field that is unknown or has no effect.</param>
internal sealed class ConfigFiles(SettingTable table, List<string> notes)
{
    private const string Type = "kubelet.config.k8s.io/v1beta1 KubeletConfiguration";
    private const int BytesMax = 1 << 20;

    private readonly Dictionary<string, Setting> _fields =
        table.All.Where(static s => s.Field.Length > 0).ToDictionary(static s => s.Field, StringComparer.Ordinal);

    private readonly Dictionary<string, (JsonNode Value, string File)> _values = new(StringComparer.Ordinal);

    /// <exception cref="FlagException">A file is invalid; the message names the file, the field and the problem.</exception>
    public void Read(string file, string folder)
    {
        if (folder.Length > 0 && !Directory.Exists(folder))
        {
            throw new FlagException($"--config-dir {folder}: no such folder");
        }

        IEnumerable<string> dropIns = folder.Length == 0 ? []
            : Directory.EnumerateFiles(folder, "*.conf", SearchOption.AllDirectories).Order(StringComparer.Ordinal);
        foreach (string one in file.Length > 0 ? dropIns.Prepend(file) : dropIns)
        {
            Collect(one, "", Load(one));
        }

        foreach ((string field, (JsonNode value, string source)) in _values)
        {
            try
            {
                Apply(_fields[field], value, source);
            }
            catch (Exception e) when (e is FormatException or FlagException)
            {
                throw new FlagException($"{source}: {field}: {e.Message}");
            }
        }
    }

    private static JsonObject Load(string file)
    {
        JsonObject? root;
        try
        {
            root = new FileInfo(file).Length <= BytesMax ? YamlToJson.Convert(File.ReadAllBytes(file), out _) as JsonObject
                : throw new FlagException($"{file}: larger than 1 MiB");
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException or StatusException or JsonException)
        {
            throw new FlagException($"{file}: {e.Message}");
        }

        string found = $"{root.Text("apiVersion")} {root.Text("kind")}";
        if (root is null || found != Type)
        {
            throw new FlagException($"{file}: is \"{found.Trim()}\", not \"{Type}\"");
        }

        root.Remove("apiVersion");
        root.Remove("kind");
        return root;
    }

    // Go's zero value, which kubeadm writes for every field that it does not set.
    private static bool IsZero(JsonNode value) => value switch
    {
        JsonObject map => map.All(static p => p.Value is null || (p.Value is not JsonValue && IsZero(p.Value))),
        JsonArray list => list.Count == 0,
        _ => value.ToString() is "" or "0s" or "0",
    };

    // The rules of a JSON merge patch: maps are merged by key, lists are replaced, and null removes.
    private void Collect(string file, string path, JsonObject node)
    {
        foreach ((string name, JsonNode? value) in node)
        {
            string field = path + name;
            if (value is null)
            {
                _values.Remove(field);
            }
            else if (_fields.ContainsKey(field))
            {
                _values[field] = (value is JsonObject map ? Merged(_values.GetValueOrDefault(field).Value, map) : value, file);
            }
            else if (!_fields.Keys.Any(f => f.StartsWith(field + ".", StringComparison.Ordinal)))
            {
                // Like upstream, only warn about an unknown field: one file may serve kubelets of several versions.
                notes.Add($"{file}: {field} is unknown and ignored"
                    + (Closest.To(field, _fields.Keys) is { } near ? $"; did you mean {near}?" : ""));
            }
            else
            {
                Collect(file, field + ".", value as JsonObject ?? throw new FlagException($"{file}: {field}: a map is expected"));
            }
        }
    }

    private static JsonObject Merged(JsonNode? before, JsonObject patch)
    {
        JsonObject merged = before is JsonObject ? (JsonObject)before.DeepClone() : [];
        foreach ((string key, JsonNode? value) in patch)
        {
            merged.Remove(key);
            if (value is not null)
            {
                merged[key] = value.DeepClone();
            }
        }

        return merged;
    }

    private void Apply(Setting setting, JsonNode value, string file)
    {
        if ((IsZero(value) && !setting.Form.ZeroCounts) || table.Flags.WasSet(setting.Flag))
        {
            return;
        }

        if (setting.Current is null)
        {
            SettingTable.Judge(setting, "the value", value.ToString());
            if (setting.Accepted is null)
            {
                notes.Add($"{file}: {setting.Field} has no effect: {setting.Reason}");
            }

            return;
        }

        string text = setting.Form.ToFlag(value);
        table.Flags.SetFromText(
            setting.Flag, setting.Form.IsPath ? Path.GetFullPath(text, Path.GetDirectoryName(Path.GetFullPath(file))!) : text);
    }
}
