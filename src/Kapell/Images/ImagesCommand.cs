using System.Runtime.Versioning;
using Kapell.Base;
using Kapell.Cli.Settings;
using Kapell.Cluster.DataFolder;
using Kapell.Node.Images;
using Kapell.Node.Runtime;
using Kapell.Storage;

namespace Kapell.Cli.Images;

/// <summary><c>kapell images build</c>, <c>import</c> and <c>list</c>: the folder of archives that the local registry serves.</summary>
[SupportedOSPlatform("linux")]
internal static class ImagesCommand
{
    public static IReadOnlyList<string> Verbs { get; } = ["build", "import", "list"];

    public static async Task<int> RunAsync(IReadOnlyList<string> args, TextWriter output, CancellationToken stopping)
    {
        FlagSet flags = new(
            "kapell images (build [NAME]|import FILE|list)",
            "Fills the folder of images that kapell up serves, or lists its images. Pods find an image there at once, also while the "
                + "cluster runs.\n" +
            "build makes pause, busybox and nginx, which pods then get even if their registry answers; with a name, it makes an image from "
                + "Debian packages and your files.\n" +
            "import takes what docker save, podman save and skopeo copy write, also compressed with gzip, zstd, xz or bzip2; - is the "
                + "standard input.");
        FlagValue<string> dir = flags.String("dir", ClusterLayout.DefaultImages, "The folder of image archives.");
        flags.Group("build NAME");
        FlagValue<IReadOnlyList<string>> packages = flags.List("package", [], "Debian packages to install, with their dependencies.");
        FlagValue<IReadOnlyList<string>> copies = flags.List("copy", [], "DIR:/path puts the content of a folder into the image.",
            static c =>
            TryCopy(c, out _) ? null : $"\"{c}\" is not DIR:/path");
        FlagValue<string> command = flags.String("command", "",
            "The default command of the containers; a shell interprets it.");
        FlagValue<string> entrypoint = flags.String("entrypoint", "",
            "Program that gets a pod's args, as in a Dockerfile; --command then holds its default arguments. Without it, args that begin "
                + "with an option go to the package's program.");
        FlagValue<IReadOnlyList<string>> environment = flags.List("env", [], "NAME=VALUE for every container.",
            static e => e.IndexOf('=') > 0 ? null : $"\"{e}\" is not NAME=VALUE");
        FlagValue<string> user = flags.String("user", "", "The user or id that containers run as; empty is root.");
        ComponentImages components = new(flags);
        flags.Group("build --node [NAME]");
        FlagValue<bool> node = flags.Bool("node", false,
            "Build an image that runs kapell up or join in a container, with the native kapell of --program.");
        flags.Group("import FILE");
        FlagValue<string> name = flags.String("name", "", "The image's name, for an archive that has none.");
        flags.Group("list");
        ReportFormat format = new(flags);
        flags.Examples.Add("kapell images build");
        flags.Examples.Add("kapell images build redis --package redis-server --command 'redis-server --protected-mode no'");
        flags.Examples.Add("kapell images build --components --dir images");
        flags.Examples.Add("docker save my/app:1 | kapell images import -");
        flags.Parse(args);
        if (flags.HelpWanted || flags.Arguments.Count == 0)
        {
            output.Write(flags.Help());
            return flags.HelpWanted ? 0 : 2;
        }

        string folder = (flags.WasSet("dir") ? null : ConfigFile.PathIn(ConfigFile.Usual, "images")
            ?? new KeptFlags(new ClusterLayout(DataDirFlag.Own)).ReadInForce()
                .FirstOrDefault(static s => s is { Name: "images", Text.Length: > 0 })?.Text)
            ?? Path.GetFullPath(dir.Value);
        string? argument = flags.Arguments.ElementAtOrDefault(1);
        if (flags.Arguments.Count > 2)
        {
            throw new FlagException($"unexpected argument \"{flags.Arguments[2]}\"");
        }

        format.RefuseUnless(flags.Arguments is ["list"], "kapell images list");
        switch (flags.Arguments[0])
        {
            case "build" when node.Value && (components.AreWanted || packages.Value.Count + copies.Value.Count > 0):
                throw new FlagException("--node builds a fixed image; leave out --components, --package and --copy");
            case "build" when node.Value:
                await NodeImage.BuildAsync(ImageStore.Normalize(argument ?? NodeImage.Reference), components.Program(), folder, output,
                    stopping);
                return 0;
            case "build" when components.AreWanted && (argument is not null || packages.Value.Count + copies.Value.Count > 0):
                throw new FlagException("--components builds a fixed set of images; leave out NAME, --package and --copy");
            case "build" when components.AreWanted:
                await components.BuildAsync(folder, output, stopping);
                return 0;
            case "build" when argument is not null:
                await BuildAsync(folder, new PackageImageOptions(
                    ImageStore.Normalize(argument), packages.Value,
                    [.. copies.Value.Select(static c => TryCopy(c, out (string, string) copy) ? copy : default)], command.Value,
                    environment.Value,
                    user.Value, entrypoint.Value),
                    output, stopping);
                return 0;
            case "build" when packages.Value.Count + copies.Value.Count > 0:
                throw new FlagException("an image needs a name: kapell images build NAME --package PACKAGE");
            case "build":
                await ImageBuilder.BuildAllAsync(folder, output, stopping);
                return 0;
            case "import":
                await ImportAsync(argument ?? throw new FlagException("say which file: kapell images import FILE"), folder, name.Value,
                    output, stopping);
                return 0;
            case "list":
                Action<string> warn = format.IsJson ? Console.Error.WriteLine : output.WriteLine;
                ImageStore images = new(folder, warn), standIns = new(FallbackImages.FolderIn(folder), warn);
                format.Print(output, images.References.Union(standIns.References).Order(StringComparer.Ordinal), static image => image,
                    static image => new() { ["image"] = image });
                return 0;
            default:
                throw new FlagException($"unknown argument \"{flags.Arguments[0]}\": it is build, import or list")
                {
                    Meant = Closest.To(flags.Arguments[0], Verbs),
                };
        }
    }

    private static async Task BuildAsync(string folder, PackageImageOptions options, TextWriter output, CancellationToken stopping)
    {
        if (options.Copies.Select(static c => c.Folder).FirstOrDefault(static f => !Directory.Exists(f)) is { } missing)
        {
            throw new FlagException($"--copy: there is no folder {missing}");
        }

        Directory.CreateDirectory(folder);
        using PackageImage image = new(options, output);
        await image.BuildAsync(Path.Combine(folder, SavedImages.FileName(options.Reference)), stopping);
        output.WriteLine("built " + options.Reference);
    }

    private static async Task ImportAsync(string file, string folder, string name, TextWriter output, CancellationToken stopping)
    {
        Directory.CreateDirectory(folder);
        DirectoryInfo work = Directory.CreateTempSubdirectory("kapell-import-");
        try
        {
            using SavedImages saved = await SavedImages.OpenAsync(file, work.FullName, stopping);
            foreach (string reference in saved.WriteTo(folder, name))
            {
                output.WriteLine("imported " + reference);
            }
        }
        catch (Exception e) when (e is InvalidDataException or FileNotFoundException)
        {
            throw new CommandFailedException(e.Message);
        }
        finally
        {
            FolderTree.Delete(work.FullName);
        }
    }

    private static bool TryCopy(string text, out (string Folder, string Target) copy)
    {
        int colon = text.LastIndexOf(":/", StringComparison.Ordinal);
        copy = colon > 0 ? (Path.GetFullPath(text[..colon]), text[(colon + 1)..]) : default;
        return colon > 0;
    }
}
