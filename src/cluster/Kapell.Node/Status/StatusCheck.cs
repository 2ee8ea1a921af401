using System.Net;
using Kapell.Base;
using Kapell.Client;
using Kapell.Cluster;
using Kapell.Cluster.Backups;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Objects;
using Kapell.Cluster.Pki;
using Kapell.Cluster.Servers;
using Kapell.Kubelet.LocalPath;
using Kapell.Lifecycle;
using Kapell.Machinery;
using Kapell.Machines;
using Kapell.Node.Images;
using Kapell.Node.Named;
using Kapell.Node.Runtime;
using Kapell.Storage;

namespace Kapell.Node.Status;

/// <summary>Examines the server or worker of a data folder. It must run in that node's namespaces.</summary>
internal sealed class StatusCheck(ClusterLayout layout, TimeProvider time)
{
    private const string NotYours = "only the user who started the cluster can see this";
    public static readonly TimeSpan AnswersWithin = TimeSpan.FromSeconds(5);

    /// <summary>A sleeping disk needs some seconds to spin up.</summary>
    private static readonly TimeSpan FolderAnswersWithin = TimeSpan.FromSeconds(20);

    private readonly KeptFlags _flags = new(layout);

    /// <summary>The findings so far, also after <see cref="RunAsync"/> has failed.</summary>
    public StatusReport Report { get; } = new() { Folder = layout.DataDir };

    /// <summary>Finds a named cluster's workers by their folders, so that a damaged record does not prevent a diagnosis.</summary>
    public static Worker[] WorkersOf(ClusterLayout layout) => Worker.Of(new NamedCluster(layout, FirstPort: 0, Block: ""));

    public async Task RunAsync()
    {
        Report.Pid = InstanceLock.Holder(layout);
        if (await new VolumesLink(layout).FindHangAsync(FolderAnswersWithin, time) is { } hang)
        {
            Report.Add("volumes", ProblemException.Show(hang), healthy: false);
            return;
        }

        if (Report.Pid is not { } pid)
        {
            Report.Items.Add(new("kapell", $"no kapell runs on {layout.DataDir}"
                + (NodePath.HasPods(layout) ? ", but its containers do; kapell down stops them" : "")
                + (MayRead(layout.StopReasonFile) && StopReason() is { Length: > 0 } reason ? $"\n  it has stopped because {reason}" : "")
                + $"\n  next: kapell {(File.Exists(layout.JoinedFile) ? "join" : "up")} {NamedCluster.FlagOf(layout)}", false, ""));
            CheckDisk();
            await CheckTrafficAsync();
            return;
        }

        Report.Add("kapell", $"process {pid}{(layout.IsInNode ? " of an isolated node" : "")}, "
            + $"{HostFacts.ResidentBytes(pid) >> 20} MiB resident, data in {layout.DataDir}");
        if (!layout.IsInNode && Signals.IsSuspended(pid))
        {
            Report.Add("kapell", $"the process is suspended\n  next: kill -CONT {pid}", healthy: false);
        }

        (bool valid, IReadOnlyList<string> dates) = CertificateDates.Read(layout, time);
        Check.That(valid || dates.Count > 0, "an invalid certificate has a line");
        Report.Add("certs", dates, valid);
        if (ReadyState.Read(layout.ReadyFile) is not { } ready)
        {
            string[] waiting = File.Exists(layout.WaitingFile) ? File.ReadAllText(layout.WaitingFile).Split('\n', 2) : [];
            Report.Items.Add(waiting is [_, { Length: > 0 } why] ? new("starting", why.TrimEnd(), false, "starting: ")
                : new("starting", $"not ready yet\n  next: see {layout.Logs}", false, "starting, "));
            CheckDisk();
            return;
        }

        await (ready.Server is { } server ? CheckJoinedAsync(ready, server) : CheckServerAsync(ready));
        if (!layout.IsInNode && (ready.Server is not null || Report.Nodes?.Count > 1)) // an isolated node names its host's address
        {
            CheckPinnedAddresses();
        }

        if (Platform.IsLinux && ready.MirrorPort > 0 && MachinePaths.LinkOf(layout)?.Problem() is { } problem)
        {
            Report.Add("kubelet", problem); // a cluster without drivers is healthy
        }

        NameFormerStores();
        NameFormerVolumes();
        foreach ((string duty, Exception fault) in Duties.FaultsOf(layout).Where(static f => f.Key != "disk")) // measured anew above
        {
            Report.Add(duty, "fails: " + ProblemException.Show(fault), healthy: false);
        }
    }

