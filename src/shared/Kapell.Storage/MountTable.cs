using System.Runtime.Versioning;

namespace Kapell.Storage;

/// <summary>Looks paths up in the kernel's list of mounts, which holds only paths without symlinks.</summary>
public static class MountTable
{
    private const int LinksMax = 40; // as the kernel's ELOOP

    /// <summary>The absolute path with all symlinks resolved. Components that do not exist are kept as they are.</summary>
    /// <exception cref="IOException">The links form a loop.</exception>
    public static string RealPath(string path)
    {
        string real = "";
        Stack<string> rest = [];
        void Follow(string target)
        {
            string root = Path.GetPathRoot(target) ?? "";
            real = root.Length > 0 ? root : real;
            foreach (string name in Enumerable.Reverse(target[root.Length..].Split(['/', Path.DirectorySeparatorChar])))
            {
                rest.Push(name);
            }
        }

        Follow(Path.GetFullPath(path));
        for (int links = 0; rest.TryPop(out string? name);)
        {
            string next = name is "" or "." ? real : name == ".." ? Path.GetDirectoryName(real) ?? real : Path.Join(real, name);
            if (new FileInfo(next).LinkTarget is not { } target)
            {
                real = next;
            }
            else if (++links <= LinksMax)
            {
                Follow(target);
            }
            else
            {
                throw new IOException($"{path}: too many levels of symbolic links");
            }
        }

        return real;
    }

    /// <summary>True if something is mounted on the path. Links among its ancestors are followed, the last component is not.</summary>
    [SupportedOSPlatform("linux")]
    public static bool IsMountPoint(string path) => Points().Contains(Listed(path));

    /// <summary>
    /// The mount points at and below a path, the deepest first, and a stacked one once for each mount. Links among the path's ancestors are
    /// followed, the last component is not.
    /// </summary>
    [SupportedOSPlatform("linux")]
    public static IReadOnlyList<string> AtOrBelow(string path)
    {
        string listed = Listed(path);
        return [.. Points().Where(m => m == listed || m.StartsWith(listed + "/", StringComparison.Ordinal))
            .OrderByDescending(static m => m.Length)];
    }

    /// <summary>The mount point of the file system that holds a path.</summary>
    [SupportedOSPlatform("linux")]
    public static string PointOf(string path) => Holding(RealPath(path)).LastOrDefault()?[4] ?? "/";

    /// <summary>The device of the file system that holds a path. Bind mounts of one file system share it.</summary>
    [SupportedOSPlatform("linux")]
    public static string? DeviceOf(string path) => Holding(RealPath(path)).LastOrDefault()?[2];

    /// <summary>True if the mount that holds a path passes new mounts on to its copies in other namespaces.</summary>
    [SupportedOSPlatform("linux")]
    public static bool IsShared(string path) => Holding(RealPath(path)).LastOrDefault() is { } mount
        && mount.Skip(6).TakeWhile(static w => w != "-").Any(static w => w.StartsWith("shared:", StringComparison.Ordinal));

    /// <summary>True if the only mount on a folder shows that same folder.</summary>
    [SupportedOSPlatform("linux")]
    public static bool IsBoundToItself(string path) => RealPath(path) is var real && Holding(real) is [.., var outer, var own]
        && own[4] == real && outer[4] != real && own[2] == outer[2] && own[3] == Path.Join(outer[3], Path.GetRelativePath(outer[4], real));

    /// <summary>True if the mount that holds a path shows a folder that has been deleted since.</summary>
    [SupportedOSPlatform("linux")]
    internal static bool ShowsDeletedFolder(string path) =>
        Holding(RealPath(path)).LastOrDefault()?[3].EndsWith("//deleted", StringComparison.Ordinal) == true;

    /// <summary>The mounts on a path and on its ancestors, the innermost and newest last.</summary>
    private static string[][] Holding(string real) =>
        [.. Mounts().Where(m => (real + "/").StartsWith(m[4].TrimEnd('/') + "/", StringComparison.Ordinal))
            .OrderBy(static m => m[4].Length)];

    private static string Listed(string path) =>
        Path.Join(RealPath(DurableFile.ParentOf(path)), Path.GetFileName(Path.TrimEndingDirectorySeparator(Path.GetFullPath(path))));

    private static IEnumerable<string> Points() => Mounts().Select(static m => m[4]);

    // The third to fifth fields are the device, the mounted folder in it, and the mount point.
    private static IEnumerable<string[]> Mounts() =>
        File.ReadAllText("/proc/self/mountinfo").Split('\n').Select(static line => line.Split(' ')).Where(static w => w.Length > 4)
            .Select(static w => (string[])[.. w[..3], Unescape(w[3]), Unescape(w[4]), .. w[5..]]);

    // Blanks, tabs, line feeds and backslashes are octal escapes; a carriage return is not.
    private static string Unescape(string path) =>
        path.Replace("\\040", " ", StringComparison.Ordinal).Replace("\\011", "\t", StringComparison.Ordinal)
            .Replace("\\012", "\n", StringComparison.Ordinal).Replace("\\134", "\\", StringComparison.Ordinal);
}
