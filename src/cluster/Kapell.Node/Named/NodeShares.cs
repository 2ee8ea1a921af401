using System.Text.RegularExpressions;
using Kapell.Cluster;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Settings;

namespace Kapell.Node.Named;

/// <summary>Chooses the host's files that an isolated node gets: the cluster's folders, and the paths that its settings name.</summary>
internal static partial class NodeShares
{
    /// <summary>The folder below which a server's node has the sources of <c>--mount</c>, where they cover none of its own.</summary>
    public const string MountSources = "/run/lab/mounts";

    private const int SettingsBytesMax = 1 << 20;

    /// <summary>The paths in the values of settings, such as the file in <c>--apiserver-arg audit-policy-file=FILE</c>.</summary>
    /// <remarks>Folders directly in the root, and the kernel's file systems, stay the node's own.</remarks>
    public static IEnumerable<string> NamedBy(IEnumerable<SettingValue> settings) =>
        from setting in settings
        where setting.Name != "mount"
        from word in setting.Text.Split('\n', ',', '=', '"', '@', ':')
        where IsShareable(word)
        select word;

    /// <summary>Says where the host finds the outputs that stay on the node's disk.</summary>
    public static IEnumerable<string> Notes(ClusterOptions options, string root) => Outputs(options).Where(static o => FolderOf(o) == "")
        .Select(o => $"{o.Name} is in the node, at {Path.Join(root, o.Value)}, and is deleted with the cluster");

    /// <summary>Lists a server's shares, each with its path in the node, and creates the missing folders among them.</summary>
    /// <param name="configFile">Empty without one.</param>
    public static (string Source, string Target)[] Prepare(ClusterOptions options, Topology topology, string configFile)
    {
        string[] mounted = [.. Enumerable.Range(0, topology.Workers + 1).SelectMany(topology.MountsOf).Select(static m => m.Source)];
        string[] folders = [options.DataDir, options.Images, options.LocalVolumesDir, .. Outputs(options).Select(FolderOf)];
        foreach (string missing in folders.Concat(mounted).Where(static path => path.Length > 0 && !Path.Exists(path)))
        {
            try
            {
                Directory.CreateDirectory(missing);
            }
            catch (Exception e) when (e is IOException or UnauthorizedAccessException && mounted.Contains(missing))
            {
                throw new UpException($"the source {missing} of a mount does not exist, and cannot be created: {e.Message}",
                    "correct it in --mount, or in extraMounts of kind's file");
            }
        }

        // Links in the data folder may put its parts on other disks.
        IEnumerable<string> linked = new DirectoryInfo(options.DataDir).GetDirectories().Where(static d => d.LinkTarget is not null)
            .Select(d => Path.GetFullPath(d.LinkTarget!, options.DataDir)).Where(d => Path.GetDirectoryName(d) != options.LocalVolumesDir);
        string?[] named =
        [
            .. folders, .. linked, configFile, options.ApplyFolder,
            .. NamedBy(options.InForce).Except(Outputs(options).Select(o => o.Value)), .. Inputs(options),
            Environment.GetEnvironmentVariable("SSL_CERT_FILE"), Environment.GetEnvironmentVariable("SSL_CERT_DIR"),
        ];
        return
        [
            .. named.OfType<string>().Where(static path => Path.IsPathRooted(path) && Path.Exists(path)).Distinct()
                .Order(StringComparer.Ordinal).Select(static path => (path, path)),
            .. mounted.Distinct().Select(static source => (source, MountSources + source)),
        ];
    }

    private static IEnumerable<ComponentFlag> Outputs(ClusterOptions options) => options.ComponentFlags
        .Where(static flag => flag is { Name: "backup-dir" or "pod-logs-dir" or "audit-log-path", Value: not ("" or "-") })
        .Select(static flag => flag with { Value = Path.GetFullPath(flag.Value) });

    private static bool IsShareable(string path) =>
        path.TrimEnd('/').Split('/') is ["", not ("" or "proc" or "sys" or "dev"), _, ..] || (path is ['/', ..] && File.Exists(path));

    /// <summary>
    /// The paths that components read, also relative ones, and the files that those refer to, such as a webhook's kubeconfig and its
    /// CA. The server has the same working folder in the node.
    /// </summary>
    private static IEnumerable<string> Inputs(ClusterOptions options)
    {
        List<string> paths =
        [
            .. options.ComponentFlags.Where(static flag => InputFlag().IsMatch(flag.Name))
                .SelectMany(static flag => flag.Value.Split([',', ':'], StringSplitOptions.RemoveEmptyEntries)).Select(Path.GetFullPath),
        ];
        for (int next = 0; next < paths.Count; next++)
        {
            if (new FileInfo(paths[next]) is { Exists: true, Length: > 0 and < SettingsBytesMax, DirectoryName: { } folder } file)
            {
                paths.AddRange([.. FileReference().Matches(File.ReadAllText(file.FullName))
                    .Select(found => Path.GetFullPath(found.Groups["path"].Value, folder)).Where(File.Exists).Except(paths)]);
            }
        }

        // The data folder is shared whole, and a file that is mounted on its own could not be replaced.
        return paths.Where(path => IsShareable(path) && !path.StartsWith(options.DataDir + "/", StringComparison.Ordinal));
    }

    [GeneratedRegex(@"(file|(?<!runtime-)config|conf|cert-key|bin-dir|manifest-path)\z")]
    private static partial Regex InputFlag();

    [GeneratedRegex("""
        \b(certificate-authority|client-certificate|client-key|kubeconfig|path|\w+File)"?:[ \t]*["']?(?<path>[^\s"',}\0]+)
        """)]
    private static partial Regex FileReference();

    /// <summary>The host's folder for an output; a log needs its whole folder to rotate. Empty if the node keeps the output.</summary>
    private static string FolderOf(ComponentFlag output)
    {
        string folder = output.Name == "audit-log-path" ? Path.GetDirectoryName(output.Value) ?? "" : output.Value.TrimEnd('/');
        string home = Environment.GetFolderPath(Environment.SpecialFolder.UserProfile);
        bool isOfNode = folder is "/" or "/tmp" or "/var" or "/var/log"
            || (output.Name == "audit-log-path" && KindMounts.Covers(folder, home)) // a log is no reason to share the user's keys
            || (!ClusterLayout.IsRoot && folder.StartsWith("/var/log/", StringComparison.Ordinal));
        return isOfNode ? "" : folder;
    }
}