    private void CheckDisk()
    {
        if (Report.Pid is null && Platform.IsLinux && new DiskMark(layout).FindMissing() is { } unmounted)
        {
            Report.Add("disk", ProblemException.Show(unmounted), healthy: false);
        }
        else if (Report.Pid is null && Directory.Exists(layout.Kubelet) && DiskSpace.Of(layout).FreeBytes < 1 << 20)
        {
            Report.Add("disk", $"the disk under {layout.DataDir} is full, so a start may fail\n"
                + $"  next: kapell down {NamedCluster.FlagOf(layout)}, "
                + $"which ends the pods that write; make room, where du --threshold 100M {ShellText.Quote(layout.DataDir)} shows large "
                + "folders; then start again", healthy: false);
        }
        else if (Directory.Exists(layout.Etcd) && DiskSpace.Of(layout) is { IsLow: true } room)
        {
            Report.Add("disk", room.Warning.Message, healthy: false);
        }
    }

    /// <summary>A former store is the only place of any write that the other servers have lost.</summary>
    private void NameFormerStores()
    {
        string[] all = [.. ((string[])["etcd.2*", "etcd.damaged*"]).SelectMany(names => FolderNames.Find(layout.DataDir, names))];
        if (all.MaxBy(Directory.GetLastWriteTimeUtc) is { } newest)
        {
            Report.Add("former", $"{CountedNoun.Of(all.Length, "store")} from before a repair or restore, the last in {newest}; "
                + "delete that if no object is missing");
        }
    }

    /// <summary>A folder that a restore or a lost node's return has set aside may be the only place of some files.</summary>
    private void NameFormerVolumes()
    {
        string[] all = Directory.Exists(layout.Volumes) && MayRead(layout.ConfFile("kubelet.kubeconfig"))
            ? Directory.GetDirectories(layout.Volumes, VolumeFolder.SetAsidePrefix + "*") : [];
        if (all.Length > 0)
        {
            Report.Add("former", $"{CountedNoun.Of(all.Length, "folder")} with the former files of a volume, such as "
                + $"{VisibleText.Line(all[0])}; delete each once you need none of its files");
        }
    }

    private Task CheckTrafficAsync() =>
        Platform.IsLinux && Environment.IsPrivilegedProcess ? new TrafficCheck(layout, Report, time).RunAsync() : Task.CompletedTask;

    private string StopReason() => VisibleText.Line(File.ReadAllText(layout.StopReasonFile).ReplaceLineEndings(" "));

    /// <summary>A node with an address that its machine has lost is still Ready, but the other nodes cannot reach its pods.</summary>
    private void CheckPinnedAddresses()
    {
        foreach (string pinned in DualStack.Items(_flags.Setting("node-ip") ?? ""))
        {
            if (IPAddress.TryParse(pinned, out IPAddress? address) && !HostFacts.HasAddress(address))
            {
                Report.Add("address", $"--node-ip is {address}, which this machine does not have, so other nodes cannot reach its pods\n"
                    + "  next: give the machine that address again, or restart with another --node-ip", healthy: false);
            }
        }
    }

