using System.Net;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Client;
using Kapell.Cluster;
using Kapell.Cluster.Backups;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Objects;
using Kapell.Cluster.Pki;
using Kapell.Cluster.Servers;
using Kapell.Cluster.Volumes;
using Kapell.Kubelet.LocalPath;
using Kapell.Lifecycle;
using Kapell.Machinery;
using Kapell.Machines;
using Kapell.Node.Images;
using Kapell.Node.Named;
using Kapell.Node.Runtime;

namespace Kapell.Node.Status;

/// <summary>Examines the server or worker of a data folder. It must run in that node's namespaces.</summary>
internal sealed class StatusCheck(ClusterLayout layout, TimeProvider time)
{
    private const string NotYours = "only the user who started the cluster can see this";
    private static readonly TimeSpan AnswersWithin = TimeSpan.FromSeconds(5);

    /// <summary>The findings so far, also after <see cref="RunAsync"/> has failed.</summary>
    public StatusReport Report { get; } = new() { Folder = layout.DataDir };

    /// <summary>Finds a named cluster's workers by their folders, so that a damaged record does not prevent a diagnosis.</summary>
    public static Worker[] WorkersOf(ClusterLayout layout) => Worker.Of(new NamedCluster(layout, FirstPort: 0, Block: ""));

    public async Task RunAsync()
    {
        Report.Pid = InstanceLock.Holder(layout);
        if (Report.Pid is not { } pid)
        {
            Report.Items.Add(new("kapell", $"no kapell runs on {layout.DataDir}"
                + (NodePath.HasPods(layout) ? ", but its containers do; kapell down stops them" : "")
                + (MayRead(layout.StopReasonFile) && StopReason() is { Length: > 0 } reason ? $"\n  it has stopped because {reason}" : "")
                + $"\n  next: kapell {(File.Exists(layout.JoinedFile) ? "join" : "up")} {NamedCluster.FlagOf(layout)}", false, ""));
            CheckDisk();
            return;
        }

        Add("kapell", $"process {pid}{(layout.IsInNode ? " of an isolated node" : "")}, "
            + $"{HostFacts.ResidentBytes(pid) >> 20} MiB resident, data in {layout.DataDir}");
        if (!layout.IsInNode && Signals.IsSuspended(pid))
        {
            Add("kapell", $"the process is suspended\n  next: kill -CONT {pid}", healthy: false);
        }

        (bool valid, IReadOnlyList<string> dates) = CertificateDates.Read(layout, time);
        Check.That(valid || dates.Count > 0, "an invalid certificate has a line");
        Add("certs", dates, valid);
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
            Add("kubelet", problem); // a cluster without drivers is healthy
        }

