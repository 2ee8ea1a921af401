using System.Runtime.InteropServices;
using System.Runtime.Versioning;
using System.Text.Json.Nodes;
using System.Text.RegularExpressions;
using Kapell.Base;
using Kapell.Component.Settings;
using Kapell.Storage;

namespace Kapell.Node.Images;

/// <summary>
/// <c>kapell images build --components</c>: builds the control plane images that kubeadm needs from the native program. They share one
/// layer, in which each upstream program name is a symbolic link to kapell.
/// </summary>
internal sealed partial class ComponentImages
{
    private const string Upstream = "registry.k8s.io";
    private const string Folder = "/usr/local/bin";
    private static readonly string[] Kubernetes = ["kube-apiserver", "kube-controller-manager", "kube-scheduler", "kube-proxy"];

    /// <summary>ca-certificates brings OpenSSL, which the program loads; the proxy runs nft and conntrack.</summary>
    private static readonly string[] Packages = ["ca-certificates", "nftables", "conntrack"];

    private readonly FlagValue<bool> _wanted;
    private readonly FlagValue<string> _program, _repository, _version, _etcd, _dns, _pause;

    /// <summary>Declares the flags. The default tags are those of <c>kubeadm config images list</c> in version 1.34.3.</summary>
    public ComponentImages(FlagSet flags)
    {
        flags.Group("build --components");
        _wanted = flags.Bool("components", false,
            "Build etcd, kube-apiserver, kube-controller-manager, kube-scheduler, kube-proxy, coredns and pause for kubeadm.");
        _program = flags.String("program", "", "The native kapell to put into the images; this one by default.");
        _repository = flags.String("image-repository", Upstream, "The same as kubeadm's flag of this name.");
        _version = flags.String("kubernetes-version", "v1.34.3", "The tag of the four kube-* images, and the version that they report.");
        _etcd = flags.String("etcd-tag", "3.6.5-0", "The tag of etcd; see kubeadm config images list.");
        _dns = flags.String("coredns-tag", "v1.12.1", "The tag of coredns.");
        _pause = flags.String("pause-tag", "3.10.1", "The tag of pause, which is built only for x86-64.");
    }

    public bool AreWanted => _wanted.Value;

    /// <summary>Each image's name and OCI runtime config.</summary>
    /// <exception cref="FlagException">The version or a tag is malformed.</exception>
    public IReadOnlyList<(string Reference, JsonObject Config)> Images()
    {
        string version = ReportedVersion.Parse(_version.Value, "--kubernetes-version").GitVersion;
        JsonObject Config(string field, string program) => new()
        {
            ["Env"] = new JsonArray(ImageBuilder.SearchPath, $"{ReportedVersion.Variable}={version}"),
            [field] = new JsonArray($"{Folder}/{program}"),
        };

        // kubeadm writes + as _ in tags, and uses the path coredns/coredns only in upstream's registry. Its coredns pod sets only args, so
        // that image needs an entrypoint.
        return
        [
            .. Kubernetes.Select(name => (Reference(name, version.Replace('+', '_')), Config("Cmd", name))),
            (Reference("etcd", _etcd.Value), Config("Cmd", "etcd")),
            (Reference(_repository.Value == Upstream ? "coredns/coredns" : "coredns", _dns.Value), Config("Entrypoint", "coredns")),
        ];
    }

    /// <exception cref="FlagException">The program is missing or not the native one.</exception>
    [SupportedOSPlatform("linux")]
    public async Task BuildAsync(string folder, TextWriter output, CancellationToken stopping)
    {
        IReadOnlyList<(string Reference, JsonObject Config)> images = Images();
        (string program, string pause) = (Program(), Reference("pause", _pause.Value));
        Directory.CreateDirectory(folder);
        DirectoryInfo programs = Directory.CreateTempSubdirectory("kapell-components-");
        try
        {
            string copy = Path.Combine(programs.FullName, "kapell");
            UnsyncedFile.Copy(program, copy);
            File.SetUnixFileMode(copy, (UnixFileMode)0b111_101_101);
            foreach (string name in (string[])[.. Kubernetes, "etcd", "etcdutl", "coredns"])
            {
                File.CreateSymbolicLink(Path.Combine(programs.FullName, name), "kapell");
            }

            using PackageImage image = new(
                new PackageImageOptions(images[0].Reference, Packages, [(programs.FullName, Folder)], "", [], "") { Variants = images },
                output);
            await image.BuildAsync(Path.Combine(folder, SavedImages.FileName(Reference("components", _version.Value.Replace('+', '_')))),
                stopping);
        }
        finally
        {
            FolderTree.Delete(programs.FullName);
        }

        output.WriteLine(string.Join('\n', images.Select(static i => "built " + i.Reference)));
        if (RuntimeInformation.OSArchitecture == Architecture.X64)
        {
            ImageBuilder.WritePause(Path.Combine(folder, SavedImages.FileName(pause)), pause);
            output.WriteLine("built " + pause);
        }

        output.WriteLine($"next: on each machine, ctr -n k8s.io images import FILE, for the new files in {folder}");
    }

    private string Reference(string name, string tag) => Tag().IsMatch(tag) ? $"{_repository.Value.TrimEnd('/')}/{name}:{tag}"
        : throw new FlagException($"\"{tag}\" cannot be the tag of {name}: use letters, digits, dots, dashes and underscores");

    /// <summary>The native program to put into an image.</summary>
    /// <exception cref="FlagException">The program is missing or not the native one.</exception>
    public string Program()
    {
        FileInfo given = new(_program.Value.Length > 0 ? _program.Value : Environment.ProcessPath!); // ProcessPath is not null on Linux
        string file = given.Exists ? (given.ResolveLinkTarget(returnFinalTarget: true) ?? given).FullName
            : throw new FlagException($"--program: there is no file {given.FullName}; ./native makes artifacts/kapell");
        return File.Exists(file + ".dll") || Path.GetFileName(file) == "dotnet"
            ? throw new FlagException(
                $"{file} needs the .NET runtime, which the images lack; run ./native, and give --program artifacts/kapell")
            : file;
    }

    [GeneratedRegex(@"^[A-Za-z0-9_][A-Za-z0-9_.-]{0,127}\z")]
    private static partial Regex Tag();
}