    private async Task CheckServerAsync(ReadyState ready)
    {
        bool ours = MayRead(layout.PkiFile("super-admin.key"));
        using ClusterClient api = new(layout, "ca", ours ? "super-admin" : "", ready.SecurePort);
        Task<(bool, string)> apiHealth = api.TryGetAsync("/readyz", default); // in parallel with etcd: either may time out
        if (ours)
        {
            await CheckStoreAsync(ready);
        }

        CheckDisk();
        bool answers = AddAnswer("API", $"https://127.0.0.1:{ready.SecurePort}", await apiHealth);
        bool isSimulated = !Platform.IsLinux || NodeChoice.HasSimulatedNode(layout);
        if (ready.NoNode || isSimulated)
        {
            Report.Add("runtime", ready.NoNode ? "none: this server has no node" : "simulated: pods only seem to run");
        }

        if (!isSimulated)
        {
            await CheckContainersAsync(ready);
        }

        await CheckTrafficAsync();
        if (ours)
        {
            await CheckNeighborsAsync();
        }

        if (!answers)
        {
            if (new ApiServers(layout).Known.Count > 1 && _flags.Setting("virtual-ip") is { Length: > 0 })
            {
                Report.Add("address", "only a server with a quorum holds the virtual IP; sites also answer at each server's address");
            }

            Report.Continue($"  next: see {layout.Logs}; kapell down and kapell up start the cluster anew, with all that it holds");
        }
        else if (ours)
        {
            await new ObjectChecks(layout, ready, api, Report, time) { IsSimulated = isSimulated }.RunAsync();
        }
        else
        {
            Report.Add("nodes", NotYours);
            Report.Add("pods", NotYours);
        }
    }

    private async Task CheckStoreAsync(ReadyState ready)
    {
        using ClusterClient store = new(layout, "etcd-ca", "apiserver-etcd-client", ready.EtcdPort);
        AddAnswer("store", $"https://127.0.0.1:{ready.EtcdPort}", await store.TryGetAsync("/health", default));
        Facts seen = await RunningServer.Runner(layout, ready, time, Report.Continue)
            .ObserveAsync(new ClusterStatus(withApi: true), default);
        ServerReport servers = ServerReport.Of(seen);
        Report.Add("servers", servers.IsWell ? servers.Lines : servers.Lines.DefaultIfEmpty("the store is not well"), servers.IsWell);
        Report.Add("servers", ClusterStatus.OtherStores(seen), healthy: false);
        Report.Add("keys", ClusterStatus.KeyWarnings(seen));
        Report.Add("clock", ClusterStatus.ClockWarnings(seen), healthy: false);
        await CheckNewestBackupAsync();
        if (layout.Backups != layout.UsualBackups && ClusterBackup.List(layout.UsualBackups).Count > 0)
        {
            Report.Add("backup", $"those from before --backup-dir stay in {layout.UsualBackups} until you delete that folder");
        }

        if (!File.Exists(layout.PhraseShownFile))
        {
            Report.Add("backup", UnseenPhrase() + ": kapell backup phrase");
        }
    }

    private async Task CheckNewestBackupAsync()
    {
        string[] Describe() => [.. BackupKeeper.List(layout).OrderBy(b => ClusterBackup.TimeOf(b.Name) > time.GetUtcNow()).Take(1)
            .Select(b => $"of {ClusterBackup.TimeOf(b.Name)?.UtcDateTime ?? b.LastWriteTimeUtc:yyyy-MM-dd HH:mm}Z in {layout.Backups}")];
        try
        {
            Report.Add("backup", await Task.Run(Describe).WaitAsync(FolderAnswersWithin, time));
        }
        catch (TimeoutException)
        {
            Report.Add("backup", $"{layout.Backups} does not answer\n  next: check its disk or share", healthy: false);
        }
    }

    /// <summary>Checks workers and Consul. Neither decides the health: a worker counts by its node, and pods run without Consul.</summary>
    private async Task CheckNeighborsAsync()
    {
        foreach (Worker worker in WorkersOf(layout))
        {
            bool runs = InstanceLock.Holder(worker.Data) is not null;
            Report.Workers.Add(new(worker.Name, runs));
            Report.Add("worker", runs ? $"{worker.Name} runs, data in {worker.Data.DataDir}"
                : $"{worker.Name} does not run\n  next: kapell logs {worker.Name}; kapell down and kapell up start it anew");
        }

        if (_flags.IsOn("consul"))
        {
            Report.Consul = await ConsulStatus.AskAsync(layout, AnswersWithin);
            Report.Add("consul", Report.Consul switch
            {
                (null, var why) => "not checked: " + why,
                (var address, null) => address + " well",
                var (address, fault) => $"{address} ill: {fault}\n  next: kapell logs consul",
            });
        }
    }

