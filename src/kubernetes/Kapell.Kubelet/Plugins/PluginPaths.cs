namespace Kapell.Kubelet.Plugins;

/// <summary>
/// Translates paths between the kubelet and drivers. Drivers run in pods that see the kubelet's root as <c>/var/lib/kubelet</c>. If that is
/// a symlink to the real root, the two sides use different paths for the same files.
/// </summary>
internal static class PluginPaths
{
    public const string Usual = "/var/lib/kubelet";

    /// <param name="endpoint">The driver's socket. A driver that names the real root there was configured for it.</param>
    public static string ForDriver(string rootDir, string endpoint, string path) =>
        IsLinked(rootDir) && path.StartsWith(rootDir + "/", StringComparison.Ordinal)
        && !endpoint.Contains(rootDir + "/", StringComparison.Ordinal) ? Usual + path[rootDir.Length..] : path;

    public static string OnHost(string rootDir, string path) => IsLinked(rootDir) && path.StartsWith(Usual + "/", StringComparison.Ordinal)
        ? rootDir + path[Usual.Length..] : path;

    private static bool IsLinked(string rootDir) => rootDir != Usual && new DirectoryInfo(Usual).LinkTarget == rootDir;
}
