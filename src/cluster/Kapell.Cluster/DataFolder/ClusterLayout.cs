using System.Security.Cryptography;
using System.Text;
using Kapell.Base;
using Kapell.Lifecycle;
using Kapell.Storage;

namespace Kapell.Cluster.DataFolder;

/// <summary>The paths in one cluster's data folder, and the names of its network devices and nftables tables.</summary>
internal sealed class ClusterLayout(string dataDir)
{
    public string DataDir { get; } = Path.GetFullPath(dataDir);

    /// <summary>The name prefix of every cluster's pod bridge.</summary>
    public const string BridgePrefix = "kap";

    /// <summary>
    /// The name prefix of the VXLAN devices. It differs from <see cref="BridgePrefix"/>, because the service proxy ignores the bridges of
    /// other clusters.
    /// </summary>
    public const string TunnelPrefix = "vxk";

    /// <summary>
    /// The data folder of root's cluster on Linux, for every user. Other systems need no root, and use a per-user folder.
    /// </summary>
    public static string ClusterDataDir => OperatingSystem.IsLinux() ? "/var/lib/kapell"
        : Path.Combine(Environment.GetFolderPath(Environment.SpecialFolder.LocalApplicationData), "kapell");

    /// <summary>The variable that names the data folder for the processes in its isolated node.</summary>
    public const string NodeVariable = "KAPELL_NODE_OF";

    /// <summary>The <see cref="ReadyFile"/> of a server in an isolated node.</summary>
    public const string ReadyFileInNode = "/run/ready.json";

    /// <summary>True for root, but not for an ordinary user whose command Kapell has moved into a user namespace.</summary>
    public static bool IsRoot => Environment.IsPrivilegedProcess && Environment.GetEnvironmentVariable("KAPELL_ROOTLESS") != "1";

    public static string DefaultDataDir => IsRoot || !OperatingSystem.IsLinux()
        ? ClusterDataDir
        : Path.Combine(Environment.GetFolderPath(Environment.SpecialFolder.UserProfile), ".local/share/kapell");

    /// <summary>The default folder of image archives, shared by all clusters of the machine.</summary>
    public static string DefaultImages => Path.Combine(DefaultDataDir, "images");

    /// <summary>The folder of the machine in which the server runs, if its node is isolated.</summary>
    public string Machine => Path.Combine(DataDir, "isolated-node");

    /// <summary>The file in which an isolated server asks the host's process to try an upgrade's program.</summary>
    public string NextProgramFile => Path.Combine(Machine, "next-program");

    /// <summary>The file that says why the last process has stopped by itself, or has not started.</summary>
    public string StopReasonFile => Path.Combine(Logs, "stop-reason");

    /// <summary>True if the server runs in an isolated node, and this process outside of it.</summary>
    public bool IsIsolated => !IsInNode && Directory.Exists(Machine);

    /// <summary>True in the cluster's isolated node. PIDs differ there, so it has a lock, PID file and ready file of its own.</summary>
    public bool IsInNode => Environment.GetEnvironmentVariable(NodeVariable) == DataDir;

    public string Kubeconfig => Path.Combine(DataDir, "kubeconfig");

    /// <summary>See <see cref="FormatStamp"/>.</summary>
    public string FormatFile => Path.Combine(DataDir, "format.json");

    /// <summary>The machine's record, for reading.</summary>
    public RecordFile Record => RecordOn(new FileDisk());

    /// <summary>A file with the failures of the running machine's duties, for <c>kapell status</c>.</summary>
    public string FaultsFile => Path.Combine(DataDir, "faults.json");

    public string PidFile => Path.Combine(IsInNode ? "/run" : DataDir, "kapell.pid");

    public string LockFile => Path.Combine(IsInNode ? "/run" : DataDir, "kapell.lock");

    /// <summary>A file that exists while the cluster is up, with its ports and settings for <c>kapell status</c>.</summary>
    public string ReadyFile => IsInNode ? ReadyFileInNode : Path.Combine(DataDir, "ready.json");

    /// <summary>A file that exists while this server waits for an etcd quorum: the process id, then the reason.</summary>
    public string WaitingFile => Path.Combine(DataDir, "waiting");

    public string Pki => Path.Combine(DataDir, "pki");

    public string Etcd => Path.Combine(DataDir, Facts.StoreFolder);

    /// <summary>The segments of the store's log as they were before a recovery cut it.</summary>
    public string LogAsFound => Path.Combine(Etcd, "wal-as-found");

    /// <summary>False if <see cref="Etcd"/> has neither a log nor a checkpoint. During a take-over they lie in member.* folders.</summary>
    public bool HasStoreFiles => Directory.Exists(Etcd) && Directory.GetDirectories(Etcd, "member*")
        .SelectMany(static member => new[] { Path.Combine(member, "wal"), Path.Combine(member, "snap") })
        .Any(static folder => Directory.Exists(folder) && Directory.EnumerateFiles(folder).Any());

    /// <summary>Exists after a restore, until no Secret has a token of a key that this cluster does not trust.</summary>
    public string StaleTokensFile => ConfFile("stale-tokens");

    /// <summary>Lists the volumes that restores have unpacked since the last start.</summary>
    public string UnpackedVolumesFile => ConfFile("unpacked-volumes");

    /// <summary>The last script of the <see cref="PolicyTable"/>.</summary>
    public string PolicyFile => ConfFile("network-policies.nft");

