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

    public void Write(IReadOnlyDictionary<string, string> flags) => PrivateFile.WritePublic(Path, Encoding.UTF8.GetBytes(
        new JsonObject { ["flags"] = new JsonObject(
            flags.Select(static f => KeyValuePair.Create(f.Key, (JsonNode?)f.Value))) }.ToJsonString()));
}
