using Kapell.Kubelet.Model;

namespace Kapell.Node.Named;

/// <summary>Finds the host's files behind the paths in kind's control plane container, for the components that read them.</summary>
internal sealed class KindMounts(IReadOnlyList<HostPathMapping> mounts)
{
    private readonly HashSet<HostPathMapping> _used = [];

    /// <returns>Null if no mount covers the path.</returns>
    public string? OnHost(string path)
    {
        HostPathMapping[] covering = [.. mounts.Where(m => Covers(m.NodePath, path))];
        _used.UnionWith(covering);
        return covering.Length == 0 ? null : HostPathMapping.Resolve(covering, path);
    }

    /// <summary>The container's paths of the files with this name in the subfolders of a folder.</summary>
    public IEnumerable<string> Find(string folder, string name)
    {
        string[] inside = OnHost(folder) is { } source && Directory.Exists(source) ? Directory.GetDirectories(source) : [];
        IEnumerable<string> mounted = mounts.Where(m => m.NodePath.StartsWith(folder + "/", StringComparison.Ordinal))
            .Select(m => m.NodePath[folder.Length..].Split('/')[1]);
        return inside.Select(Path.GetFileName).Union(mounted).Order(StringComparer.Ordinal).Select(part => $"{folder}/{part}/{name}")
            .Where(path => File.Exists(OnHost(path)));
    }

    /// <summary>True if a setting has taken its file from such a mount.</summary>
    public bool IsUsed(HostPathMapping mount) => _used.Contains(mount);

    public static bool Covers(string folder, string path) => (path + "/").StartsWith(folder + "/", StringComparison.Ordinal);
}
