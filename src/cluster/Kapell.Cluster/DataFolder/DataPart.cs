using System.IO.Enumeration;
using Kapell.Kubelet.LocalPath;

namespace Kapell.Cluster.DataFolder;

/// <summary>How a backup holds a <see cref="DataPart"/>.</summary>
internal enum Saving
{
    /// <summary>Backups leave the folder out.</summary>
    None,

    /// <summary>The backup's format has a fixed place for the content.</summary>
    BuiltIn,

    /// <summary>The backup has the folder's files. The cluster's former folder keeps its own in a restore.</summary>
    Settings,

    /// <summary>The backup has what the running Consul server exports.</summary>
    ConsulExport,

    /// <summary>The backup has the folder's files, which a server's own backups share in their restic repository.</summary>
    Shared,
}

/// <summary>A folder in a cluster's data folder, and what backups and saved states do with it. Each must be in <see cref="All"/>.</summary>
/// <param name="Name">The path below the data folder. Only that of an unsaved part may have wildcards.</param>
/// <param name="Content">What is saved, as messages name it; or why nothing is.</param>
internal sealed record DataPart(string Name, Saving Saving, string Content)
{
    /// <summary>The name of the folder in which a restore builds a part, beside its place.</summary>
    public const string Staging = ".restoring";

    /// <summary>The name of the folder into which a restore downloads.</summary>
    public const string Download = "restore-download";

    /// <summary>The prefix of a part's <see cref="Row"/>. No volume's name has a slash.</summary>
    public const string RowPrefix = "data/";

    public static DataPart ConsulSettings { get; } = new("conf/consul.d", Saving.Settings, "Consul's settings");

    public static DataPart Consul { get; } = new("consul", Saving.ConsulExport, "Consul's state") { IsReset = true };

    public static IReadOnlyList<DataPart> All { get; } =
    [
        new("etcd", Saving.BuiltIn, "a snapshot of the store") { IsReset = true },
        new("pki", Saving.BuiltIn, "the CAs and keys; a start issues the other certificates"),
        new("conf", Saving.BuiltIn, "the settings that all servers share"),
        new("volumes", Saving.BuiltIn, "the volumes, with --backup-volumes") { IsReset = true },
        ConsulSettings,
        Consul,
        new("own-images/registry", Saving.Shared, "the pushed images") { SavedIfFilesIn = "repositories" },

        new("own-images", Saving.None, "imported images come from the user's archives"),
        new("images", Saving.None, "the same, for all clusters of the machine"),
        new("manifests", Saving.None, "static pods belong to one machine"),
        new("containerd", Saving.None, "containers are created and images are pulled again"),
        new("kubelet", Saving.None, "the files of a pod end with it"),
        new("cni", Saving.None, "a start writes the network's configuration, and new pods get new addresses"),
        new("dns", Saving.None, "a cache of the Services"),
        new("run", Saving.None, "sockets"),
        new("pod-ranges", Saving.None, "the ranges that this machine's clusters have taken"),
        new("isolated-node", Saving.None, "a start boots a new machine"),
        new("workers", Saving.None, "a start joins the workers again; their volumes are in volumes"),
        new("programs", Saving.None, "an upgrade distributes its program again"),
        new("log", Saving.None, "a record of the past"),
        new("history", Saving.None, "a record of the past, which a restored store would contradict"),
        new("migration", Saving.None, "the progress of kapell migrate; its result is in the store"),
        new("backups", Saving.None, "the backups themselves"),
        new("states", Saving.None, "saved states are backups themselves"),
        new("restore-aside", Saving.None, "the scratch folder of a restore"),
        new(Download, Saving.None, "a backup that a restore has fetched from a bucket"),
        new(Staging, Saving.None, "a part that a restore is building"),
        new("etcd.*", Saving.None, "a store that is being built, or was set aside"),
        new("pki.replaced-*", Saving.None, "keys that were set aside"),
        new("consul.*", Saving.None, "Consul's data that were set aside"),
        new("lost+found", Saving.None, "the file system's"),
    ];

    /// <summary>The parts that have a section of their own in a backup. Settings come before the state that they guard.</summary>
    public static IReadOnlyList<DataPart> InBackups { get; } = [.. All.Where(static p => p.Saving is not (Saving.None or Saving.BuiltIn))];

    /// <summary>The parts that <c>kapell save</c> takes. The settings are for a whole restore from a saved state.</summary>
    public static IReadOnlyList<DataPart> InSavedStates { get; } =
        [.. InBackups.Where(static p => p.IsReset || p.Saving == Saving.Settings)];

    /// <summary>True if <c>kapell reset</c> puts the saved content back.</summary>
    public bool IsReset { get; private init; }

    /// <summary>The part's name in a backup's table of volumes.</summary>
    public string Row => RowPrefix + Name;

    /// <summary>A subfolder without whose files the part has nothing to save; empty for the part's own folder.</summary>
    private string SavedIfFilesIn { get; init; } = "";

    /// <summary>The names of the folders in a data folder that <see cref="All"/> lacks.</summary>
    public static IEnumerable<string> UnknownIn(ClusterLayout layout) => new DirectoryInfo(layout.DataDir).GetDirectories()
        .Select(static folder => folder.Name)
        .Where(static name => !All.Any(part => FileSystemName.MatchesSimpleExpression(part.Name, name, ignoreCase: false)));

    public static bool IsRow(string name) => name.StartsWith(RowPrefix, StringComparison.Ordinal);

    public string PathIn(ClusterLayout layout) => Path.Combine(layout.DataDir, Name);

    public bool HasContentIn(ClusterLayout layout) => VolumeFolder.HasFiles(Path.Combine(PathIn(layout), SavedIfFilesIn));
}
