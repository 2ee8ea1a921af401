using System.IO.Compression;
using System.Runtime.Versioning;
using System.Security.Cryptography;
using System.Text;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Node.Runtime;
using Kapell.Storage;

namespace Kapell.Node.Images;

/// <summary>The content of an image of Debian packages, and how its containers start.</summary>
/// <param name="Copies">Folders of this machine, each with its target path in the image.</param>
/// <param name="Command">A command for the image's shell; empty starts a shell.</param>
/// <param name="Entrypoint">See <see cref="ImageStart.Set"/>.</param>
internal sealed record PackageImageOptions(
    string Reference, IReadOnlyList<string> Packages, IReadOnlyList<(string Folder, string Target)> Copies, string Command,
    IReadOnlyList<string> Environment, string User,
    string Entrypoint = "")
{
    /// <summary>
    /// If set, builds several images that share the layer, each with its OCI runtime config, instead of <see cref="Reference"/>.
    /// </summary>
    public IReadOnlyList<(string Reference, JsonObject Config)>? Variants { get; init; }
}

/// <summary>
/// Builds an image from Debian packages: apt resolves their dependencies for an empty system, and dpkg installs them into a chroot. The
/// maintainer scripts run there, without a network. Nothing is installed on the machine.
/// </summary>
[SupportedOSPlatform("linux")]
internal sealed class PackageImage(PackageImageOptions options, TextWriter output) : IDisposable
{
    private const string CopyScript =
        "mkdir -p \"$1\" && mode=$(stat -c %a \"$1\") && cp -R --preserve=mode,links /kapell-copy/. \"$1\" && chmod $mode \"$1\"";
    private const string Sources = "check the package's name and this machine's package sources";
    private const string Essential = "?essential";

    // Documentation and locales are excluded, as in Debian's slim images.
    private static readonly string[] Unwanted = ["/usr/share/man/*", "/usr/share/info/*", "/usr/share/locale/*", "/usr/share/doc/*"];

    /// <summary>The devices that the packages' scripts get. They are mounted, because a user namespace may create none.</summary>
    private const string Devices = "null zero random urandom";

    private readonly string _work = Directory.CreateTempSubdirectory("kapell-image-").FullName;

    private string Root => Path.Combine(_work, "root");

    private string Debs => Path.Combine(Root, "kapell-debs");

