using System.Runtime.InteropServices;
using Kapell.Node.Runtime;
using Kapell.Storage;

namespace Kapell.Node.Images;

/// <summary>Debian packages unpacked into a folder of their own; nothing is installed on the machine.</summary>
internal sealed class DebianPackages : IDisposable
{
    private const string SourcesHint = "check the machine's package sources";
    private readonly string _work = Directory.CreateTempSubdirectory("kapell-images-").FullName;

    public static string OciArchitecture => RuntimeInformation.OSArchitecture switch
    {
        Architecture.X64 => "amd64",
        Architecture.Arm64 => "arm64",
        Architecture other => other.ToString().ToLowerInvariant(),
    };

    public string Root => Path.Combine(_work, "root");

    /// <param name="packages">Packages to fetch without their dependencies.</param>
    /// <param name="program">A package to fetch with the libraries that it depends on, whose names differ between releases: libssl3,
    /// libssl3t64.</param>
    /// <param name="stopping">Cancels the download.</param>
    /// <exception cref="CommandFailedException">apt-get or dpkg-deb failed; the message says what to do.</exception>
    public async Task FetchAsync(IReadOnlyList<string> packages, string program, CancellationToken stopping)
    {
        if (HostProcess.Find("apt-get") is null)
        {
            throw new CommandFailedException(
                "images are built from Debian packages, and this machine has no apt-get",
                "build them on a Debian or Ubuntu machine and copy the folder");
        }

        string debs = Path.Combine(_work, "debs");
        Directory.CreateDirectory(debs);
        Directory.CreateDirectory(Root);
        if (!await TryDownloadAsync())
        {
            // A fresh machine has no package lists yet, and stale lists name versions that no longer exist.
            await HostProcess.MustRunAsync("apt-get", ["update", "-q"], SourcesHint, stopping);
            await HostProcess.MustRunAsync("apt-get", ["download", "-q", .. packages, program, .. await LibrariesAsync(program, stopping)],
                SourcesHint, stopping, debs);
        }

        async Task<bool> TryDownloadAsync() => await LibrariesAsync(program, stopping) is { Count: > 0 } libraries
            && (await HostProcess.RunAsync("apt-get", ["download", "-q", .. packages, program, .. libraries], stopping,
                debs)).ExitCode == 0;

        foreach (string deb in Directory.GetFiles(debs, "*.deb"))
        {
            await HostProcess.MustRunAsync("dpkg-deb", ["-x", deb, Root], "is the disk full?", stopping);
        }
    }

    /// <summary>Reads the first file of that name anywhere in the unpacked packages, following a symbolic link.</summary>
    public byte[] Find(string name)
    {
        foreach (string path in Directory.EnumerateFileSystemEntries(Root, name, SearchOption.AllDirectories).Order(StringComparer.Ordinal))
        {
            // Resolve an absolute link inside the unpacked packages, not on this machine.
            string? link = new FileInfo(path).LinkTarget;
            string file = link is null ? path : link.StartsWith('/') ? Root + link : Path.Combine(Path.GetDirectoryName(path)!, link);
            if (new FileInfo(file) is { Exists: true })
            {
                return File.ReadAllBytes(file);
            }
        }

        throw new FileNotFoundException($"the Debian packages hold no file '{name}'");
    }

    /// <summary>The path of an unpacked program. Since Debian 13 and Ubuntu 24.04 all programs are below <c>usr</c>.</summary>
    public string Program(string name) =>
        ((string[])["usr/bin", "bin", "usr/sbin", "sbin"]).Select(folder => Path.Combine(Root, folder, name)).FirstOrDefault(File.Exists)
        ?? throw new FileNotFoundException($"the Debian packages hold no program '{name}'");

    /// <summary>The libraries that a control file's <c>Depends</c> names.</summary>
    internal static IReadOnlyList<string> Libraries(string control) =>
    [
        .. control.Split('\n').Where(static l => l.StartsWith("Depends:", StringComparison.Ordinal)).Take(1)
            .SelectMany(static l => l["Depends:".Length..].Split(',')).Select(static d => d.Split('|')[0].Trim().Split(' ', ':')[0])
            .Where(static d => d.StartsWith("lib", StringComparison.Ordinal) || d.StartsWith("zlib", StringComparison.Ordinal)).Distinct(),
    ];

    /// <summary>Lists the shared libraries that a program loads, using the unpacked dynamic loader.</summary>
    /// <exception cref="CommandFailedException">A library is in none of the packages.</exception>
    public async Task<IReadOnlyList<string>> LoadedByAsync(string program, string loader, CancellationToken stopping)
    {
        string folders = string.Join(':',
            Directory.EnumerateFiles(Root, "*.so*", SearchOption.AllDirectories).Select(Path.GetDirectoryName).Distinct());
        string file = Directory.EnumerateFileSystemEntries(Root, loader, SearchOption.AllDirectories)
            .First(static f => new FileInfo(f).LinkTarget is null);
        ProcessResult listed = await HostProcess.MustRunAsync(file, ["--library-path", folders, "--list", Program(program)],
            $"the package {program} has undeclared dependencies", stopping);
        return [.. listed.Output.Split('\n').Where(static l => l.Contains(" => ", StringComparison.Ordinal))
            .Select(static l => l.Trim().Split(' ')[0])
            .Where(static l => l[0] != '/')]; // skip the loader itself
    }

    /// <summary>The library packages that a package depends on, transitively.</summary>
    private static async Task<IReadOnlyList<string>> LibrariesAsync(string program, CancellationToken stopping)
    {
        List<string> all = [];
        for (string[] next = [program]; next.Length > 0;)
        {
            string controls = (await HostProcess.RunAsync("apt-cache", ["show", "--no-all-versions", .. next], stopping)).Output;
            next = [.. controls.Split("\n\n").SelectMany(Libraries).Distinct().Where(l => !all.Contains(l))];
            all.AddRange(next);
        }

        return all;
    }

    public void Dispose() => FolderTree.Delete(_work);
}
