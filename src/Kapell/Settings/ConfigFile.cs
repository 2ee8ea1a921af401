using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Settings;
using Kapell.Machinery.Settings;
using Kapell.Storage;

namespace Kapell.Cli.Settings;

/// <summary>Reads the configuration file, whose keys are the flags of <c>kapell up</c>.</summary>
internal static class ConfigFile
{
    public const string OfMachine = "/etc/kapell/config.yaml";
    public const string NextStep = "correct the file, whose keys are the flags of kapell up --help";
    private static readonly string[] OnlyFlags = ["config", "detach", "dry-run", "name", "ignore-unsupported"];

    /// <summary>The file that is read without <c>--config</c>, if it exists.</summary>
    public static string Usual => ClusterLayout.IsRoot && OperatingSystem.IsLinux() ? OfMachine : Path.Combine(
        Environment.GetFolderPath(Environment.SpecialFolder.ApplicationData, Environment.SpecialFolderOption.DoNotVerify),
        "kapell", "config.yaml");

    /// <summary>True also for a link that leads nowhere, which must be reported instead of ignored.</summary>
    public static bool Exists(string file) => Path.Exists(file);

    /// <summary>
    /// True if the usual file exists and describes the cluster in this folder. Other clusters of the machine do not get it.
    /// </summary>
    public static bool IsUsualFor(string folder) => Exists(Usual)
        && MountTable.RealPath(PathIn(Usual, "data-dir") ?? ClusterLayout.DefaultDataDir) == MountTable.RealPath(folder);

    /// <param name="flags">The flags of <c>kapell up</c>.</param>
    /// <param name="problems">Gets a message for each key that is left out.</param>
    /// <exception cref="UpException">The file is unreadable, or no YAML.</exception>
    public static IReadOnlyList<SettingValue> Read(string file, SettingFlags flags, List<string> problems) => Read(file, document =>
    {
        SettingsShape shape = SettingsShape.OfPaths(flags.Set.Names.Except(OnlyFlags).Select(n => (n, flags.Set.KindOf(n) switch
        {
            FlagKind.Bool => "bool",
            FlagKind.Number => "int",
            FlagKind.Duration => "duration",
            _ => flags.IsList(n) ? "any" : "scalar",
        })));
        List<SettingValue> settings = [];
        foreach ((string key, JsonNode? value) in document.Read(SettingsShape.Of("{'*': any}"), problems.Add))
        {
            if (!flags.Set.Names.Contains(key) && K3sKeys.Advice(key) is { } advice)
            {
                problems.Add($"{document.Where(key)}: {advice}");
                continue;
            }

            try
            {
                document.Part("", new JsonObject { [key] = value?.DeepClone() }).Read(shape);
                if (value is not null)
                {
                    string text = SettingFlags.Absolute(key, TextOf(document, key, value, flags.SeparatorOf(key)), FolderOf(file));
                    settings.Add(new SettingValue(key, text, document.Where(key)[..^(key.Length + 2)]));
                }
            }
            catch (FormatException e)
            {
                problems.Add(e.Message);
            }
        }

        return settings;
    });

    /// <summary>Reads one path, whatever is wrong with the other keys, so that a cluster can still be stopped.</summary>
    /// <returns>Null if the file or the key is missing.</returns>
    public static string? PathIn(string file, string key) => !Exists(file) ? null : Read(file, document =>
        (string?)document.Read(SettingsShape.OfPaths([(key, "string")]), static _ => { })[key] is { Length: > 0 } path
            ? Path.GetFullPath(path, FolderOf(file)) : null);

    private static string FolderOf(string file) => Path.GetDirectoryName(Path.GetFullPath(file))!;

    private static T Read<T>(string file, Func<SettingsDocument, T> read)
    {
        try
        {
            return read(SettingsDocument.Load(file, File.OpenRead));
        }
        catch (FormatException e)
        {
            throw new UpException(e.Message, NextStep);
        }
    }

    private static string TextOf(SettingsDocument document, string name, JsonNode value, char separator)
    {
        try
        {
            string[] items = value switch
            {
                JsonArray list => [.. list.Select(Scalar)],
                JsonObject map => [.. map.SelectMany(entry => ItemsOf(name, entry.Key, entry.Value))],
                _ => [Scalar(value)],
            };
            return items.Any(static i => i.Any(char.IsControl))
                ? throw new FormatException("a value has a line break or a control character")
                : string.Join(separator, items);
        }
        catch (Exception e) when (e is FormatException or FlagException or InvalidOperationException)
        {
            throw document.Wrong(name, e is InvalidOperationException ? "a field has a value of the wrong type" : e.Message);
        }
    }

    /// <summary>Converts an entry of a map to items of the form <c>KEY=VALUE</c>.</summary>
    private static IEnumerable<string> ItemsOf(string name, string key, JsonNode? value) => (name, value) switch
    {
        ("runtime", null) => [key],
        (_, null) => throw new FormatException($"{key} has no value; write \"\" for an empty one"),
        _ when name.EndsWith("-arg", StringComparison.Ordinal) => ComponentFlag.TextsOf(name[..^"-arg".Length], key, value),
        ("containerd-setting", JsonObject table) => table.SelectMany(e =>
            ItemsOf(name, e.Key.Contains('.', StringComparison.Ordinal) ? $"{key}.\"{e.Key}\"" : $"{key}.{e.Key}", e.Value)),
        ("containerd-setting", _) => [$"{key}={value.ToJsonString()}"],
        ("node-label", _) when value.GetValueKind() != JsonValueKind.String =>
            throw new FormatException($"the value of {key} must be a string; put it in quotes"),
        (_, JsonArray list) => list.Select(item => $"{key}={Scalar(item)}"),
        _ => [$"{key}={Scalar(value)}"],
    };

    private static string Scalar(JsonNode? value) =>
        value is JsonValue ? value.ToString() : throw new FormatException("must be a value, a list of values, or a map of them");
}
