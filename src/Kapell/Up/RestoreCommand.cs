using System.Runtime.Versioning;
using Kapell.Base;
using Kapell.Cli.Settings;
using Kapell.Cluster;
using Kapell.Cluster.Backups;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Objects;
using Kapell.Cluster.Pki;
using Kapell.Cluster.Servers;
using Kapell.Kubelet.LocalPath;
using Kapell.Lab.Processes;
using Kapell.Lifecycle;
using Kapell.Node.Named;
using Kapell.Node.Runtime;
using Kapell.Storage;
using Kapell.Storage.Backups;
using Kapell.Story.Asking;

namespace Kapell.Cli.Up;

/// <summary><c>kapell restore FILE</c>: restores a server's data folder from a backup.</summary>
[SupportedOSPlatform("linux")]
internal static class RestoreCommand
{
    private const string PhraseVariable = BackupSource.PhraseVariable;

    /// <param name="hostedOf">Gives the restore of <c>--hosted</c>; for true, its dry run.</param>
    public static async Task<int> RunAsync(
        IReadOnlyList<string> args, Func<bool, BackupCopier> hostedOf, TimeProvider time, TextWriter output, TextReader input)
    {
        FlagSet flags = new("kapell restore FILE",
            "Makes the first server of a cluster out of a backup, on any machine with any address, in an empty data folder. kapell up then "
                + "starts it.\n" +
            "With --at, FILE may be a folder of backups; without FILE it is this server's.\n" +
            $"Asks for the recovery phrase; scripts put it into the variable {PhraseVariable}.");
        DataDirFlag dataDir = new(flags, "The folder to fill.", isOwnByDefault: true);
        FlagValue<string> node = flags.String("node-name", NodeFlags.MachineName,
            "Name of this machine's node. The name of the former server keeps its pods and local volumes.");
        FlagValue<string> address = flags.String("node-ip", "",
            "The machine's address, or one of each IP family; empty: the first that is not on a container interface.");
        FlagValue<string> only = flags.String("only", "",
            "Copy from the backup into the cluster that runs here: NAMESPACE, NAMESPACE/KIND or NAMESPACE/KIND/NAME. Existing objects " +
            "are not changed.");
        FlagValue<bool> hosted = flags.Bool("hosted", false,
            "As --only, for all namespaces with hosted clusters. One whose files the backup lacks comes from its own bucket.");
        FlagValue<bool> dryRun = flags.Bool("dry-run", false,
            "With --only or --hosted: show what would be restored and left out, and change nothing.");
        FlagValue<bool> acceptsDamage = flags.Bool(ClusterBackup.AcceptDamageFlag, false,
            "Do without damaged volumes; with --at, also without the changes after the damage in a backup's log.");
        FlagValue<string> moment = flags.String("at", "",
            $"Also apply the changes in the backup's log (FILE{BackupLog.Ending}) up to this moment: now, {PastTime.Examples}.");
        FlagValue<bool> isCopy = flags.Bool("copy", false,
            "Restore as a second cluster beside the backup's: with keys of its own, and without the original's nodes and virtual IP.");
        FlagValue<bool> holds = flags.Bool("hold-pods", false,
            "With --copy: start no pod until you say so. The copy has the original's Secrets, and so its outside databases.");
        flags.Examples.Add("kapell restore /mnt/usb/cluster.backup && kapell up");
        flags.Examples.Add("kapell restore /mnt/old-disk/backups --at now && kapell up");
        flags.Examples.Add("kapell restore --at \"10 minutes ago\" --only shop/deployment");
        flags.Examples.Add("kapell restore https://s3.example.org/backups/server1-20261224T120000Z.backup && kapell up");
        flags.Parse(args);
        if (flags.HelpWanted)
        {
            output.Write(flags.Help());
            return 0;
        }

        bool isWhole = !hosted.Value && only.Value.Length == 0 && !dryRun.Value;
        if (holds.Value && !(isCopy.Value && isWhole))
        {
            throw new FlagException("--hold-pods is for a whole restore with --copy");
        }

        if (isWhole && flags.WasSet("name") && ClusterCatalog.FindVisible(flags.ValueOf("name")) is null)
        {
            return await InNewClusterAsync(flags.ValueOf("name"), () => RunAsync(args, hostedOf, time, output, input), time);
        }

        ClusterLayout layout = new(dataDir.Value);
        await NodeOwner.BecomeAsync(layout, time);
        DateTimeOffset? at = moment.Value.Trim().ToLowerInvariant() switch
        {
            "" => null,
            "now" => Timeline.End,
            _ => PastTime.Parse(moment.Value, time.GetUtcNow(), time.LocalTimeZone),
        };
        string source = flags.Arguments is [var given] ? given : flags.Arguments.Count == 0 && at is not null ? layout.Backups
            : throw new FlagException("name the one backup, or a moment with --at");
        Action<string>? acceptDamage = acceptsDamage.Value ? why => output.WriteLine($"warning: {why}") : null;
        RestoreObjectsCommand objects = new(layout, dryRun.Value, acceptDamage, time, output);
        if (hosted.Value)
        {
            if (only.Value.Length > 0 || isCopy.Value)
            {
                throw new FlagException("--hosted excludes --only and --copy");
            }

            await objects.RunAsync(source, at, Phrase(output, input), hostedOf(dryRun.Value));
            output.WriteLine("  next: kubectl get clusters --all-namespaces");
            return 0;
        }

        if (only.Value.Length > 0)
        {
            return await objects.RunAsync(source, at, only.Value);
        }

        if (dryRun.Value)
        {
            throw new FlagException("--dry-run needs --only; kapell backup verify FILE tries a whole restore in a scratch folder");
        }

        NamedCluster? named = NamedCluster.In(layout);
        if (Directory.Exists(layout.Etcd) || File.Exists(layout.JoinedFile))
        {
            throw new UpException($"{layout.DataDir} holds a cluster or a node already", named is null
                ? "choose an empty folder with --data-dir, or move the old one away"
                : $"use --copy and a new name; or keep the backup and its phrase elsewhere, and run kapell delete {named.Name}");
        }

        if (named is not null && address.Value.Length > 0)
        {
            throw new FlagException("--node-ip is not for a named cluster, whose nodes have addresses inside this machine");
        }

        string nodeName = named is null || flags.WasSet("node-name") ? node.Value : named.NodeName(0);
        NamedRestore? asNamed = named is null || Directory.Exists(layout.Containerd) ? null : new(named, nodeName);
        bool takesAllVolumes = isCopy.Value || asNamed is not null;

        new VolumesLink(layout).CheckRestore();
        await NodeOwner.BecomeForRestoreAsync();
        string phrase = Phrase(output, input);
        FormatStamp.Check(layout, BuildFacts.Version);
        using InstanceLock locked = InstanceLock.Take(layout);
        MachineCheck.Prepare(layout);
        if (UserNamespace.IsEntered)
        {
            PrivateFile.SetMode(layout.DataDir, DurableFile.Private | UnixFileMode.UserExecute); // as its isolated node's start does
        }

        string file = await BackupSource.FetchAsync(source, layout.DataDir, withLog: at is not null, CancellationToken.None);
        Dictionary<string, string> own = new() { ["node-name"] = nodeName };
        if (address.Value.Length > 0)
        {
            own["node-ip"] = address.Value;
        }

        try
        {
            file = BackupSource.Choose(file, phrase, at, acceptDamage);
            ClusterState state = ClusterBackup.ReadHead(file, phrase).State;
            if (!isCopy.Value)
            {
                RefuseBesideIsolatedOriginal(state);
            }

            BackupFacts facts = null!; // set by BuildAsync
            IReadOnlyList<LocalClaim> claims = [];
            VolumeRestore files = new(layout.Volumes, new VolumeProgress(time, Console.Error.WriteLine))
            {
                WithOtherNodes = takesAllVolumes,
            };
            async Task BuildAsync(HostStep step, CancellationToken stopping)
            {
                if (step is ReplaceIdentity)
                {
                    IEnumerable<string> dropped = new CopyIdentity(layout).Replace().Select(static flag => "--" + flag);
                    output.WriteLine("the copy gets its own CAs and recovery phrase. Left with the original: "
                        + string.Join(", ", ["its nodes", "its invitations", .. dropped]));
                    return;
                }

                new CopyIdentity(layout).Forget();
                FolderTree.Delete(layout.NextEtcd); // left by an interrupted restore
                ClusterBackup reader = new(layout, time) { AcceptDamage = acceptDamage, Volumes = files };
                facts = await reader.RestoreAsync(file, phrase, at, own, async (snapshot, changes) =>
                {
                    if (!isCopy.Value && asNamed?.AdoptNodes(snapshot) is [_, ..] lost)
                    {
                        output.WriteLine(VisibleText.Line($"{nodeName} takes the place of {string.Join(", ", lost)}"));
                    }

                    asNamed?.SaveSettings();
                    BackupReplay.Run(snapshot, changes);
                    TakeEarlierCopies(BackupReplay.Claims(snapshot), new EarlierCopies(source, file, phrase, layout, time), files, layout);
                    VolumeRelocation volumes = new(layout.Volumes, takesAllVolumes)
                    {
                        Node = takesAllVolumes ? nodeName : null,
                        Sharing = asNamed?.Workers ?? [],
                        Failed = files.Failed,
                    };
                    BackupReplay.Run(snapshot, new Dictionary<string, byte[]?>(), volumes);
                    if (isCopy.Value)
                    {
                        Detach(snapshot, nodeName, holds.Value, time, output);
                    }

                    claims = BackupReplay.Claims(snapshot);
                    ClusterOptions options = UpOptions.AsLastStarted(layout);
                    string pods = PodCidrFiles.Kept(layout);
                    string host = named is null || pods.Length == 0 ? MachineNode.AddressOf(options, pods) : named.NodeAddresses(pods, 0);
                    await StoreRestore.RunAsync(snapshot, layout.NextEtcd, options.NodeName,
                        "https://" + DualStack.WithPort(host, options.EtcdPeerPort));
                });
            }

            // The backup's servers are asked with a certificate from the backup's CA, before anything in the folder is replaced.
            using (ScratchFolder scratch = ScratchFolder.Take(layout))
            {
                ClusterLayout keys = new(scratch.Path);
                state.Write(keys, new Dictionary<string, string>());
                new ClusterPki(keys, time).EnsureStoreClient();
                ClusterOptions machine = new() { DataDir = layout.DataDir, NodeName = nodeName };
                await new OperationRunner(machine, time, output.WriteLine)
                {
                    Members = new StoreMembers(keys, state.PortOf("etcd-port", machine.EtcdPort), time),
                    Member = static () => MemberState.Stopped, PerformHostStep = BuildAsync,
                }.RunAsync(new Restoration(state.Servers, state.Epoch, isCopy.Value), CancellationToken.None);
            }

            BackupSource.WarnOfGap(facts, at, output);
            files.Report(output);
            if (!isCopy.Value)
            {
                output.WriteLine("warning: revoke again what was revoked after the backup: rights, tokens, machines, and the kubeconfigs "
                    + "of hosted clusters. Give a machine's own settings again, such as --bind-address and --ingress-addresses");
                if (state.Servers.Count == 1 && state.Flags.GetValueOrDefault(CopySettings.VirtualIp) is { Length: > 0 } shared)
                {
                    output.WriteLine($"warning: if the former server's machine is still on, run kapell down there: it keeps {shared}");
                }
            }

            string[] nodes = [nodeName, .. asNamed?.Workers ?? []];
            LocalClaim[] leftOut = [.. claims.Where(c => !nodes.Contains(c.Node) || !Path.Exists(Path.Combine(layout.Volumes, c.Volume)))];
            NameClaimsLeftOut(leftOut, files, output);
            string ofVolumes = leftOut.Length == 0 ? ", with volumes" : ", without the volumes above";
            output.WriteLine($"restored revision {facts.Revision} of {facts.Time.UtcDateTime:yyyy-MM-dd HH:mm:ss}Z into "
                + $"{layout.DataDir}{(facts.HasVolumes ? ofVolumes : "")}, epoch {state.Epoch.Number + 1}\n"
                + $"  next: kapell up {NamedCluster.FlagOf(layout)}"
                + (named is null ? "" : "\n  give the images again, and kind's file or --port, --mount, --registry and --tls-san"));
            if (at is not null && !File.Exists(file + BackupLog.Ending))
            {
                output.WriteLine($"  no later change is restored: {Path.GetFileName(file)}{BackupLog.Ending} is not beside the backup");
            }

            if (at is null && File.Exists(file + BackupLog.Ending))
            {
                output.WriteLine($"  the backup has a log of later changes; for those, move {layout.Etcd} away and restore with --at now");
            }

            if (BackupSource.UrlOf(source) is { } copy && !isCopy.Value)
            {
                output.WriteLine($"  new backups go to no bucket until you run kapell backup copy-to {new Uri(copy, ".")}");
            }

            if (files.Faults.Count > 0 && !acceptsDamage.Value)
            {
                throw new UpException("the cluster is restored, but without the volumes above",
                    "kapell up; then kapell restore FILE --only NAMESPACE/pvc/NAME takes a claim's files from another backup");
            }

            return 0;
        }
        catch (InvalidDataException e)
        {
            throw new UpException($"{source} cannot be restored: {e.Message}", "kapell backup list, on a server, shows others");
        }
    }

