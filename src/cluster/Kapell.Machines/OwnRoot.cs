using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;

namespace Kapell.Machines;

/// <summary>Lists what a machine with a root folder of its own gets of the host's files.</summary>
internal static class OwnRoot
{
    /// <summary>Programs outside <c>/usr</c>, and dpkg's state, with which apt fetches the packages of the fallback images.</summary>
    private static readonly string[] OfSystem = ["/nix", "/snap", "/var/lib/dpkg"];

    /// <summary>The kubelet pulls with the credentials of <c>docker login</c>.</summary>
    private static string DockerSettings => Path.Combine(Environment.GetFolderPath(Environment.SpecialFolder.UserProfile), ".docker");

    /// <summary>Formats the variable SHARES of boot.sh: the host's programs read-only, and these paths.</summary>
    /// <param name="writable">Paths of the host, each with its path in the machine. Missing ones are left out.</param>
    public static string Shares(IEnumerable<(string Source, string Target)> writable)
    {
        string[] readable = [.. OfSystem, .. ProgramFolders(), DockerSettings];
        IEnumerable<(string Mode, string Source, string Target)> all =
            [.. readable.Select(static p => ("ro", p, p)), .. writable.Select(s => ("rw", s.Source, s.Target))];
        return string.Join('\n', all.Where(static s => Path.IsPathRooted(s.Source) && Path.Exists(s.Source)).Distinct()
            .OrderBy(static s => s.Target, StringComparer.Ordinal).Select(static s => $"{s.Mode}\t{s.Source}\t{s.Target}"));
    }

    private static IEnumerable<string> ProgramFolders()
    {
        List<string> folders = [.. (Environment.GetEnvironmentVariable("PATH") ?? "").Split(':')];
        if (RuntimeFeature.IsDynamicCodeSupported)
        {
            folders.Add(Path.Combine(RuntimeEnvironment.GetRuntimeDirectory(), "../../.."));
        }

        // A folder directly in the root, such as /tmp, stays the machine's own.
        return folders.Where(Path.IsPathRooted).Select(static f => Path.GetFullPath(f).TrimEnd('/'))
            .Where(static f => f.Split('/') is ["", not ("usr" or "snap" or "nix"), _, ..] && f != NamespaceMachine.Programs);
    }
}
