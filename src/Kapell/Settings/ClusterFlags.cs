using Kapell.Base;
using Kapell.Client;
using Kapell.Cluster.DataFolder;
using Kapell.Node.Named;
using Kapell.Node.Runtime;
using Kapell.Storage;

namespace Kapell.Cli.Settings;

/// <summary>
/// Resolves the cluster of a command from <c>--name</c>, <c>--data-dir</c>, or <c>--kubeconfig</c> and <c>--context</c>. Without any,
/// <see cref="Layout"/> is that of <c>kapell up</c>, and <see cref="Choose"/> takes the context that kubectl would.
/// </summary>
internal sealed class ClusterFlags
{
    private readonly FlagSet _flags;
    private readonly bool _isOwnByDefault, _takesContext;

    /// <summary>For a command that calls the API server.</summary>
    public ClusterFlags(FlagSet flags)
        : this(flags, "The cluster's folder, instead of a context.",
            "Kubeconfig of the cluster; empty takes $KUBECONFIG, ~/.kube/config, then that of kapell up.")
    {
    }

    /// <summary>For a command that works on a data folder.</summary>
    /// <param name="isOwnByDefault">True if the command never falls back to root's cluster.</param>
    public ClusterFlags(FlagSet flags, string help, bool isOwnByDefault = false)
        : this(flags, $"{help} Default: that of kapell up."
            + (isOwnByDefault ? "" : $" For a user without a cluster it is root's, {ClusterLayout.ClusterDataDir}."), OfThisMachine) =>
        _isOwnByDefault = isOwnByDefault;

    /// <summary>For a command with a default of its own. One that has declared <c>--context</c> means another cluster by it.</summary>
    public ClusterFlags(FlagSet flags, string folderHelp, string fileHelp, string nameHelp = "The cluster of kapell up --name.")
    {
        (_flags, _takesContext) = (flags, !flags.Names.Contains("context"));
        flags.String("name", "", nameHelp);
        flags.String("data-dir", "", folderHelp);
        if (_takesContext)
        {
            flags.String("kubeconfig", "", fileHelp);
            flags.String("context", "", "The cluster's context in the kubeconfig.");
        }
    }

    public static string OfThisMachine => "A kubeconfig of a server on this machine, instead of its folder.";

    public static IReadOnlyList<string> Names { get; } = ["name", "data-dir", "kubeconfig", "context"];

    public bool IsGiven => Names.Any(Has);

    /// <summary>False if <c>--name</c> names something else in this call.</summary>
    public bool TakesName { get; set; } = true;

    /// <summary>The folder that <c>kapell up</c> takes for this user.</summary>
    public static string Own => ConfigFile.PathIn(ConfigFile.Usual, "data-dir") ?? ClusterLayout.DefaultDataDir;

    /// <summary>The user's own folder, unless it is empty, or only root's cluster runs.</summary>
    public static string Usual
    {
        get
        {
            ClusterLayout own = new(Own);
            if (ClusterLayout.IsRoot || !OperatingSystem.IsLinux() || InstanceLock.Holder(own) is not null)
            {
                return own.DataDir;
            }

            ClusterLayout roots = new(RootsFolder());
            return Directory.Exists(own.Conf) && InstanceLock.Holder(roots) is null ? own.DataDir : roots.DataDir;
        }
    }

    /// <summary>Chooses the kubeconfig as kubectl does. Where that would find none, it is that of <c>kapell up</c>.</summary>
    private static string FileOf(string named) => named.Length > 0 ? named
        : Environment.GetEnvironmentVariable("KUBECONFIG") is { Length: > 0 } wanted ? wanted
        : Path.Combine(Environment.GetFolderPath(Environment.SpecialFolder.UserProfile), ".kube", "config") is var usual
            && File.Exists(usual) ? usual
        : new ClusterLayout(Usual).Kubeconfig;

    /// <summary>The files that a result of <see cref="FileOf"/> names.</summary>
    public static string[] Files(string file) => File.Exists(file) ? [file] : file.Split(Path.PathSeparator);

    public static RestConfig Load(string file, string context) => Kubeconfig.LoadAll(Files(file)).ToRestConfig(context);

    /// <summary>Says which cluster the command is about to change, and starts its progress.</summary>
    public static void Announce(ClusterLayout layout)
    {
        if (!layout.IsInNode) // the command outside the node has done so
        {
            Announce(NameOf(layout) is { } name ? $"{name}, in {layout.DataDir}" : $"in {layout.DataDir}");
        }
    }

    public static void Announce(string cluster)
    {
        Progress.OfProcess?.Say("using the cluster " + cluster);
        Progress.OfProcess?.Start();
    }

    /// <summary>Resolves the data folder.</summary>
    /// <exception cref="FlagException">Two flags name a cluster, or one is empty, as from a variable that is not set.</exception>
    public ClusterLayout Layout()
    {
        RefuseTwo(Names);
        if (Names.FirstOrDefault(flag => flag != "name" && Has(flag) && _flags.ValueOf(flag).Length == 0) is { } empty)
        {
            throw new FlagException($"--{empty} is empty");
        }

        ClusterLayout layout = Has("name") ? ClusterCatalog.Get(_flags.ValueOf("name")).Layout : new(Folder());
        if (IsGiven)
        {
            HintsOf(layout).Use();
        }
        else if (NamedByKubectl() is { } other)
        {
            Progress.OfProcess?.Say($"note: kubectl uses the cluster {other}, but this command does not; for {other}, add --name {other}");
            (HintsOf(layout) with { OfFolder = null }).Use();
        }

        return layout;
    }