    /// <summary>Creates a named cluster for a restore. A restore that leaves no store leaves no cluster.</summary>
    private static async Task<int> InNewClusterAsync(string name, Func<Task<int>> restore, TimeProvider time)
    {
        await NodeOwner.BecomeForRestoreAsync();
        ClusterCatalog catalog = ClusterCatalog.Own;
        using IDisposable turn = await catalog.LockAsync(name, time, Console.Error, CancellationToken.None);
        NamedCluster cluster =
            await catalog.CreateAsync(name, [.. ServiceRange.Networks().Select(static n => n.Range)], time, CancellationToken.None);
        try
        {
            return await restore();
        }
        finally
        {
            if (!Directory.Exists(cluster.Layout.Etcd))
            {
                catalog.Remove(name);
            }
        }
    }

    /// <summary><see cref="Restoration"/> asks the backup's servers, but no route leads to an ordinary user's node.</summary>
    private static void RefuseBesideIsolatedOriginal(ClusterState state)
    {
        foreach (ClusterLayout other in ClusterCatalog.Own.Layouts.Append(new ClusterLayout(ClusterLayout.DefaultDataDir)))
        {
            bool runs = other.IsIsolated && File.Exists(other.ReadyFile) && InstanceLock.Holder(other) is not null;
            if (runs && File.ReadAllText(other.PkiFile("ca.crt")) == state.Files.GetValueOrDefault("pki/ca.crt"))
            {
                throw new UpException($"the backup's cluster still runs, in {other.DataDir}, and has newer data than the backup",
                    "for a second cluster beside it, add --copy; for deleted objects, restore there with --only NAMESPACE");
            }
        }
    }