    private string UnseenPhrase() => BackupPhrase.Former(layout).Length > 0
        ? "the recovery phrase has changed, and was never shown here. The former one opens only the backups from before"
        : "the recovery phrase was never shown here, and no backup can be restored without it";

    /// <summary>Checks a worker node, which reports only on itself.</summary>
    private async Task CheckJoinedAsync(ReadyState ready, string server)
    {
        await CheckContainersAsync(ready);
        string kubeconfig = layout.ConfFile("kubelet.kubeconfig");
        if (!MayRead(kubeconfig))
        {
            Report.Add("node", NotYours);
            return;
        }

        using KubeClient own = new(Kubeconfig.LoadRestConfig(kubeconfig) with { Timeout = AnswersWithin }, TimeProvider.System);
        try
        {
            Report.Nodes = [Report.AddNode((await own.GetAsync(Resources.Nodes, new ObjectKey("", ready.NodeName), default)).ToNode())];
            if (Report.Items[^1].Healthy)
            {
                AddAnswer("cluster", server, (true, ""));
            }
        }
        catch (Exception e) when (Polling.IsTransient(e, default))
        {
            AddAnswer("cluster", server, (false, e.GetBaseException().Message));
            Report.Continue(e is StatusException { Code: 401 }
                ? "  next: this node's certificate is not accepted. Run kapell invite on a server, and its command here; the pods stay"
                : "  next: is the cluster up? kapell status, on its machine, shows it. The pods here go on meanwhile");
        }
    }

    private async Task CheckContainersAsync(ReadyState ready)
    {
        ContainerdRunner containerd = new(layout, TimeProvider.System);
        if (containerd.FindRunning() is not { } id)
        {
            string reset = ObjectChecks.ResetAdvice(layout, ready, ready.NodeName);
            string? fatal = MayRead(new NodeDaemons(layout).Containerd.LogFile) ? containerd.FatalError() : null;
            Report.Add("runtime", fatal is null ? "containerd is not running\n  next: kapell logs containerd"
                : $"containerd is not running: {VisibleText.Line(fatal)}\n"
                    + $"  next: kapell logs containerd. If its database is damaged: {reset}", healthy: false);
        }
        else if (Environment.IsPrivilegedProcess && !await containerd.AnswersAsync(default))
        {
            Report.Add("runtime", $"containerd, process {id}, does not answer\n  next: kapell logs containerd", healthy: false);
        }
        else
        {
            Report.Add("runtime", $"containerd, process {id}, {HostFacts.ResidentBytes(id) >> 20} MiB");
        }

        Report.Add("images", $"http://127.0.0.1:{ready.MirrorPort} from {ready.Images}{(ready.Offline ? ", offline" : "")}");
        foreach ((string image, string why) in await FallbackImages.ReadAsync(ready.MirrorPort, default))
        {
            Report.Continue($"{"",-8} {image} was built on this machine, because its registry did not answer ({VisibleText.Line(why)})");
        }

        if (Environment.IsPrivilegedProcess)
        {
            Report.Add("daemons", string.Join(", ", new NodeDaemons(layout).States()
                .Select(static d => $"{d.Name} {(d.ProcessId is null ? "is down" : "runs")}")));
            string podRange = PodCidrFiles.Kept(layout) is { Length: > 0 } kept ? kept : "0.0.0.0/32";
            Report.Add("firewall", (await Firewall.OpenAsync(layout, podRange, mend: false, default)).Select(ProblemException.Show));
        }
    }

    private bool AddAnswer(string part, string address, (bool Good, string Text) answer)
    {
        Report.Add(part, $"{address} {(answer.Good ? "well" : "ill: " + VisibleText.Entry(answer.Text.Trim()))}", answer.Good);
        return answer.Good;
    }

    private static bool MayRead(string file)
    {
        try
        {
            using FileStream probe = File.OpenRead(file);
            return true;
        }
        catch (Exception e) when (e is UnauthorizedAccessException or FileNotFoundException or DirectoryNotFoundException)
        {
            return false;
        }
    }
}
