using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Machinery.Settings;

namespace Kapell.Kubelet.Flags;

/// <summary>
/// Reads a KubeletConfiguration and its drop-ins into the flags. A drop-in overrides the file, a later drop-in an earlier one, and the
/// command line all of them.
/// </summary>
/// <param name="notes">Receives a log line for each field that is unknown or has no effect.</param>
internal sealed class ConfigFiles(SettingTable table, List<string> notes)
{
    private readonly Dictionary<string, Setting> _fields =
        table.All.Where(static s => s.Field.Length > 0).ToDictionary(static s => s.Field, StringComparer.Ordinal);

    private readonly Dictionary<string, (JsonNode Value, SettingsDocument File)> _values = new(StringComparer.Ordinal);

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
            Load(one);
        }

        foreach ((string field, (JsonNode value, SettingsDocument source)) in _values)
        {
            try
            {
                Apply(_fields[field], value, source);
            }
            catch (Exception e) when (e is FormatException or FlagException)
            {
                throw new FlagException($"{source.Where(field)}: {e.Message}");
            }
        }
    }

    private void Load(string path)
    {
        SettingsShape shape = SettingsShape.OfPaths(
            [("apiVersion", "string"), ("kind", "string"), .. _fields.Values.Select(s => (s.Field, TypeOf(s)))]);
        try
        {
            // Like upstream, only warn about unknown and duplicate fields: one file may serve kubelets of several versions.
            SettingsDocument file = SettingsDocument.Load(path, File.OpenRead);
            Collect(file, "", file.OfKind("KubeletConfiguration", "kubelet.config.k8s.io/v1beta1").Read(shape, notes.Add));
        }
        catch (FormatException e)
        {
            throw new FlagException(e.Message);
        }
    }

    private string TypeOf(Setting setting) => setting.Current is null ? "any" : setting.Form.Type ?? table.Flags.KindOf(setting.Flag) switch
    {
        FlagKind.Bool => "bool",
        FlagKind.Number => "number",
        FlagKind.Duration => "duration",
        FlagKind.List => "[string]",
        _ => "string",
    };

    // Go's zero value, which kubeadm writes for every field that it does not set.
    private static bool IsZero(JsonNode value) => value switch
    {
        JsonObject map => map.All(static p => p.Value is null || (p.Value is not JsonValue && IsZero(p.Value))),
        JsonArray list => list.Count == 0,
        _ => value.ToString() is "" or "0s" or "0",
    };

    // The rules of a JSON merge patch: maps are merged by key, lists are replaced, and null removes.
    private void Collect(SettingsDocument file, string path, JsonObject node)
    {
        foreach ((string name, JsonNode? value) in node.Where(static f => !f.Key.Contains('.', StringComparison.Ordinal)))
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
            else if (value is JsonObject inner)
            {
                Collect(file, field + ".", inner);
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

    private void Apply(Setting setting, JsonNode value, SettingsDocument file)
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
                notes.Add($"{file.Where(setting.Field)} has no effect: {setting.Reason}");
            }

            return;
        }

        string text = setting.Form.ToFlag(value);
        table.Flags.SetFromText(
            setting.Flag, setting.Form.IsPath ? Path.GetFullPath(text, Path.GetDirectoryName(Path.GetFullPath(file.Source))!) : text);
    }
}
