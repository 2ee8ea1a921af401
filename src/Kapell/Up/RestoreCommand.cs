using System.Runtime.Versioning;
using Kapell.Base;
using Kapell.Cli.Settings;
using Kapell.Cluster;
using Kapell.Cluster.Backups;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Objects;
using Kapell.Cluster.Restoring;
using Kapell.Lifecycle;
using Kapell.Machinery;
using Kapell.Machines;
using Kapell.Node.Named;
using Kapell.Node.Restoring;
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
        ClusterFlags dataDir = new(flags, "The folder to fill.", isOwnByDefault: true);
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
        FlagValue<bool> allowsEmpty = flags.Bool(ClaimRestore.EmptyFlag, false,
            "With --only or --hosted: give a claim whose files are lost an empty volume, on which its pods then start.");
        FlagValue<string> files = flags.Choice(ClaimRestore.FilesFlag, "kept", ["kept", ClaimRestore.Newest, ClaimRestore.OfBackup],
            "With --only and --at: the files of a deleted claim. kept: as at the deletion, or else the backup's; refused if the claims of "
                + "one pod would differ in that. newest: the same without that check. backup: always the backup's.");
        FlagValue<bool> acceptsDamage = flags.Bool(ClusterBackup.AcceptDamageFlag, false,
            "Do without damaged volumes; with --at, also without the changes after the damage in a backup's log.");
        FlagValue<string> moment = flags.String("at", "",
            $"Also apply the changes in the backup's log (FILE{BackupLog.Ending}) up to this moment: now, {PastTime.Examples}.");
        FlagValue<bool> isCopy = flags.Bool("copy", false,
            "Restore as a second cluster beside the backup's: with keys of its own, and without the original's nodes and virtual IP.");
        FlagValue<bool> holds = flags.Bool("hold-pods", false,
            "With --copy: start no pod until you say so. The copy has the original's Secrets, and so its outside databases.");
        FlagValue<bool> replacesKeys = flags.Bool("replace-keys", false,
            "In the cluster's former folder: take the backup's keys, even if a rotation has retired them since.");
        FlagValue<string> downloads = flags.String(DownloadFolder.Flag, "",
            "For a backup in a bucket: a folder with room for it and all copies of volumes, during the restore; empty: the data folder.");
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

        if (replacesKeys.Value && !isWhole)
        {
            throw new FlagException("--replace-keys is for a whole restore");
        }

        if (allowsEmpty.Value && isWhole)
        {
            throw new FlagException($"--{ClaimRestore.EmptyFlag} needs --only; after a whole restore, pods wait for their missing files");
        }

        if (hosted.Value && (only.Value.Length > 0 || isCopy.Value))
        {
            throw new FlagException("--hosted excludes --only and --copy");
        }

        if (dryRun.Value && !hosted.Value && only.Value.Length == 0)
        {
            throw new FlagException("--dry-run needs --only; kapell backup verify FILE tries a whole restore in a scratch folder");
        }

        DateTimeOffset? at = moment.Value.Trim().ToLowerInvariant() switch
        {
            "" => null,
            "now" => Timeline.End,
            _ => PastTime.Parse(moment.Value, time.GetUtcNow(), time.LocalTimeZone),
        };
        if (flags.WasSet(ClaimRestore.FilesFlag) && (isWhole || at is null))
        {
            throw new FlagException($"--{ClaimRestore.FilesFlag} needs --only and --at");
        }

        if (flags.Arguments.Count > 1 || (flags.Arguments.Count == 0 && at is null))
        {
            throw new FlagException("name the one backup, or a moment with --at");
        }

        bool isNew = isWhole && flags.WasSet("name") && ClusterCatalog.FindVisible(flags.ValueOf("name")) is null;
        return await (isNew ? InNewClusterAsync(flags.ValueOf("name"), RestoreAsync, time) : RestoreAsync());

        async Task<int> RestoreAsync()
        {
            ClusterLayout layout = dataDir.Layout();
            await NodeOwner.BecomeAsync(layout, time);
            ClusterFlags.Announce(layout);
            string source = flags.Arguments.FirstOrDefault(layout.Backups);
            Action<string>? acceptDamage = acceptsDamage.Value ? why => output.WriteLine($"warning: {why}") : null;
            string? downloadDir = downloads.Value.Length > 0 ? downloads.Value : null;
            if (downloadDir is not null && BackupSource.UrlOf(source) is null)
            {
                throw new FlagException($"--{DownloadFolder.Flag} is for a backup in a bucket");
            }

            if (isWhole)
            {
                string name = NamedCluster.In(layout) is { } named && !flags.WasSet("node-name") ? named.NodeName(0) : node.Value;
                string? ip = address.Value.Length > 0 ? address.Value : null;
                RestoreOptions options = new(source, at, name, ip, isCopy.Value, holds.Value, acceptDamage)
                {
                    ReplacesKeys = replacesKeys.Value,
                    DownloadDir = downloadDir,
                };
                await RestoreServerAsync(layout, options, flags.WasSet("node-name"), time, output, input);
                return 0;
            }

            RestoreObjectsCommand objects = new(layout, dryRun.Value, acceptDamage, time, output)
            {
                AllowsEmpty = allowsEmpty.Value,
                AllowsEmptyHosted = hosted.Value,
                AllowsMixed = files.Value == ClaimRestore.Newest,
                PrefersBackup = files.Value == ClaimRestore.OfBackup,
                DownloadDir = downloadDir,
            };
            if (!hosted.Value)
            {
                return await objects.RunAsync(source, at, only.Value);
            }

            await objects.RunAsync(source, at, Phrase(output, input), hostedOf(dryRun.Value));
            output.WriteLine(ClusterHints.Address("  next: kubectl get clusters --all-namespaces"));
            return 0;
        }
    }

    private static async Task RestoreServerAsync(
        ClusterLayout layout, RestoreOptions options, bool isNodeNamed, TimeProvider time, TextWriter output, TextReader input)
    {
        NamedCluster? named = NamedCluster.In(layout);
        if (Directory.Exists(layout.Etcd) || File.Exists(layout.JoinedFile))
        {
            throw new UpException($"{layout.DataDir} holds a cluster or a node already", named is null
                ? "choose an empty folder with --data-dir, or move the old one away"
                : $"use --copy and a new name; or keep the backup and its phrase elsewhere, and run kapell delete {named.Name}");
        }

        if (new DirectoryInfo(layout.Etcd).LinkTarget is { } absent)
        {
            throw new UpException($"{layout.Etcd} is a link to {absent}, which is missing", "mount its disk, or remove the link");
        }

        if (named is not null && options.NodeIp is not null)
        {
            throw new FlagException("--node-ip is not for a named cluster, whose nodes have addresses inside this machine");
        }

        new VolumesLink(layout).CheckRestore();
        await NodeOwner.BecomeForRestoreAsync();
        bool knowsPhrase = options.ResumesIn(layout) && BackupPhrase.IsAvailable(layout);
        string phrase = knowsPhrase ? BackupSource.PhraseOn(layout) : Phrase(output, input);
        FormatStamp.Check(layout, BuildFacts.Version);
        options = options.For(layout, phrase, isNodeNamed);
        using InstanceLock locked = InstanceLock.Take(layout);
        MachineCheck.Prepare(layout);
        if (UserNamespace.IsEntered)
        {
            PrivateFile.SetMode(layout.DataDir, DurableFile.Private | UnixFileMode.UserExecute); // as its isolated node's start does
        }

        using BackupDownload download = new(options.Source, layout.DataDir, options.DownloadDir);
        string file = await download.FetchAsync(withLog: options.At is not null, default);
        try
        {
            file = BackupSource.Choose(file, phrase, options.At, options.AcceptDamage);
            await download.FetchRepositoryAsync(file, phrase, default);
            ServerRestore restore = new(layout, options, () => MemberOf(layout, named), time, ClusterHints.Printer(output))
            {
                StopPods = () => StopPods(layout, time, output),
            };
            Report(await restore.RunAsync(file, phrase, new VolumeProgress(time, Console.Error.WriteLine)), options, file, layout, output);
            if (restore.LacksParts && options.AcceptDamage is null)
            {
                throw new UpException("the cluster is restored, but without the parts above",
                    $"kapell up; or move {layout.Etcd} away, and restore another backup");
            }
        }
        catch (InvalidDataException e)
        {
            throw new UpException($"{options.Source} cannot be restored: {e.Message}", "kapell backup list, on a server, shows others");
        }
    }

    /// <summary>Containers outlive a server that has crashed, or has stopped on a damaged store.</summary>
    private static void StopPods(ClusterLayout layout, TimeProvider time, TextWriter output)
    {
        if (layout.IsIsolated && new IsolatedNode(layout, time).ProcessId is not null)
        {
            throw new UpException("the cluster's pods still run, and would keep writing to the files that this restore replaces",
                $"kapell down {NamedCluster.FlagOf(layout)}; then run the same command again");
        }

        if (!layout.IsIsolated && DownCommand.HasPods(layout, time))
        {
            output.WriteLine("the pods are stopped, because their volumes are replaced");
            DownCommand.StopContainersAsync(layout, TimeSpan.Zero, time, output).GetAwaiter().GetResult();
        }
    }

    private static (string Name, string Url) MemberOf(ClusterLayout layout, NamedCluster? named)
    {
        ClusterOptions options = UpOptions.AsLastStarted(layout);
        string pods = PodCidrFiles.Kept(layout);
        string host = named is null || pods.Length == 0 ? MachineNode.AddressOf(options, pods) : named.NodeAddresses(pods, 0);
        return (options.NodeName, "https://" + DualStack.WithPort(host, options.EtcdPeerPort));
    }

    private static void Report(RestoreResult result, RestoreOptions options, string file, ClusterLayout layout, TextWriter output)
    {
        (BackupFacts facts, VolumeRestore files, DateTimeOffset? at) = (result.Facts, result.Files, options.At);
        BackupSource.WarnOfGap(facts, at, output);
        files.Report(output);
        if (!options.IsCopy)
        {
            output.WriteLine("warning: revoke again what was revoked after the backup: rights, tokens, machines, and the kubeconfigs "
                + "of hosted clusters. " + (options.IsInPlace ? "The folder keeps its settings"
                    : "Give a machine's own settings again, such as --bind-address and --ingress-addresses"));
            if (result.FormerAddress is { Length: > 0 } shared)
            {
                output.WriteLine($"warning: if the former server's machine is still on, run kapell down there: it keeps {shared}");
            }
        }

        BackupSource.WarnOfLostKeys(facts, output);
        NameClaimsLeftOut(result.LeftOut, files, output);
        string ofVolumes = result.LeftOut.Length == 0 && !files.Failed.Any(files.Has) ? ", with volumes" : ", without the volumes above";
        output.WriteLine($"restored revision {facts.Revision} of {facts.Time.UtcDateTime:yyyy-MM-dd HH:mm:ss}Z into "
            + $"{layout.DataDir}{(facts.HasVolumes ? ofVolumes : "")}, epoch {result.Epoch}\n"
            + $"  next: kapell up {NamedCluster.FlagOf(layout)}{(facts.Parts.Contains(DataPart.Consul) ? " --consul" : "")}"
            + (options.IsInPlace || NamedCluster.In(layout) is null ? ""
                : "\n  import the images again, and kind's file or --port, --mount, --registry and --tls-san"));
        if (at is not null && !File.Exists(file + BackupLog.Ending))
        {
            output.WriteLine($"  no later change is restored: {Path.GetFileName(file)}{BackupLog.Ending} is not beside the backup");
        }

        bool isOfBucket = BackupSource.UrlOf(options.Source) is not null;
        if (at is null && (isOfBucket || File.Exists(file + BackupLog.Ending)))
        {
            string later = isOfBucket ? "the bucket may have later changes and files" : "the backup has a log of later changes";
            bool isOwn = options.IsInPlace && Path.GetDirectoryName(Path.GetFullPath(file)) == layout.Backups;
            output.WriteLine($"  {later}; for those, move {layout.Etcd} away and restore with --at now"
                + (isOwn ? " and no FILE, which also takes the volumes' latest files back" : ""));
        }

        if (BackupSource.UrlOf(options.Source) is { } copy && !options.IsCopy)
        {
            output.WriteLine(ClusterHints.Address(
                $"  new backups go to no bucket until you run kapell backup copy-to {new Uri(copy, ".")}"));
        }

        if (files.Faults.Count > 0 && options.AcceptDamage is null)
        {
            throw new UpException("the cluster is restored, but without the volumes above",
                "kapell up; then kapell restore FILE --only NAMESPACE/pvc/NAME takes a claim's files from another backup"
                    + (files.Failed.Any(files.Has) ? ", and kapell volumes restore replaces the files of a claim that has some" : "")
                    + (files.HasLocalFault ? $". Or remove the cause, move {layout.Etcd} away, and restore again" : "")
                    + (isOfBucket && files.HasLocalFault ? $". If room is short, add --{DownloadFolder.Flag} with another disk" : ""));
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

    private static void NameClaimsLeftOut(IEnumerable<LocalClaim> claims, VolumeRestore files, TextWriter output)
    {
        foreach (LocalClaim claim in claims)
        {
            string only = $"--only {claim.Name.Replace("/", "/pvc/", StringComparison.Ordinal)}", command = $"kapell restore FILE {only}";
            string again = files.At is not { } at ? command
                : $"kapell restore SOURCE --at {(at == Timeline.End ? "now" : KubeTime.Format(at))} {only}";
            string advice = claim.Volume switch
            {
                _ when files.Failed.Contains(claim.Volume) => $"with another backup: {command}",
                _ when files.Has(claim.Volume) =>
                    $"they are in this folder, and if that node is lost, kapell remove {claim.Node} --move-volumes takes them",
                _ when files.Found.Contains(claim.Volume) =>
                    $"if that node has lost them: {again}. If the node is lost, first kapell remove {claim.Node} --abandon-volumes",
                _ => $"the backup has none, but an earlier one may: {command}",
            };
            output.WriteLine(ClusterHints.Address(VisibleText.Line($"left out: the files of {claim}; {advice}")));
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
        string answer = input.ReadLine() ?? "";
        Progress.OfProcess?.Wrote(endsLine: true);
        return answer;
    }
}
