using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Machinery;

namespace Kapell.Cluster.DataFolder;

/// <summary>
/// The flags that a cluster was last started with, so that the next start needs none. A flag on the command line overrides the saved value.
/// </summary>
internal sealed class KeptFlags(ClusterLayout layout)
{
    public string Path => layout.ConfFile("up.json");

    /// <returns>The value of each flag by name; empty for a new folder.</returns>
    /// <exception cref="UpException">The file is damaged, or this user may not read it.</exception>
    public IReadOnlyDictionary<string, string> Read()
    {
        try
        {
            if (!File.Exists(Path))
            {
                // Data folders of older releases lack the file: recover the node's name from its kubeconfig.
                return !File.Exists(layout.JoinedFile) && NodeKubeconfig.NodeName(layout) is { } name
                    ? new Dictionary<string, string> { ["node-name"] = name } : new Dictionary<string, string>();
            }

            using JsonDocument file = JsonDocument.Parse(File.ReadAllBytes(Path));
            return file.RootElement.TextMap("flags");
        }
        catch (JsonException e)
        {
            throw new UpException($"{Path} cannot be read: {e.Message}", "remove it, and give the flags of this cluster again");
        }
        catch (UnauthorizedAccessException e)
        {
            throw new UpException($"{layout.DataDir} is not readable for this user: {e.Message}",
                "run it as the user who started the cluster (sudo kapell up)");
        }
    }

    /// <summary>The settings of the last start that became ready. Older releases saved only their flags.</summary>
    public IReadOnlyList<SettingValue> ReadInForce()
    {
        SettingValue[] saved = [.. Read().Select(f => new SettingValue(f.Key, f.Value, Path))]; // Read reports a damaged file
        JsonElement root = File.Exists(Path) ? JsonElement.Parse(File.ReadAllBytes(Path)) : default;
        return !root.Has("inForce") ? saved
            : [.. root.Items("inForce").Select(static s => new SettingValue(s.Text("name"), s.Text("value"), s.Text("from")))];
    }

    /// <returns>The value of one of <see cref="ReadInForce"/>; null if it is not set.</returns>
    public string? Setting(string name) => ReadInForce().FirstOrDefault(setting => setting.Name == name)?.Text;

    public bool IsOn(string name) => Setting(name) is ['1' or 't' or 'T', ..];

    public void Write(IReadOnlyDictionary<string, string> flags, IReadOnlyList<SettingValue>? inForce = null)
    {
        JsonObject all = new() { ["flags"] = new JsonObject(flags.Select(static f => KeyValuePair.Create(f.Key, (JsonNode?)f.Value))) };
        if (inForce is not null)
        {
            all["inForce"] = new JsonArray(
                [.. inForce.Select(static s => new JsonObject { ["name"] = s.Name, ["value"] = s.Text, ["from"] = s.From })]);
        }

        PrivateFile.WritePublic(Path, Encoding.UTF8.GetBytes(all.ToJsonString()));
    }
}