    /// <summary>Resolves the name in this user's catalog. A cluster that <c>--name</c> names need not exist.</summary>
    public string Name()
    {
        RefuseTwo(Names);
        Check.That(IsGiven, "no named cluster is the default");
        if (Has("name"))
        {
            return _flags.ValueOf("name");
        }

        ClusterLayout layout = Layout();
        if (NamedCluster.In(layout) is not { } named || ClusterCatalog.Own.Find(named.Name)?.Layout.DataDir != layout.DataDir)
        {
            throw new UpException($"{layout.DataDir} is none of this user's named clusters", "kapell list shows them");
        }

        return named.Name;
    }

    /// <summary>Resolves the kubeconfig.</summary>
    /// <returns>The file or list of files, and the context, which is empty for the current one.</returns>
    public (string File, string Context) Choose()
    {
        RefuseTwo(["name", "context"]);
        (string name, string file, string context) = (_flags.ValueOf("name"), _flags.ValueOf("kubeconfig"), _flags.ValueOf("context"));
        if (Has("data-dir") || (Has("name") && !Has("kubeconfig") && ClusterCatalog.Own.Find(name) is not null))
        {
            return (Layout().Kubeconfig, "");
        }

        // A user reaches root's cluster only by the context that sudo has merged.
        context = Has("name") ? NamedCluster.ContextOf(name) : context;
        string typed = (Flag("kubeconfig", file) + " " + Flag("context", context)).Trim();
        if (typed.Length > 0)
        {
            new ClusterHints(Has("name") && !Has("kubeconfig") ? Flag("name", name) : typed, typed, typed).Use();
        }
        else if (NamedByKubectl() is { } current)
        {
            new ClusterHints(Flag("name", current), null, null).Use();
        }

        return (FileOf(file), context);
    }

    private static string? Flag(string flag, string value) => value.Length > 0 ? $"--{flag} {ShellText.Quote(value)}" : null;

    /// <summary>Goes by the folder's place alone, so that a command also reaches a cluster whose record is damaged.</summary>
    private static string? NameOf(ClusterLayout layout) => File.Exists(layout.NameFile)
        && ClusterCatalog.Own.Folder == Path.GetDirectoryName(layout.DataDir)
        ? Path.GetFileName(layout.DataDir) : null;

    public static ClusterHints HintsOf(ClusterLayout layout)
    {
        string? flag = NameOf(layout) is { } name ? Flag("name", name) : Flag("data-dir", layout.DataDir);
        return new ClusterHints(flag, flag, Flag("kubeconfig", layout.Kubeconfig));
    }

    /// <summary>The named cluster of kubectl's current context; null if there is none.</summary>
    private static string? NamedByKubectl()
    {
        try
        {
            string[] names = [.. ClusterCatalog.Visible.SelectMany(static c => c.Layouts).Select(static l => Path.GetFileName(l.DataDir))];
            string? current = names.Length > 0 ? Kubeconfig.LoadAll(Files(FileOf(""))).CurrentContext : null;
            return Array.Find(names, name => NamedCluster.ContextOf(name) == current);
        }
        catch (Exception e) when (e is KubeconfigException or UpException or IOException or UnauthorizedAccessException)
        {
            return null; // kubectl reaches no cluster with that file either
        }
    }

    /// <summary>A folder is a context's if its own kubeconfig has the same address and CA: a cluster's other servers differ.</summary>
    private static string FolderOf(string file, string context)
    {
        RestConfig wanted = Load(file, context);
        bool Serves(ClusterLayout layout)
        {
            return Directory.Exists(layout.Pki) && File.Exists(layout.Kubeconfig)
                && Load(layout.Kubeconfig, "") is { Authorities: { } authorities } own && own.Server == wanted.Server
                && authorities.Any(ca => wanted.Authorities?.Any(other => other.RawData.SequenceEqual(ca.RawData)) == true);
        }

        IEnumerable<string> beside = Files(file).Where(File.Exists).Select(static f => new FileInfo(f).DirectoryName).OfType<string>();
        string[] folders = [.. ClusterCatalog.Own.Layouts.Select(static l => l.DataDir).Append(Own).Concat(beside)
            .Where(folder => Serves(new ClusterLayout(folder))).DistinctBy(MountTable.RealPath)];
        if (folders is not [var only])
        {
            throw new UpException($"{(folders.Length == 0 ? "no" : "more than one")} known folder of this user serves {wanted.Server}",
                "run the command on that cluster's server, with --name or --data-dir");
        }

        return only;
    }

    private string Folder()
    {
        if (Has("kubeconfig") || Has("context"))
        {
            return NodePath.For(FolderOf(FileOf(_flags.ValueOf("kubeconfig")), _flags.ValueOf("context")));
        }

        try
        {
            return NodePath.For(Has("data-dir") ? _flags.ValueOf("data-dir") : _isOwnByDefault ? Own : Usual);
        }
        catch (UpException e)
        {
            throw new UpException(e.Why, "correct the file, or name the cluster's folder with --data-dir");
        }
    }

    private bool Has(string flag) => _flags.WasSet(flag) && (flag != "context" || _takesContext) && (flag != "name" || TakesName);

    private void RefuseTwo(IEnumerable<string> flags)
    {
        if (flags.Where(Has).ToArray() is [not "kubeconfig" and var first, var second, ..])
        {
            throw new FlagException($"--{first} and --{second} both name a cluster: choose one");
        }
    }

    private static string RootsFolder()
    {
        try
        {
            return ConfigFile.PathIn(ConfigFile.OfMachine, "data-dir") ?? ClusterLayout.ClusterDataDir;
        }
        catch (UpException)
        {
            return ClusterLayout.ClusterDataDir; // root's file may be closed to this user, and the command names the folder that it takes
        }
    }
}