    public async Task BuildAsync(string path, CancellationToken stopping)
    {
        if (!Environment.IsPrivilegedProcess)
        {
            throw new CommandFailedException(
                "the packages' scripts run as root in a folder of their own", "run this command as root");
        }

        output.WriteLine($"fetching {string.Join(' ', options.Packages.DefaultIfEmpty("Debian's base packages"))} and what they need");
        await FetchAsync(stopping);
        output.WriteLine($"installing {CountedNoun.Of(Directory.GetFiles(Debs, "*.deb").Length, "package")} into the image");
        await InstallAsync(stopping);
        foreach ((string folder, string target) in options.Copies)
        {
            await CopyAsync(folder, target, stopping);
        }

        output.WriteLine("packing");
        await PackAsync(path, stopping);
    }

    public void Dispose() => FolderTree.Delete(_work);

    private async Task FetchAsync(CancellationToken stopping)
    {
        Directory.CreateDirectory(Path.Combine(Debs, "partial"));
        string status = Path.Combine(_work, "status");
        UnsyncedFile.WriteText(status, "");
        string[] apt =
        [
            "-q", "-y", "-o", "Dir::State::status=" + status, "-o", "Dir::Cache::archives=" + Debs, "-o", "APT::Install-Recommends=false",
            "-o", "Debug::NoLocking=1",
            "-o", "APT::Sandbox::User=root", "--download-only", "install", Essential, .. options.Packages,
        ];
        if ((await HostProcess.RunAsync("apt-get", apt, stopping)).ExitCode != 0)
        {
            // A fresh machine has no package lists yet.
            await HostProcess.MustRunAsync("apt-get", ["update", "-q"], Sources, stopping);
            await HostProcess.MustRunAsync("apt-get", apt, Sources, stopping);
        }
    }

    private async Task InstallAsync(CancellationToken stopping)
    {
        foreach (string folder in (string[])["bin", "sbin", "lib", "lib64"])
        {
            Directory.CreateDirectory(Path.Combine(Root, "usr", folder));
            File.CreateSymbolicLink(Path.Combine(Root, folder), "usr/" + folder);
        }

        // dpkg needs a working system in the chroot, so unpack all files first, then install the packages over them.
        const string unpack = "set -e; for deb in kapell-debs/*.deb; do dpkg-deb --fsys-tarfile \"$deb\" | tar -x "
            + $"--keep-directory-symlink; done; mkdir -p dev; cd dev; touch {Devices}; ln -sfn /proc/self/fd fd";
        await HostProcess.MustRunAsync("sh", ["-c", unpack], "is the disk full?", stopping, Root);
        // A policy-rc.d that exits with 101 keeps maintainer scripts from starting services.
        string policy = Path.Combine(Root, "usr/sbin/policy-rc.d");
        UnsyncedFile.WriteText(policy, "#!/bin/sh\nexit 101\n");
        File.SetUnixFileMode(policy, UnixFileMode.UserRead | UnixFileMode.UserExecute);
        string excludes = string.Join(' ', Unwanted.Select(static u => $"'--path-exclude={u}'"));
        await InsideAsync($"dpkg --force-depends --force-unsafe-io {excludes} '--path-include=/usr/share/doc/*/copyright' --install "
            + $"/kapell-debs/*.deb", stopping);
        File.Delete(policy);
        FolderTree.Delete(Debs);
        foreach (string pattern in (string[])["usr/share/man/*", "usr/share/info/*", "usr/share/locale/*", "dev/*", "var/cache/apt/*",
            "var/cache/debconf/*-old", "var/lib/apt/lists/*", "var/log/*.log", "var/log/apt/*"])
        {
            Array.ForEach(Find(pattern, new EnumerationOptions { AttributesToSkip = 0 }), FolderTree.Delete);
        }

        EnumerationOptions noLinks = new() { AttributesToSkip = FileAttributes.ReparsePoint, RecurseSubdirectories = true };
        foreach (string file in Find("usr/share/doc/*", noLinks).Where(static f => File.Exists(f) && Path.GetFileName(f) != "copyright"))
        {
            File.Delete(file);
        }
    }

    /// <summary>The image's entries that match a pattern; none behind a symlink, which could lead to the host's files.</summary>
    private string[] Find(string pattern, EnumerationOptions how)
    {
        string folder = Path.Combine(MountTable.RealPath(Root), Path.GetDirectoryName(pattern)!);
        return Directory.Exists(folder) && MountTable.RealPath(folder) == folder
            ? Directory.GetFileSystemEntries(folder, Path.GetFileName(pattern), how) : [];
    }

    private Task InsideAsync(string script, CancellationToken stopping) => HostProcess.MustRunAsync(
        "unshare", ["--mount", "--pid", "--net", "--ipc", "--fork", $"--mount-proc={Root}/proc", "sh", "-ec",
            $"for name in {Devices}; do mount --bind /dev/$name \"$0/dev/$name\"; done; exec chroot \"$0\" sh -c \"$1\"", Root, script],
        "the package may need a service that no image has", stopping,
        environment: new Dictionary<string, string>
        {
            ["PATH"] = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", ["DEBIAN_FRONTEND"] = "noninteractive",
            ["DEBCONF_NONINTERACTIVE_SEEN"] = "true", ["LC_ALL"] = "C",
        });

    /// <summary>
    /// Copies a folder inside the chroot, so that the image's symbolic links resolve as in a container. The target keeps its own mode,
    /// because the source folder's mode might lock out the image's user.
    /// </summary>
    private async Task CopyAsync(string folder, string target, CancellationToken stopping)
    {
        string from = Path.Combine(Root, "kapell-copy");
        Directory.CreateDirectory(from);
        await HostProcess.MustRunAsync(
            "unshare", ["--mount", "sh", "-c", "mount --bind \"$1\" \"$2/kapell-copy\" && exec chroot \"$2\" sh -c \"$4\" sh \"$3\"", "sh",
                folder, Root, target, CopyScript],
            $"check the files in {folder}", stopping);
        Directory.Delete(from);
    }

    private string? Program()
    {
        string lists = Path.Combine(Root, "var/lib/dpkg/info");
        return options.Packages.Select(
            p => (Name: p, List: Directory.EnumerateFiles(lists, p + "*.list")
                .FirstOrDefault(f => Path.GetFileName(f).Split(':', '.')[0] == p)))
            .Where(static p => p.List is not null).Select(static p => ImageStart.ProgramOf(p.Name, File.ReadLines(p.List!)))
            .FirstOrDefault(static p => p is not null);
    }

    private async Task PackAsync(string path, CancellationToken stopping)
    {
        string plain = Path.Combine(_work, "layer.tar"), packed = plain + ".gz";
        await HostProcess.MustRunAsync(
            "tar", ["--sort=name", "--mtime=@0", "--numeric-owner", "--xattrs", "--xattrs-include=security.capability", "-C", Root, "-cf",
                plain, "."], "is the disk full?", stopping);
        string diff;
        await using (FileStream layer = File.OpenRead(plain))
        {
            diff = "sha256:" + Convert.ToHexStringLower(await SHA256.HashDataAsync(layer, stopping));
            layer.Position = 0;
            await using GZipStream gzip = new(UnsyncedFile.Create(packed), CompressionLevel.Fastest);
            await layer.CopyToAsync(gzip, stopping);
        }

        using LayoutWriter layout = new(path) { IsForDocker = true };
        await using FileStream content = File.OpenRead(packed);
        JsonObject descriptor = layout.Blob(content, LayoutWriter.LayerType + "+gzip");
        string madeBy = "kapell images build " + string.Join(' ', options.Packages);
        layout.Complete([.. (options.Variants ?? [(options.Reference, Config())]).Select(image => layout.Image(image.Reference,
            layout.Blob(Encoding.UTF8.GetBytes(ImageArchive.Config(image.Config, diff, madeBy).ToJsonString()), LayoutWriter.ConfigType),
            [descriptor.DeepClone().AsObject()]))]);
    }

    private JsonObject Config()
    {
        JsonArray environment = new([.. ImageBuilder.WithSearchPath(options.Environment).Select(static e => (JsonNode)e)]);
        JsonObject config = new() { ["Env"] = environment };
        ImageStart.Set(config, options.Entrypoint, options.Command, Program());
        if (options.User.Length > 0)
        {
            config["User"] = options.User;
        }

        return config;
    }
}