        NameFormerStores();
        NameFormerVolumes();
        foreach ((string duty, Exception fault) in Duties.FaultsOf(layout).Where(static f => f.Key != "disk")) // measured anew above
        {
            Add(duty, "fails: " + ProblemException.Show(fault), healthy: false);
        }
    }

    private void CheckDisk()
    {
        if (Report.Pid is null && Directory.Exists(layout.Kubelet) && DiskSpace.Of(layout).FreeBytes < 1 << 20)
        {
            Add("disk", $"the disk under {layout.DataDir} is full, so a start may fail\n  next: kapell down {NamedCluster.FlagOf(layout)}, "
                + $"which ends the pods that write; make room, where du --threshold 100M {ShellText.Quote(layout.DataDir)} shows large "
                + "folders; then start again", healthy: false);
        }
        else if (Directory.Exists(layout.Etcd) && DiskSpace.Of(layout) is { IsLow: true } room)
        {
            Add("disk", room.Warning.Message, healthy: false);
        }
    }

    /// <summary>A former store is the only place of any write that the other servers have lost.</summary>
    private void NameFormerStores()
    {
        string[] all = [.. ((string[])["etcd.2*", "etcd.damaged*"]).SelectMany(names => Directory.GetDirectories(layout.DataDir, names))];
        if (all.MaxBy(Directory.GetLastWriteTimeUtc) is { } newest)
        {
            Add("former", $"{CountedNoun.Of(all.Length, "store")} from before a repair or restore, the last in {newest}; "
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
            Add("former", $"{CountedNoun.Of(all.Length, "folder")} with the former files of a volume, such as "
                + $"{VisibleText.Line(all[0])}; delete each once you need none of its files");
        }
    }

    private string StopReason() => VisibleText.Line(File.ReadAllText(layout.StopReasonFile));

    /// <summary>A node with an address that its machine has lost is still Ready, but the other nodes cannot reach its pods.</summary>
    private void CheckPinnedAddresses()
    {
        foreach (string pinned in DualStack.Items(Setting("node-ip") ?? ""))
        {
            if (IPAddress.TryParse(pinned, out IPAddress? address) && !HostFacts.HasAddress(address))
            {
                Add("address", $"--node-ip is {address}, which this machine does not have, so other nodes cannot reach its pods\n"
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
            Add("runtime", ready.NoNode ? "none: this server has no node" : "simulated: pods only seem to run");
        }

        if (!isSimulated)
        {
            await CheckContainersAsync(ready);
        }

        if (ours)
        {
            await CheckNeighborsAsync();
        }

        if (!answers)
        {
            if (new ApiServers(layout).Known.Count > 1 && Setting("virtual-ip") is { Length: > 0 })
            {
                Add("address", "only a server with a quorum holds the virtual IP; sites also answer at each server's address");
            }

            Continue($"  next: see {layout.Logs}; kapell down and kapell up start the cluster anew, with all that it holds");
        }
        else if (ours)
        {
            JsonObject[] pods = await CheckObjectsAsync(api, ready, runs: part => !isSimulated && !ready.Disabled.Contains(part));
            await CheckWebhooksAsync(ready);
            await CheckSecretsAsync(ready);
            await CheckCopiesAsync(ready);
            await CheckProgressAsync(ready, pods);
        }
        else
        {
            Add("nodes", NotYours);
            Add("pods", NotYours);
        }
    }

    private async Task CheckStoreAsync(ReadyState ready)
    {
        using ClusterClient store = new(layout, "etcd-ca", "apiserver-etcd-client", ready.EtcdPort);
        AddAnswer("store", $"https://127.0.0.1:{ready.EtcdPort}", await store.TryGetAsync("/health", default));
        Facts seen = await RunningServer.Runner(layout, ready, time, Continue).ObserveAsync(new ClusterStatus(withApi: true), default);
        ServerReport servers = ServerReport.Of(seen);
        Add("servers", servers.IsWell ? servers.Lines : servers.Lines.DefaultIfEmpty("the store is not well"), servers.IsWell);
        Add("servers", ClusterStatus.OtherStores(seen), healthy: false);
        Add("keys", ClusterStatus.KeyWarnings(seen));
        Add("clock", ClusterStatus.ClockWarnings(seen), healthy: false);
        Add("backup", BackupKeeper.List(layout).OrderBy(b => ClusterBackup.TimeOf(b.Name) > time.GetUtcNow()).Take(1)
            .Select(b => $"of {ClusterBackup.TimeOf(b.Name)?.UtcDateTime ?? b.LastWriteTimeUtc:yyyy-MM-dd HH:mm}Z in {layout.Backups}"));
        if (layout.Backups != layout.UsualBackups && ClusterBackup.List(layout.UsualBackups).Count > 0)
        {
            Add("backup", $"those from before --backup-dir stay in {layout.UsualBackups} until you delete that folder");
        }

        if (!File.Exists(layout.PhraseShownFile))
        {
            Add("backup", UnseenPhrase() + ": kapell backup phrase");
        }
    }

    /// <summary>Checks workers and Consul. Neither decides the health: a worker counts by its node, and pods run without Consul.</summary>
    private async Task CheckNeighborsAsync()
    {
        foreach (Worker worker in WorkersOf(layout))
        {
            bool runs = InstanceLock.Holder(worker.Data) is not null;
            Report.Workers.Add(new(worker.Name, runs));
            Add("worker", runs ? $"{worker.Name} runs, data in {worker.Data.DataDir}"
                : $"{worker.Name} does not run\n  next: kapell logs {worker.Name}; kapell down and kapell up start it anew");
        }

        if (IsOn("consul"))
        {
            Report.Consul = await ConsulStatus.AskAsync(layout, AnswersWithin);
            Add("consul", Report.Consul switch
            {
                (null, var why) => "not checked: " + why,
                (var address, null) => address + " well",
                var (address, fault) => $"{address} ill: {fault}\n  next: kapell logs consul",
            });
        }
    }

    /// <returns>All pods.</returns>
    private async Task<JsonObject[]> CheckObjectsAsync(ClusterClient api, ReadyState ready, Func<string, bool> runs)
    {
        JsonObject[]? nodes = await ListAsync(api, "/api/v1/nodes");
        if (nodes is not null)
        {
            Report.Nodes = [.. nodes.Select(AddNode)];
            Add("node", NodeRange.Conflicts(nodes), healthy: false);
            IEnumerable<KubeObject> others = nodes.Select(KubeObject.From).Where(node => node.Name != ready.NodeName);
            Add("node", NodeFaults.Among(others).Select(ProblemException.Show), healthy: false);
        }
        else
        {
            Add("nodes", "cannot be listed", healthy: false);
        }

        Add("DNS", runs("dns") ? (await ClusterDns.CustomFaultsAsync(api, default)).Select(VisibleText.Line) : []);
        JsonObject[]? pods = await ListAsync(api, "/api/v1/pods");
        Report.Pods = CountPhases("pods", pods);
        await CheckWorkloadsAsync(api, nodes ?? [], pods ?? []);
        await CheckSandboxesAsync(api, ready, pods ?? []);
        await CheckHarmfulPodsAsync(api, ready, nodes ?? [], new HarmfulPods((pods ?? []).Select(KubeObject.From)), runs);
        List<ProblemException> missing = await new MissingObjects(path => ListAsync(api, path))
            .FindAsync(part => runs(part) && !ready.NoNode, ready.ServiceCidr, $"a start creates it again: {Restart()}");
        Add("objects", missing.Select(ProblemException.Show), healthy: false);
        if (runs("routes") && runs("cni") && !ready.NoNode)
        {
            ProblemException[] cutOff = await new TunnelCheck(target => TunnelCheck.AnswersAsync(target, AnswersWithin, time)).FindAsync(
                (nodes ?? []).Select(KubeObject.From).Where(node => node.Name != ready.NodeName), (pods ?? []).Select(KubeObject.From));
            Add("tunnel", cutOff.Select(ProblemException.Show), healthy: false);
        }

        if (IsOn("hosting"))
        {
            Report.HostedClusters = CountPhases("hosted", await ListAsync(api, "/apis/kapell.io/v1alpha1/clusters"));
        }

        return pods ?? [];
    }

    private async Task CheckWorkloadsAsync(ClusterClient api, JsonObject[] nodes, JsonObject[] pods)
    {
        bool areAllWell = Report.Nodes?.TrueForAll(static n => n is (_, true, [])) != false;
        bool doAllRun = Report.Pods?.ContainsKey("Pending") != true;
        JsonObject[] volumes = areAllWell && doAllRun ? [] : await ListAsync(api, "/api/v1/persistentvolumes") ?? [];
        JsonObject[] deployments = areAllWell ? [] : await ListAsync(api, "/apis/apps/v1/deployments") ?? [];
        WaitingWorkloads waiting = new(nodes.Select(KubeObject.From), volumes.Select(KubeObject.From))
        {
            Deployments = [.. deployments.Select(KubeObject.From)],
        };
        Add("waits", waiting.Among(pods.Select(KubeObject.From)).Select(ProblemException.Show), healthy: false);
    }

    private async Task CheckSandboxesAsync(ClusterClient api, ReadyState ready, JsonObject[] pods)
    {
        SandboxFaults faults = new(pods.Select(KubeObject.From));
        JsonObject[] events = faults.NeedsEvents ? await ListAsync(api, SandboxFaults.EventsPath) ?? [] : [];
        Add("runtime", faults.DamagedSnapshotsIn(events.Select(KubeObject.From)).Select(node =>
            $"containerd on {VisibleText.Line(node)} cannot start a pod, and its snapshots may be damaged; see kubectl get events\n"
                + $"  next: {ResetAdvice(node, ready)}"), healthy: false);
        Add("runtime", faults.BrokenPluginsIn(events.Select(KubeObject.From)).Select(static broken =>
            VisibleText.Line($"a pod on {broken.Node} gets no network: {broken.Message}")
                + "\n  next: on that machine, install the CNI plugins again; Debian's package is containernetworking-plugins"),
            healthy: false);
    }

    private async Task CheckHarmfulPodsAsync(
        ClusterClient api, ReadyState ready, JsonObject[] nodes, HarmfulPods pods, Func<string, bool> runs)
    {
        JsonObject[] claims = pods.UseClaims ? await ListAsync(api, "/api/v1/persistentvolumeclaims") ?? [] : [];
        Add("claim", pods.OnDeletedClaims(claims.Select(KubeObject.From), time.GetUtcNow()).Select(ProblemException.Show), healthy: false);
        Add("tunnel", runs("routes") && runs("cni") && nodes.Length > 1 ? pods.OnTunnel().Select(ProblemException.Show) : [], false);
        string[] classes = ["kapell", .. (Setting("ingress-class") ?? "").Split(',').Select(static entry => entry.Split('=')[0].Trim())];
        KubeObject[] sites = [.. ((runs("ingress") ? await ListAsync(api, "/apis/networking.k8s.io/v1/ingresses") : null) ?? [])
            .Select(KubeObject.From).Where(site => site.Spec.Text("ingressClassName") is [_, ..] name && classes.Contains(name))];
        if (sites.Length > 0)
        {
            KubeObject[] servers = [.. nodes.Select(KubeObject.From)
                .Where(node => node.Name == ready.NodeName || node.Labels.ContainsKey("node-role.kubernetes.io/control-plane"))];
            int[] ports = sites.Any(static site => site.Spec.Items("tls").Any()) ? [80, 443] : [80];
            IEnumerable<KubeObject> services = (await ListAsync(api, "/api/v1/services") ?? []).Select(KubeObject.From);
            Add("traffic", pods.OnIngress(servers, ports, services).Select(ProblemException.Show), healthy: false);
        }
    }

    private string Restart() => $"kapell down --keep-containers {NamedCluster.FlagOf(layout)}; kapell up {NamedCluster.FlagOf(layout)}";

    /// <summary>Looks for symptoms only if no cause is known, because a full disk or a dead webhook needs its own command.</summary>
    private async Task CheckProgressAsync(ReadyState ready, JsonObject[] pods)
    {
        if (!Report.IsHealthy)
        {
            return;
        }

        using KubeClient admin = ClusterRequests.AsAdministrator(layout, ready.SecurePort, time);
        using CancellationTokenSource deadline = new(TimeSpan.FromMinutes(2), time);
        try
        {
            if (await new IdleLeaders(admin, time).FindAsync(Restart(), deadline.Token) is { } idle)
            {
                Add("leader", ProblemException.Show(idle), healthy: false);
            }

            StuckWorkloads stuck = new(admin, node => ResetAdvice(node, ready), time);
            List<ProblemException> found = await stuck.FindAsync(pods.Select(KubeObject.From), deadline.Token);
            Add("stuck", found.Select(ProblemException.Show), healthy: false);
        }
        catch (Exception e) when (Polling.IsTransient(e, default))
        {
            Add("progress", "not checked: " + VisibleText.Line(Polling.Reason(e)), healthy: false);
        }
    }

    private string ResetAdvice(string node, ReadyState ready)
    {
        ClusterLayout? here = node == ready.NodeName ? layout : Array.Find(WorkersOf(layout), worker => worker.Name == node)?.Data;
        return here is null ? $"on that machine, kapell down; then, in its data folder, {ContainerdRunner.ResetAdvice("containerd")}"
            : $"kapell down {NamedCluster.FlagOf(layout)}; then {ContainerdRunner.ResetAdvice(here.Containerd)}";
    }

    private async Task CheckWebhooksAsync(ReadyState ready)
    {
        using KubeClient admin = ClusterRequests.AsAdministrator(layout, ready.SecurePort, time);
        try
        {
            Add("webhook", (await AdmissionCheck.FindAsync(admin.Config, time, default)).Select(ProblemException.Show), healthy: false);
        }
        catch (Exception e) when (Polling.IsTransient(e, default))
        {
            Add("webhook", "not checked: " + VisibleText.Line(Polling.Reason(e)), healthy: false);
        }
    }

    /// <summary>The API server warns of the objects that it cannot decrypt in every list, also in one that selects none.</summary>
    private async Task CheckSecretsAsync(ReadyState ready)
    {
        using KubeClient admin = ClusterRequests.AsAdministrator(layout, ready.SecurePort, time);
        using CancellationTokenSource deadline = new(AnswersWithin, time);
        using HttpRequestMessage list = new(HttpMethod.Get, new Uri("/api/v1/secrets?labelSelector=kapell.io/none", UriKind.Relative));
        try
        {
            using HttpResponseMessage answer = await admin.SendAsync(list, deadline.Token);
            if (answer.Headers.TryGetValues("Warning", out IEnumerable<string>? warnings))
            {
                string warning = warnings.First().Split('"', 2)[^1][..^1].Replace("\\\"", "\"", StringComparison.Ordinal);
                Add("secrets", $"{VisibleText.Line(warning)}\n  next: if its key is gone: kapell down, put it back into "
                    + $"{layout.PkiFile(ClusterPki.EncryptionFile)}, remove the .spare file beside that, and kapell up. "
                    + "kapell restore FILE --copy --data-dir NEW puts a backup's keys into NEW/pki", healthy: false);
            }
        }
        catch (Exception e) when (e is OperationCanceledException || Polling.IsTransient(e, default))
        {
            Add("secrets", "not checked: " + VisibleText.Line(Polling.Reason(e)));
        }
    }

    /// <summary>Names the claims that would be lost with their node. That does not make a cluster unhealthy.</summary>
    private async Task CheckCopiesAsync(ReadyState ready)
    {
        const int NamedMax = 5;
        using KubeClient admin = ClusterRequests.AsAdministrator(layout, ready.SecurePort, time);
        using CancellationTokenSource deadline = new(AnswersWithin, time);
        try
        {
            string[] exposed = [.. (await CopyReports.ListAsync(admin, layout, ready.NodeName, own: null, deadline.Token))
                .Where(claim => claim.IsExposed(time.GetUtcNow())).Select(static claim => claim.Claim.Name)];
            if (exposed.Length > 0)
            {
                string more = exposed.Length > NamedMax ? $" and {exposed.Length - NamedMax} more" : "";
                Add("volumes", "no recent copy on another machine or in a bucket: "
                    + VisibleText.Line(string.Join(", ", exposed.Take(NamedMax))) + $"{more}; see kapell volumes");
            }
        }
        catch (Exception e) when (Polling.IsTransient(e, default))
        {
            Add("volumes", "not checked: " + VisibleText.Line(Polling.Reason(e)));
        }
    }

    /// <returns>Null if the request fails.</returns>
    private static async Task<JsonObject[]?> ListAsync(ClusterClient api, string path) =>
        await api.TryReadAsync(path, default) is JsonObject list ? [.. list.Items("items")] : null;

    private Dictionary<string, int>? CountPhases(string part, JsonObject[]? objects)
    {
        Dictionary<string, int>? phases = objects?.CountBy(static o => (string?)o["status"]?["phase"] ?? "Unknown").ToDictionary();
        IEnumerable<string> counts = phases?.Select(static p => $"{p.Value} {p.Key}") ?? ["cannot be listed"];
        Add(part, VisibleText.Line(string.Join(", ", counts.DefaultIfEmpty("none"))));
        return phases;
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
            Add("node", NotYours);
            return;
        }

        using KubeClient own = new(Kubeconfig.LoadRestConfig(kubeconfig) with { Timeout = AnswersWithin }, TimeProvider.System);
        try
        {
            Report.Nodes = [AddNode((await own.GetAsync(Resources.Nodes, new ObjectKey("", ready.NodeName), default)).ToNode())];
            if (Report.Items[^1].Healthy)
            {
                AddAnswer("cluster", server, (true, ""));
            }
        }
        catch (Exception e) when (Polling.IsTransient(e, default))
        {
            AddAnswer("cluster", server, (false, e.GetBaseException().Message));
            Continue(e is StatusException { Code: 401 }
                ? "  next: this node's certificate is not accepted. Run kapell invite on a server, and its command here; the pods stay"
                : "  next: is the cluster up? kapell status, on its machine, shows it. The pods here go on meanwhile");
        }
    }

    private NodeStatus AddNode(JsonObject node)
    {
        JsonObject[] conditions = [.. (node["status"]?["conditions"]?.AsArray() ?? []).OfType<JsonObject>()];
        string[] holding = [.. conditions.Where(static c => c.Text("status") == "True").Select(static c => c.Text("type"))];
        string[] pressures = [.. holding.Where(static type => type.EndsWith("Pressure", StringComparison.Ordinal))];
        NodeStatus status = new($"{node["metadata"]?["name"]}", holding.Contains("Ready"), pressures);
        string room = pressures.Length > 0 ? $", and takes no more pods: {string.Join(", ", pressures)}" : "";
        string why = $"{Array.Find(conditions, static c => c.Text("type") == "Ready")?["message"]}";
        Add("node", VisibleText.Line($"{status.Name} {(status.Ready ? "Ready" + room : "not Ready: " + why)}"), status is (_, true, []));
        if (Array.Exists(conditions, static c => (c.Text("type"), c.Text("status")) is ("Ready", "Unknown")))
        {
            Continue($"  next: start that machine again; if it is lost for good, kapell remove {VisibleText.Line(status.Name)}");
        }
        else if (pressures.Contains("DiskPressure"))
        {
            Continue("  next: make room on its disk; a deleted pod frees its emptyDirs, its logs and what its containers wrote. "
                + "It takes pods again five minutes later");
        }
        else if (pressures.Contains("MemoryPressure"))
        {
            Continue("  next: give its pods memory limits; kubectl top pods -A shows their use. It takes pods again five minutes later");
        }

        return status;
    }

    private async Task CheckContainersAsync(ReadyState ready)
    {
        ContainerdRunner containerd = new(layout, TimeProvider.System);
        if (containerd.FindRunning() is not { } id)
        {
            string? fatal = MayRead(new NodeDaemons(layout).Containerd.LogFile) ? containerd.FatalError() : null;
            Add("runtime", fatal is null ? "containerd is not running\n  next: kapell logs containerd"
                : $"containerd is not running: {VisibleText.Line(fatal)}\n"
                    + $"  next: kapell logs containerd. If its database is damaged: {ResetAdvice(ready.NodeName, ready)}", healthy: false);
        }
        else if (Environment.IsPrivilegedProcess && !await containerd.AnswersAsync(default))
        {
            Add("runtime", $"containerd, process {id}, does not answer\n  next: kapell logs containerd", healthy: false);
        }
        else
        {
            Add("runtime", $"containerd, process {id}, {HostFacts.ResidentBytes(id) >> 20} MiB");
        }

        Add("images", $"http://127.0.0.1:{ready.MirrorPort} from {ready.Images}{(ready.Offline ? ", offline" : "")}");
        foreach ((string image, string why) in await FallbackImages.ReadAsync(ready.MirrorPort, default))
        {
            Continue($"{"",-8} {image} was built on this machine, because its registry did not answer ({VisibleText.Line(why)})");
        }

        if (Environment.IsPrivilegedProcess)
        {
            Add("daemons", string.Join(", ", new NodeDaemons(layout).States()
                .Select(static d => $"{d.Name} {(d.ProcessId is null ? "is down" : "runs")}")));
            string podRange = PodCidrFiles.Kept(layout) is { Length: > 0 } kept ? kept : "0.0.0.0/32";
            Add("firewall", (await Firewall.OpenAsync(layout, podRange, mend: false, default)).Select(ProblemException.Show));
        }
    }

    private string? Setting(string name) => new KeptFlags(layout).ReadInForce().FirstOrDefault(s => s.Name == name)?.Text;

    private bool IsOn(string name) => Setting(name) is ['1' or 't' or 'T', ..];

    private bool AddAnswer(string part, string address, (bool Good, string Text) answer)
    {
        Add(part, $"{address} {(answer.Good ? "well" : "ill: " + VisibleText.Entry(answer.Text.Trim()))}", answer.Good);
        return answer.Good;
    }

    private void Add(string part, string text, bool healthy = true) => Report.Items.Add(new(part, text, healthy));

    private void Add(string part, IEnumerable<string> texts, bool healthy = true) =>
        Report.Items.AddRange(texts.Select(text => new StatusItem(part, text, healthy)));

    private void Continue(string line) => Report.Items[^1] = Report.Items[^1] with { Text = $"{Report.Items[^1].Text}\n{line}" };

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