    private static void Detach(string snapshot, string node, bool holdsPods, TimeProvider time, TextWriter output)
    {
        List<string> lines = [.. CopyObjects.Detach(snapshot, node)];
        if (holdsPods)
        {
            lines.AddRange(CopyObjects.HoldPods(snapshot, time.GetUtcNow()));
            lines.Add($"the copy's pods are held: {PodHold.Release}");
        }
        else
        {
            lines.Add("warning: the copy's pods will run with the original's Secrets, and reach its outside databases. "
                + "To change that first, restore with --hold-pods");
        }

        lines.ForEach(line => output.WriteLine(VisibleText.Line(line)));
    }

    /// <summary>Files that are still on this disk are newer than any earlier copy, and stay.</summary>
    private static void TakeEarlierCopies(IEnumerable<LocalClaim> claims, EarlierCopies copies, VolumeRestore files, ClusterLayout layout)
    {
        foreach (LocalClaim claim in claims.Where(claim => !VolumeFolder.HasFiles(Path.Combine(layout.Volumes, claim.Volume))))
        {
            if (copies.Find(claim.Volume) is { } earlier)
            {
                files.ReadEarlier(claim.Volume, earlier);
            }
        }
    }

    private static void NameClaimsLeftOut(IEnumerable<LocalClaim> claims, VolumeRestore files, TextWriter output)
    {
        foreach (LocalClaim claim in claims)
        {
            string command = $"kapell restore FILE --only {claim.Name.Replace("/", "/pvc/", StringComparison.Ordinal)}";
            string advice = claim.Volume switch
            {
                _ when files.Failed.Contains(claim.Volume) => $"with another backup: {command}",
                _ when files.Found.Contains(claim.Volume) => $"if that node has lost them: {command}",
                _ => $"the backup has none, but an earlier one may: {command}",
            };
            output.WriteLine(VisibleText.Line($"left out: the files of {claim}; {advice}"));
        }
    }

    private static string Phrase(TextWriter output, TextReader input) =>
        RecoveryPhrase.Parse(Environment.GetEnvironmentVariable(PhraseVariable) ?? Ask(output, input))
            ?? throw new UpException("this is not a recovery phrase, which has 32 letters and digits",
                "kapell backup phrase, on a server of the cluster, shows it");

    private static string Ask(TextWriter output, TextReader input)
    {
        output.Write("recovery phrase: ");
        output.Flush();
        return input.ReadLine() ?? "";
    }
}
