using System.Collections.Concurrent;
using System.Runtime.Versioning;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Client;
using Kapell.Cluster;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Joining;
using Kapell.Cluster.Objects;
using Kapell.Cluster.Upgrades;
using Kapell.Component;
using Kapell.Kubelet.Model;
using Kapell.Machinery;
using Kapell.Machines;
using Kapell.Node.Images;
using Kapell.Node.Runtime;
using Kapell.Node.Starting;
using Kapell.Storage;

namespace Kapell.Node.Named;

/// <summary>Boots the workers of a named cluster, and joins them with the real <c>kapell join</c>.</summary>
[SupportedOSPlatform("linux")]
internal sealed class WorkerStart(NamedCluster cluster, StartPlan plan, Topology topology, ServerRole server)
{
    private const int KeptMax = 200; // each path is a flag

    /// <summary>The server's settings that its workers get too.</summary>
    private static readonly string[] Inherited =
    [
        "offline", "pull-images", "registry-mirror", "registry-ca", "plain-http-registry", "registry-auth", "runtime", "default-runtime",
        "containerd-setting", "dns-domain", "kubelet-arg", "proxy-arg", "ready-timeout", "insecure-registry",
    ];

    /// <summary>The numbers of the workers whose start has failed, until their duties have noticed.</summary>
    private readonly ConcurrentDictionary<int, bool> _failed = new();

    /// <summary>The numbers of the workers whose machine may run without its network.</summary>
    private readonly ConcurrentDictionary<int, bool> _halfBooted = new();

    /// <summary>For each worker, the duty that starts it again after a crash of its process or machine.</summary>
    /// <remarks>After an upgrade this process has the path of the copy on trial, which another upgrade replaces or deletes.</remarks>
    public Duty[] Duties => [.. Workers.Select(static worker => worker with { Program = ProgramTrial.Installed }).Select(DutyOf)];

    private ClusterOptions Options => server.Options;

    private Worker[] Workers => [.. Enumerable.Range(1, topology.Workers).Select(n => new Worker(cluster, n))];

    public async Task RunAsync(CancellationToken stopping)
    {
        Worker[] workers = Workers;
        if (!workers.Select(PlanFileOf).All(File.Exists))
        {
            server.SaveSettings(); // a new worker stays even if its join fails, so its labels, mounts and ports must stay too
        }

        foreach (Worker worker in workers)
        {
            Directory.CreateDirectory(worker.Data.DataDir);
        }

        Lazy<Task<JoinCommandLine>> invitation = new(() => InviteAsync(stopping));
        using KubeClient client = server.Connect();
        await Task.WhenAll(workers.Select(worker => server.Parts.StepAsync($"node {worker.Name}", async () =>
        {
            // A reset to a state from before the worker has removed its Node.
            ObjectKey node = new("", worker.Name);
            bool hasNode = await client.FindAsync(Resources.Nodes, node, stopping) is not null;
            bool isUnchanged = hasNode && File.Exists(PlanFileOf(worker)) && File.ReadAllText(PlanFileOf(worker)) == PlanOf(worker);
            bool isOnTrial = worker.Program != ProgramTrial.Installed;
            try
            {
                await StartAsync(worker, hasNode && HasCertificate(worker) ? null : await invitation.Value, isUnchanged, stopping);
            }
            catch (ProblemException e) when (isUnchanged && !isOnTrial && InstanceLock.Holder(worker.Data) is null)
            {
                // No new setting or program is to blame, so the cluster starts. The worker's duty tries again, and shows the fault.
                _failed[worker.Number] = true;
                return "DOES NOT RUN: " + VisibleText.Line(e.Why);
            }

            // The administrator sets the labels, because a kubelet may not give itself a role.
            JsonObject labels = [];
            foreach (string[] label in topology.LabelsOf(worker.Number).Select(static l => l.Split('=', 2)))
            {
                labels[label[0]] = label[1];
            }

            JsonObject patch = new() { ["metadata"] = new JsonObject { ["labels"] = labels } };
            await client.MergeAsync(Resources.Nodes, node, patch, stopping);
            return AddressesOf(worker);
        })));
        server.DownWorkers = _failed.IsEmpty ? null : [.. _failed.Keys.Order().Select(cluster.NodeName)];
    }

    private Duty DutyOf(Worker worker)
    {
        WorkerWatch watch = new(() => HealthOf(worker), () => Kill(worker), stopping => ReviveAsync(worker, stopping));
        return new Duty($"worker{worker.Number}", "WorkerNotRestarted", DaemonWatch.Period, watch.StepAsync)
        {
            RetryAfter = DaemonWatch.Period,
        };
    }