    public string NextEtcd => Path.Combine(DataDir, Facts.NextStoreFolder);

    /// <summary>A file that reserves disk space, which etcd releases when the disk is full.</summary>
    public string StoreReserve => Path.Combine(Etcd, "reserve");

    /// <summary>The folder of the periodic, encrypted backups.</summary>
    public string Backups => BackupSettings.Of(this).Folder is { Length: > 0 } chosen ? chosen : UsualBackups;

    /// <summary>The folder of the backups without <c>--backup-dir</c>.</summary>
    public string UsualBackups => Path.Combine(DataDir, "backups");

    /// <summary>The folder of the programs that <c>kapell upgrade</c> distributes to the machines.</summary>
    public string Programs => Path.Combine(DataDir, "programs");

    /// <summary>The file in <c>pki</c> with the recovery phrase, which decrypts the backups.</summary>
    public const string PhraseName = "recovery-phrase";

    /// <summary>The file in <see cref="Pki"/> with the phrases of older backups, one in each line.</summary>
    internal const string FormerPhrasesName = "former-phrases";

    /// <summary>A marker file that exists once the user has been shown the recovery phrase.</summary>
    public string PhraseShownFile => ConfFile("phrase-shown");

    public string Kubelet => Path.Combine(DataDir, "kubelet");

    /// <summary>The folder of static pod manifests.</summary>
    public string Manifests => Path.Combine(DataDir, "manifests");

    /// <summary>The folder with one subfolder for each volume of the storage class local-path.</summary>
    public string Volumes => Path.Combine(DataDir, "volumes");

    public string Containerd => Path.Combine(DataDir, "containerd");

    /// <summary>The folder of the images that were imported into or pushed to this cluster alone.</summary>
    public string OwnImages => Path.Combine(DataDir, "own-images");

    /// <summary>A file that exists if <c>up --name</c> has created the folder, with what it chose.</summary>
    public string NameFile => Path.Combine(DataDir, "named.json");

    /// <summary>The data folder of the Consul server of <c>up --consul</c>.</summary>
    public string Consul => Path.Combine(DataDir, "consul");

    public string Cni => Path.Combine(DataDir, "cni");

    public string NamesDir => Path.Combine(DataDir, "dns");

    /// <summary>The DNS server's cache of service names, used while no API server is reachable.</summary>
    public string NamesFile => Path.Combine(NamesDir, "names.json");

    public string Logs => Path.Combine(DataDir, "log");

    public string Conf => Path.Combine(DataDir, "conf");

    /// <summary>
    /// A short, stable hash of the data folder's path, for the names of bridges and sockets, which are limited to 15 and 108 bytes.
    /// </summary>
    public string Id => Convert.ToHexStringLower(SHA256.HashData(Encoding.UTF8.GetBytes(DataDir)))[..8];

    /// <summary>The bridge that joins this node's pods.</summary>
    public string Bridge => BridgePrefix + Id;

    /// <summary>The VXLAN device that carries packets to the pods of other nodes.</summary>
    public string Tunnel => TunnelPrefix + Id;

    public string CniNetwork => "kapell-" + Id;

    /// <summary>The nftables table of this cluster's services.</summary>
    public string NftTable => "kapell-" + Id;

    /// <summary>The nftables table of this cluster's network policies.</summary>
    public string PolicyTable => NftTable + "-policies";

    /// <summary>The nftables table for traffic from pods to addresses outside the cluster.</summary>
    public string RoutesTable => NftTable + "-routes";

    public string RunDir => Path.Combine("/run/kapell", Id);

    /// <summary>The folder of the history component: recent changes, and earlier states of objects.</summary>
    public string History => Path.Combine(DataDir, "history");

    /// <summary>
    /// The socket through which the API server queries the history. Socket paths are limited in length, so Linux uses the run folder; on
    /// other systems the data folder's path is short enough.
    /// </summary>
    public string HistorySocket => Path.Combine(Platform.IsLinux ? Path.Combine(RunDir, "history") : History, "socket");

    public string ContainerdSocket => Path.Combine(RunDir, "containerd.sock");

    /// <summary>The socket of the provider from which the autoscaler requests simulated nodes.</summary>
    public string MachinesSocket => Path.Combine(RunDir, "machines.sock");

    /// <summary>A file that exists if this machine has joined a cluster as a worker node.</summary>
    public string JoinedFile => ConfFile("joined.json");

    /// <summary>The file with the cluster CIDR.</summary>
    public string PodNetworkFile => ConfFile("cluster-cidr");

    /// <summary>The file with this node's pod CIDR, copied from its Node object.</summary>
    public string PodRangeFile => ConfFile("node-cidr");

    /// <summary>The range from which a worker's running pods have their addresses.</summary>
    public string WorkerRangeFile => ConfFile("worker-cidr");

    /// <summary>See <see cref="NodeIdentity.Remembered"/>.</summary>
    public string IdentitiesFile => ConfFile("node-identities");

    /// <summary>The file with the cluster's API servers, one address and port per line.</summary>
    public string ApiServersFile => ConfFile("api-servers");

    /// <summary>The file with the etcd peer URLs that were discovered by broadcast, one per line.</summary>
    public string PeerAddressesFile => ConfFile("peer-addresses");

    public RecordFile RecordOn(IDisk disk) => new(disk, Conf);

    public string ConfFile(string name) => Path.Combine(Conf, name);

    public string PkiFile(string name) => Path.Combine(Pki, name);
}
