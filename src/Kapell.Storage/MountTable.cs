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

    private static string Listed(string path) =>
        Path.Join(RealPath(DurableFile.ParentOf(path)), Path.GetFileName(Path.TrimEndingDirectorySeparator(Path.GetFullPath(path))));

    // The fifth field is the mount point. Blanks, tabs, line feeds and backslashes are octal escapes; a carriage return is not.
    private static IEnumerable<string> Points() =>
        File.ReadAllText("/proc/self/mountinfo").Split('\n').Select(static line => line.Split(' ')).Where(static w => w.Length > 4)
            .Select(static w => w[4].Replace("\\040", " ", StringComparison.Ordinal).Replace("\\011", "\t", StringComparison.Ordinal)
                .Replace("\\012", "\n", StringComparison.Ordinal).Replace("\\134", "\\", StringComparison.Ordinal));
}