    private async Task ReviveAsync(Worker worker, CancellationToken stopping)
    {
        ObjectKey node = new("", worker.Name);
        bool needsInvitation = !HasCertificate(worker);
        if ((needsInvitation || File.Exists(worker.Data.StopReasonFile))
            && await server.Api.UseAsync(api => api.FindAsync(Resources.Nodes, node, stopping)) is null)
        {
            return; // The worker was removed.
        }

        if (InstanceLock.Holder(worker.Data) is null)
        {
            if (worker.Machine(server.Time).ProcessId is null || _halfBooted.ContainsKey(worker.Number))
            {
                await RebootAsync(worker, stopping);
            }

            await JoinAsync(worker, needsInvitation ? await InviteAsync(stopping) : null);
        }

        server.Parts.Say($"{worker.Name} had ended, and runs again; see {worker.Data.Logs}");
    }

    /// <summary>A crash leaves the ready file behind, and an error its reason. A worker that was stopped leaves neither.</summary>
    private DaemonHealth HealthOf(Worker worker)
    {
        bool HasTrace() => File.Exists(worker.Data.ReadyFile) || File.Exists(worker.Data.StopReasonFile);

        if (_failed.TryRemove(worker.Number, out _))
        {
            return DaemonHealth.Gone;
        }

        // The first test spares a starting worker the probe of its lock.
        if (!HasTrace())
        {
            return DaemonHealth.Answers;
        }

        if (InstanceLock.Holder(worker.Data) is not { } pid)
        {
            return HasTrace() ? DaemonHealth.Gone : DaemonHealth.Answers;
        }

        return worker.Machine(server.Time).Root is { } root && Signals.IsSuspendedIn(root, pid) ? DaemonHealth.Suspended
            : DaemonHealth.Answers;
    }

    private void Kill(Worker worker)
    {
        if (InstanceLock.Holder(worker.Data) is > 0 and int pid)
        {
            server.Parts.Say($"{worker.Name} is frozen, and is killed");
            worker.Machine(server.Time).Kill(pid);
        }
    }

    /// <summary>The file with the settings of the worker's last successful start.</summary>
    private static string PlanFileOf(Worker worker) => Path.Combine(worker.Folder, "plan");

    private string AddressesOf(Worker worker) => cluster.NodeAddresses(Options.NodeIp, worker.Number);

    private Task<JoinCommandLine> InviteAsync(CancellationToken stopping)
    {
        NodeSettings settings = new()
        {
            ClusterCidr = PodCidrFiles.Kept(cluster.Layout),
            ServiceCidr = Options.ServiceCidr,
            Disabled = Options.Disabled,
            SeccompDefault = Options.SeccompDefault,
        };
        Uri address = new("https://" + DualStack.WithPort(Options.NodeIp, Options.SecurePort));
        return new Invitation(cluster.Layout, Options.SecurePort, settings, server.Time)
            .MakeAsync(address, TimeSpan.FromMinutes(15), stopping);
    }

    private string PlanOf(Worker worker) =>
        string.Join('\n', [BuildFacts.Version, Options.Images, .. FlagsOf(worker), .. SharesOf(worker).Select(static s => s.Source)]);

    private bool HasCertificate(Worker worker) => new JoinedFile(worker.Data).Read() is { } joined
        && new NodeCertificates(worker.Data, worker.Name, server.Time).IsGood(NodeCertificates.Client, joined.AuthorityPem);

    private async Task StartAsync(Worker worker, JoinCommandLine? invitation, bool isUnchanged, CancellationToken stopping)
    {
        bool runs = worker.Machine(server.Time).ProcessId is not null && InstanceLock.Holder(worker.Data) is not null;
        if (runs && invitation is null && isUnchanged)
        {
            await CatchUpAsync(worker, stopping);
            return; // like the server's containers, the worker has outlived the server's process
        }

        await RebootAsync(worker, stopping);
        await JoinAsync(worker, invitation);
        DurableFile.WriteText(PlanFileOf(worker), PlanOf(worker));
    }

    private async Task JoinAsync(Worker worker, JoinCommandLine? invitation)
    {
        string[] invited = invitation is null ? [] : [invitation.Server, "--ca-hash=" + invitation.AuthorityHash];
        (int code, string said) = await worker.RunAsync(["join", .. invited, .. FlagsOf(worker)], server.Time, invitation?.Token);
        if (code != 0)
        {
            // On this machine, the worker's own name for its folder is that of another cluster.
            said = said.Replace(ClusterLayout.ClusterDataDir + "/", worker.Data.DataDir + "/", StringComparison.Ordinal);
            throw new UpException($"{worker.Name} did not join: {said}", $"see {worker.Data.Logs}");
        }
    }

