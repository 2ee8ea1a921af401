using System.Runtime.Versioning;
using Kapell.Base;
using Kapell.Cli.Settings;
using Kapell.Cluster.DataFolder;
using Kapell.Machines;
using Kapell.Node.Images;
using Kapell.Node.Named;
using Kapell.Node.Runtime;
using Kapell.Storage;

namespace Kapell.Cli.Images;

/// <summary><c>kapell images</c>: the images that nodes get without a remote registry.</summary>
[SupportedOSPlatform("linux")]
internal static class ImagesCommand
{
    private static readonly (string Verb, string Flags)[] Forms =
    [
        ("build", "package copy command entrypoint env user node components program image-repository kubernetes-version etcd-tag "
            + "coredns-tag pause-tag"),
        ("import", "as"), ("list", "output"), ("rm", "dry-run"), ("prune", "all dry-run"),
    ];

    public static IReadOnlyList<string> Verbs { get; } = [.. Forms.Select(static f => f.Verb)];

    public static async Task<int> RunAsync(IReadOnlyList<string> args, TimeProvider time, TextWriter output, CancellationToken stopping)
    {
        FlagSet flags = new(
            "kapell images (build [NAME]|import FILE|list|rm IMAGE...|prune)",
            "Fills the folder of images that kapell up serves, or lists its images. When an import returns, the running nodes of this "
                + "machine have the new content.\n" +
            "  build [NAME]   make pause, busybox and nginx, which pods then get even if their registry answers; with a name, make an "
                + "image from Debian packages and your files\n" +
            "  import FILE    take what docker save, podman save and skopeo copy write, also compressed with gzip, zstd, xz or bzip2; - is "
                + "the standard input\n" +
            "  rm IMAGE...    remove a tag, also from the registry and the nodes\n" +
            "  prune          free the content that has no tag and no container");
        flags.String("dir", ClusterLayout.DefaultImages, "The folder of image archives.");
        ClusterFlags chosen = new(flags, "The same for a cluster without a name.", ClusterFlags.OfThisMachine,
            "The one cluster to work on, instead of all that read the folder. For import it counts as --as, unless you have "
                + "such a cluster and the archive names its images.");
        FlagValue<bool> dryRun = flags.Bool("dry-run", false, "With rm and prune: only name what would be removed.");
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
        flags.String("as", "", "The image's name, instead of the one in the archive.");
        flags.Group("prune");
        FlagValue<bool> all = flags.Bool("all", false, "Also remove the pushed tags that no pod or workload names.");
        flags.Group("list");
        ReportFormat format = new(flags);
        flags.Examples.Add("kapell images build");
        flags.Examples.Add("kapell images build redis --package redis-server --command 'redis-server --protected-mode no'");
        flags.Examples.Add("kapell images build --components --dir images");
        flags.Examples.Add("docker save my/app:1 | kapell images import -");
        flags.Parse(args);
        if (flags.HelpWanted || flags.Arguments.Count == 0)
        {
            output.Write(VerbHelp.Of(flags, Forms));
            return flags.HelpWanted ? 0 : 2;
        }

        string? argument = flags.Arguments.ElementAtOrDefault(1);
        if (flags.Arguments.Count > 2 && flags.Arguments[0] != "rm")
        {
            throw new FlagException($"unexpected argument \"{flags.Arguments[2]}\"");
        }

        if (dryRun.Value && flags.Arguments[0] is not ("rm" or "prune"))
        {
            throw new FlagException("--dry-run is only for rm and prune");
        }

        format.RefuseUnless(flags.Arguments is ["list"], "kapell images list");
        if (flags.Arguments[0] != "list")
        {
            Progress.OfProcess?.Start();
        }

        if (flags.Arguments[0] == "import")
        {
            string file = argument ?? throw new FlagException("say which file: kapell images import FILE");
            await ImportAsync(file, flags, chosen, time, output, stopping);
            return 0;
        }

        ImageTarget target = TargetOf(flags, chosen, time) with { IsDryRun = dryRun.Value };
        if (flags.Arguments[0] == "build" && node.Value && !Environment.IsPrivilegedProcess && await RootlessCheck.ObstacleAsync() is null)
        {
            UserNamespace.Enter(member: null, ["images", .. args]);
        }

        string folder = target.Folder;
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
                string built = ImageStore.Normalize(argument);
                await (flags.WasSet("dir") ? target.RefreshAsync(built, output, stopping) : target.LoadAsync([built], output, stopping));
                return 0;
            case "build" when packages.Value.Count + copies.Value.Count > 0:
                throw new FlagException("an image needs a name: kapell images build NAME --package PACKAGE");
            case "build":
                await ImageBuilder.BuildAllAsync(folder, output, stopping);
                return 0;
            case "list" or "prune" when argument is not null:
                throw new FlagException($"unexpected argument \"{argument}\"");
            case "list":
                Action<string> warn = format.IsJson ? Console.Error.WriteLine : output.WriteLine;
                format.Print(output, target.List(warn), static image => image, static image => new() { ["image"] = image });
                return 0;
            case "rm" when argument is null:
                throw new FlagException("say which image: kapell images rm IMAGE");
            case "rm":
                foreach (string image in flags.Arguments.Skip(1))
                {
                    await target.RemoveAsync(ImageStore.Normalize(image), output, stopping);
                }

                return 0;
            case "prune":
                await target.PruneAsync(all.Value, output, stopping);
                return 0;
            default:
                throw new FlagException($"unknown argument \"{flags.Arguments[0]}\": it is build, import, list, rm or prune")
                {
                    Meant = Closest.To(flags.Arguments[0], Verbs),
                };
        }
    }

    private static ImageTarget TargetOf(FlagSet flags, ClusterFlags chosen, TimeProvider time)
    {
        bool meansUsual = !chosen.IsGiven && !flags.WasSet("dir");
        if (chosen.IsGiven && flags.WasSet("dir"))
        {
            throw new FlagException("--name, --data-dir and --dir each say where the images are: choose one");
        }

        ClusterImages? cluster = null;
        if (chosen.IsGiven)
        {
            ClusterLayout layout = chosen.Layout();
            if (!Directory.Exists(layout.Conf))
            {
                throw new UpException($"{layout.DataDir} holds no cluster", "kapell list");
            }

            cluster = new ClusterImages(layout, time);
        }

        string shared = cluster?.SharedFolder ?? Path.GetFullPath(flags.ValueOf("dir"));
        if (meansUsual)
        {
            ClusterLayout usual = new(flags.Arguments is ["list"] ? ClusterFlags.Usual : ClusterFlags.Own);
            shared = ConfigFile.PathIn(ConfigFile.Usual, "images") ?? new ClusterImages(usual, time).SharedFolder;
        }

        // Any user may add an archive to a folder, also beside root's cluster.
        ImageTarget target = new(shared, cluster, time) { MeansUsual = meansUsual };
        if (flags.Arguments is ["rm" or "prune", ..] || (cluster is not null && flags.Arguments is ["import", ..] or ["build", _]))
        {
            target.RefuseOutOfReach();
            ClusterFlags.Announce(cluster is null ? $"or clusters that read {shared}" : $"in {cluster.Layout.DataDir}");
        }

        return target;
    }

    private static async Task BuildAsync(string folder, PackageImageOptions options, TextWriter output, CancellationToken stopping)
    {
        if (options.Copies.Select(static c => c.Folder).FirstOrDefault(static f => !Directory.Exists(f)) is { } missing)
        {
            throw new FlagException($"--copy: there is no folder {missing}");
        }

        Directory.CreateDirectory(folder);
        using PackageImage image = new(options, output);
        await image.BuildAsync(Path.Combine(folder, SavedImages.FileNameIn(folder, [options.Reference])), stopping);
        output.WriteLine("built " + options.Reference);
    }

    /// <summary>The flag --name of import named the image before clusters had names. It does so wherever it cannot mean one.</summary>
    private static bool NamesImage(FlagSet flags, SavedImages saved)
    {
        string name = flags.ValueOf("name");
        if (flags.WasSet("as"))
        {
            return false;
        }

        if (!ClusterCatalog.IsName(name) || !saved.HasNames())
        {
            return true;
        }

        if (!flags.WasSet("dir") && ClusterCatalog.Own.Find(name) is not null)
        {
            return false;
        }

        string why = flags.WasSet("dir") ? "--dir names the target" : $"this user has no cluster {name}";
        Console.Error.WriteLine($"warning: {why}, so --name renames the image; say --as if you mean that");
        return true;
    }

    private static async Task ImportAsync(
        string file, FlagSet flags, ClusterFlags chosen, TimeProvider time, TextWriter output, CancellationToken stopping)
    {
        ImageTarget target;
        IReadOnlyList<string> references;
        DirectoryInfo work = Directory.CreateTempSubdirectory("kapell-import-");
        try
        {
            using SavedImages saved = await SavedImages.OpenAsync(file, work.FullName, stopping);
            bool namesImage = NamesImage(flags, saved);
            chosen.TakesName = !namesImage;
            target = TargetOf(flags, chosen, time);
            Directory.CreateDirectory(target.Folder);
            references = saved.WriteTo(target.Folder, flags.ValueOf(namesImage ? "name" : "as"));
            foreach (string reference in references)
            {
                output.WriteLine("imported " + reference);
            }
        }
        catch (IOException e) when (e is FileNotFoundException or DirectoryNotFoundException)
        {
            throw new UpException(e.Message, "name an archive; for an image of Docker: docker save IMAGE | kapell images import -");
        }
        catch (InvalidDataException e)
        {
            throw new UpException(e.Message, "kapell images import --help names the archives and flags");
        }
        finally
        {
            FolderTree.Delete(work.FullName);
        }

        await target.LoadAsync(references, output, stopping);
    }

    private static bool TryCopy(string text, out (string Folder, string Target) copy)
    {
        int colon = text.LastIndexOf(":/", StringComparison.Ordinal);
        copy = colon > 0 ? (Path.GetFullPath(text[..colon]), text[(colon + 1)..]) : default;
        return colon > 0;
    }
}
