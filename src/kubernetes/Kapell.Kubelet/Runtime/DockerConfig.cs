using System.Text.Json;
using Kapell.Machinery;

namespace Kapell.Kubelet.Runtime;

/// <summary>Reads a node's registry credentials from Docker's <c>config.json</c>, or from the older <c>.dockercfg</c>.</summary>
/// <remarks>Kubernetes: pkg/credentialprovider/config.go</remarks>
internal static class DockerConfig
{
    /// <summary>The files that a kubelet looks for, in upstream's order. Upstream also looks in its working directory.</summary>
    public static string[] UsualFiles(string rootDir, string home) =>
    [
        Path.Combine(rootDir, "config.json"), Path.Combine(home, ".docker/config.json"), "/.docker/config.json",
        Path.Combine(rootDir, ".dockercfg"), Path.Combine(home, ".dockercfg"), "/.dockercfg",
    ];

    /// <exception cref="FormatException">The file is unreadable or no JSON. The message quotes none of it.</exception>
    public static RegistryKeyring Read(string file)
    {
        RegistryKeyring keyring = new();
        try
        {
            JsonElement root = JsonElement.Parse(File.ReadAllText(file));
            keyring.AddAll(root.Has("auths") ? root.Get("auths") : root);
            return keyring;
        }
        catch (Exception e) when (e is JsonException or IOException or UnauthorizedAccessException)
        {
            throw new FormatException($"{file}: {(e is JsonException json ? $"line {json.LineNumber + 1} is not JSON" : e.Message)}", e);
        }
    }
}