    /// <summary>Loads the imports into the shared folder, which reach no worker while its server is stopped.</summary>
    private async Task CatchUpAsync(Worker worker, CancellationToken stopping)
    {
        ImageStore archives = new(Options.Images, server.Parts.Say) { OwnFolder = cluster.Layout.OwnImages };
        if (new ClusterImages(cluster.Layout, server.Time).NodeOf(worker) is { } node)
        {
            await NodeCatchUp.LoadImagesAsync(node, archives, new PushedImages(cluster.Layout, server.Time), server.Parts.Say, stopping);
        }
    }

    private async Task RebootAsync(Worker worker, CancellationToken stopping)
    {
        NodeNetwork network = new(cluster);
        _halfBooted[worker.Number] = true;
        await worker.Machine(server.Time).KillAsync(stopping);
        await network.DetachAsync(worker.Number, stopping);
        foreach ((string source, string target, _) in SharesOf(worker))
        {
            if (File.Exists(source))
            {
                UnsyncedFile.Write(target, []);
            }
            else
            {
                Directory.CreateDirectory(source);
                Directory.CreateDirectory(target);
            }
        }

        IEnumerable<string> named = NodeShares.NamedBy(Options.InForce.Where(s => s.Name == "worker-arg" || Inherited.Contains(s.Name)));
        BootSettings boot = new(worker.Name, DualStack.Primary(AddressesOf(worker)), worker.Disk, Hidden: cluster.Layout.DataDir)
        {
            Mounts = SharesOf(worker),
            OwnRootShares = plan.IsInNode ? named.Select(static path => (path, path)) : null,
            WritesOpt = true,
        };
        int process = await worker.Machine(server.Time).BootAsync(boot, stopping);
        await network.AttachAsync(worker.Number, process, Options.NodeIp, stopping);
        if (!Options.Offline && File.Exists(MachinePaths.ResolverFile()))
        {
            string resolvers = await File.ReadAllTextAsync(MachinePaths.ResolverFile(), stopping);
            UnsyncedFile.WriteText($"/proc/{process}/root/etc/resolv.conf", resolvers);
        }

        _halfBooted.TryRemove(worker.Number, out _);
    }

    /// <summary>The folders that a worker shares with the server. With one folder of volumes, a saved state covers all nodes.</summary>
    private (string Source, string Target, bool IsReadOnly)[] SharesOf(Worker worker) =>
    [
        (Options.Images, Path.Combine(worker.Disk, "images"), true),
        (cluster.Layout.OwnImages, worker.Data.OwnImages, true),
        (cluster.Layout.Volumes, worker.Data.Volumes, false),
        .. topology.MountsOf(worker.Number).Select((m, index) => (m.Source, MountPoint(worker.Disk, m, index), m.IsReadOnly)),
    ];

    private static string MountPoint(string disk, HostPathMapping mount, int index) =>
        Path.Combine(disk, $"{(File.Exists(mount.Source) ? "file" : "folder")}{index}");

    /// <summary>
    /// Puts the usual folders of hostPath volumes on the worker's disk, if its root is the machine's, and so read-only. What the machine
    /// already has in them stays visible.
    /// </summary>
    private IEnumerable<HostPathMapping> OwnFolders(Worker worker)
    {
        foreach (string folder in ((string[])["/mnt", "/srv", "/data"]).Except(topology.MountsOf(worker.Number).Select(m => m.NodePath)))
        {
            yield return new($"{NamespaceMachine.Disk}/host-paths{folder}", folder, IsReadOnly: false);
            string[] present = Directory.Exists(folder) ? Directory.GetFileSystemEntries(folder) : [];
            foreach (string path in present.Where(static p => !p.AsSpan().ContainsAny(",:\"\n"))
                .Order(StringComparer.Ordinal).Take(KeptMax))
            {
                yield return new(path, path, IsReadOnly: false);
            }
        }
    }

    private string InheritedText(SettingValue setting) => setting.Name == "registry-mirror" && plan.IsInNode
        ? NodePorts.MirrorsOfWorker(setting.Text, Uplink.AddressOf(cluster)) : setting.Text;

    private string[] FlagsOf(Worker worker) =>
    [
        "--detach", "--install=false", $"--node-name={worker.Name}", $"--node-ip={AddressesOf(worker)}",
        $"--images={NamespaceMachine.Disk}/images",
        .. Topology.WorkerFlags.Select(static name => $"--{name}="), // drops the values that an earlier start saved
        .. (plan.IsInNode ? [] : OwnFolders(worker)).Select(static m => $"--kubelet-arg=host-path-map={m}"),
        .. Options.InForce.Where(static s => Inherited.Contains(s.Name))
            .SelectMany(s => InheritedText(s).Split('\n').Select(value => $"--{s.Name}={value}")),
        .. topology.MountsOf(worker.Number).Select((m, index) => m with { Source = MountPoint(NamespaceMachine.Disk, m, index) })
            .Select(static m => $"--kubelet-arg=host-path-map={m}"),
        .. topology.ArgumentsOf(worker.Number),
    ];
}
