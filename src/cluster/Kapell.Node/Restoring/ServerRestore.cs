using System.Runtime.Versioning;
using Kapell.Base;
using Kapell.Cluster;
using Kapell.Cluster.Backups;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Pki;
using Kapell.Cluster.Servers;
using Kapell.Kubelet.LocalPath;
using Kapell.Lifecycle;
using Kapell.Node.Named;
using Kapell.Storage;
using Kapell.Storage.Backups;

namespace Kapell.Node.Restoring;

/// <param name="Source">The backup or folder of backups, as the user has named it.</param>
/// <param name="AcceptDamage">See <see cref="ClusterBackup.AcceptDamage"/>.</param>
internal sealed record RestoreOptions(
    string Source, DateTimeOffset? At, string NodeName, string? NodeIp, bool IsCopy, bool HoldsPods, Action<string>? AcceptDamage)
{
    /// <summary>True if the backup is of the cluster that has run in this folder, which then keeps its keys and settings.</summary>
    public bool IsInPlace { get; private init; }

    /// <summary>The value of <c>--download-dir</c>; null if it is not given.</summary>
    public string? DownloadDir { get; init; }

    /// <summary>The value of <c>--replace-keys</c>.</summary>
    public bool ReplacesKeys { get; init; }

    /// <summary>True if the restore takes the latest state of the folder's own backups.</summary>
    public bool ResumesIn(ClusterLayout layout) => At == Timeline.End && !IsCopy && Path.GetFullPath(Source).TrimEnd('/') == layout.Backups;

    /// <summary>Decides <see cref="IsInPlace"/>. The phrase proves that the backups are of the cluster that has run here.</summary>
    /// <param name="isNodeNamed">False takes the name that the folder's node had.</param>
    public RestoreOptions For(ClusterLayout layout, string phrase, bool isNodeNamed)
    {
        KeptFlags kept = new(layout);
        bool hasRunHere = BackupPhrase.IsAvailable(layout) && File.Exists(kept.Path) && layout.Record.Read().Marks.Count > 0;
        if (IsCopy || !hasRunHere || !BackupPhrase.Former(layout).Append(BackupPhrase.Ensure(layout)).Contains(phrase))
        {
            return this;
        }

        string? former = kept.Setting("node-name") ?? NodeKubeconfig.NodeName(layout);
        return this with { IsInPlace = true, NodeName = isNodeNamed ? NodeName : former ?? NodeName };
    }
}

/// <param name="LeftOut">The claims whose files are not on this machine.</param>
/// <param name="FormerAddress">The virtual IP that a lone former server keeps while it runs.</param>
internal sealed record RestoreResult(BackupFacts Facts, long Epoch, VolumeRestore Files, LocalClaim[] LeftOut, string? FormerAddress);

/// <summary>Makes the first server of a cluster out of a backup. The caller holds the lock of the empty data folder.</summary>
/// <param name="member">Gives the store member's name and peer URL, once the backup's settings are in the folder.</param>
[SupportedOSPlatform("linux")]
internal sealed class ServerRestore(
    ClusterLayout layout, RestoreOptions options, Func<(string Name, string Url)> member, TimeProvider time, Action<string> say)
{
    private const string RotateAgain = "join each worker again (kapell down there, and the command of kapell invite), and "
        + "run kapell certificates rotate-authority, because the backup's keys may have been retired";

    private readonly NamedRestore? _named =
        !options.IsInPlace && NamedCluster.In(layout) is { } named && !Directory.Exists(layout.Containerd)
            ? new(named, options.NodeName) : null;

    /// <summary>See <see cref="UnpackedVolumes.All"/>; as this restore has found them, and without those that it takes back.</summary>
    private readonly Dictionary<string, string?> _ofEarlierRestore = new UnpackedVolumes(layout).All;

    /// <summary>The volumes that this restore has unpacked, with the new path of the files that they had.</summary>
    private readonly Dictionary<string, string?> _replaced = [];

    /// <summary>The volumes that have got their folder of the time of their deletion.</summary>
    private readonly List<string> _undeleted = [];
    private IReadOnlyList<LocalClaim> _claims = [];
    private BackupFacts? _facts;

    /// <summary>True once <see cref="RunAsync"/> has found a <see cref="DataPart"/> damaged, or could not write it.</summary>
    public bool LacksParts { get; private set; }

    /// <inheritdoc cref="VolumeRestore.StopPods"/>
    public Action? StopPods { get; init; }

    private bool KeepsKeys => options is { IsInPlace: true, ReplacesKeys: false };

    private bool TakesAllVolumes => options.IsCopy || _named is not null;

    /// <exception cref="InvalidDataException">The file is damaged, or the phrase is wrong.</exception>
    public async Task<RestoreResult> RunAsync(string file, string phrase, VolumeProgress progress)
    {
        (BackupFacts saved, ClusterState state) = ClusterBackup.ReadHead(file, phrase);
        if (!options.IsCopy)
        {
            RefuseBesideIsolatedOriginal(state);
        }

        if (KeepsKeys && state.WhyNotKeysOf(layout) is { } why)
        {
            throw new UpException($"the keys in {layout.Pki} differ from the backup's: {why}",
                $"choose a backup with this folder's keys; or add --replace-keys, and after kapell up {RotateAgain}");
        }

        // A second restore of one backup must not repeat an epoch, or its backups would look like a second history.
        MachineRecord record = options.IsInPlace ? layout.Record.Read() : new MachineRecord();
        ClusterEpoch epoch = record.Epoch.Number > state.Epoch.Number ? record.Epoch : state.Epoch;

        // Nor may it repeat revisions, or watchers would miss it. Each later epoch and each reset has raised them.
        long raised = Math.Max((epoch.Number - state.Epoch.Number) * StoreRestore.RevisionBump, record.MarksAfter - saved.Revision);

        // The folder also knows the servers that joined after the backup. Between a restore and its start, they count as former ones.
        KnownServer[] servers = [.. state.Servers.UnionBy(record.Servers.Count > 0 ? record.Servers : record.Former, static s => s.Url)];
        HashSet<string> kept = KeepPresentVolumes();
        VolumeRestore files = new(layout.Volumes, progress)
        {
            WithOtherNodes = TakesAllVolumes,
            IsWanted = v => !kept.Contains(v),
            At = options.At,
            StopPods = StopPods,
            OnReplacing = (volume, former) =>
            {
                new UnpackedVolumes(layout).Add(volume, former);
                _replaced.TryAdd(volume, former);
            },
        };

        // The backup's servers are asked with a certificate from the CA that will count, before anything in the folder is replaced.
        using ScratchFolder scratch = ScratchFolder.Take(layout);
        ClusterLayout keys = new(scratch.Path);
        state.Write(keys, new Dictionary<string, string>());
        foreach (string name in ClusterState.KeyFiles.Where(name => KeepsKeys && File.Exists(layout.PkiFile(name))))
        {
            PrivateFile.Write(keys.PkiFile(name), File.ReadAllBytes(layout.PkiFile(name)));
        }

        new ClusterPki(keys, time).EnsureStoreClient();
        ClusterOptions machine = new() { DataDir = layout.DataDir, NodeName = options.NodeName };
        await new OperationRunner(machine, time, say)
        {
            Members = new StoreMembers(keys, state.PortOf("etcd-port", machine.EtcdPort), time),
            Member = static () => MemberState.Stopped,
            PerformHostStep = (step, _) => PerformAsync(step, file, phrase, files, raised + StoreRestore.RevisionBump),
        }.RunAsync(new Restoration(servers, epoch, options.IsCopy), CancellationToken.None);
        Check.That(_facts is not null, "a restoration builds a store");

        if (!options.IsCopy && servers.Length > 1)
        {
            say("warning: before a former server starts again, move its folder etcd away and join it with an invitation. Otherwise a "
                + "majority of them continues the old cluster, and workers may follow that");
        }

        string[] nodes = [options.NodeName, .. _named?.Workers ?? []];
        LocalClaim[] leftOut = [.. _claims.ExceptBy(kept, static c => c.Volume)
            .Where(c => !nodes.Contains(c.Node) || !Path.Exists(Path.Combine(layout.Volumes, c.Volume)))];
        string? address = state.Servers.Count == 1 ? state.Flags.GetValueOrDefault(CopySettings.VirtualIp) : null;
        return new RestoreResult(_facts, epoch.Number + 1, files, leftOut, address);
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

    /// <summary>The files on this disk match the latest objects better than a backup's, which may be hours old.</summary>
    private HashSet<string> KeepPresentVolumes()
    {
        if (!options.IsInPlace || !options.ResumesIn(layout) || !Directory.Exists(layout.Volumes))
        {
            return [];
        }

        HashSet<string> kept = [.. new DirectoryInfo(layout.Volumes).GetDirectories()
            .Where(static v => !VolumeRestore.IsWorkFolder(v.Name) && VolumeFolder.HasFiles(v.FullName)).Select(static v => v.Name)];
        foreach (string volume in _ofEarlierRestore.Where(static v => v.Value is not null).Select(static v => v.Key).ToArray())
        {
            _ofEarlierRestore.Remove(volume);
            kept.Add(volume);
        }

        kept.ExceptWith(_ofEarlierRestore.Keys);
        if (kept.Count > 0)
        {
            say($"the volumes in {layout.Volumes} keep their present files; only missing and empty ones come from the backup");
        }

        return kept;
    }

    private async Task PerformAsync(HostStep step, string file, string phrase, VolumeRestore files, long revisionBump)
    {
        if (step is ReplaceIdentity)
        {
            IEnumerable<string> dropped = new CopyIdentity(layout).Replace().Select(static flag => "--" + flag);
            say("the copy gets its own CAs and recovery phrase. Left with the original: "
                + string.Join(", ", ["its nodes", "its invitations", .. dropped]));
            return;
        }

        ClusterState state = ClusterBackup.ReadHead(file, phrase).State;
        SaveReplacedKeys(state);
        MarkStaleTokens(state);
        Dictionary<string, string> own = new() { ["node-name"] = options.NodeName };
        if (options.NodeIp is { } address)
        {
            own["node-ip"] = address;
        }

        if (!options.IsInPlace)
        {
            new CopyIdentity(layout).Forget();
        }

        if (options.IsInPlace && options.ResumesIn(layout))
        {
            new UnpackedVolumes(layout).TakeFormerFilesBack(say);
        }

        FolderTree.Delete(layout.NextEtcd); // left by an interrupted restore
        EarlierCopies copies = new(options.Source, file, options.At, phrase, layout, time);
        ClusterBackup reader = new(layout, time)
        {
            AcceptDamage = options.AcceptDamage,
            Volumes = copies.Newest == file ? files : null,
            KeepsState = options.IsInPlace,
            ReplacesKeys = options.ReplacesKeys,
        };
        _facts = await reader.RestoreAsync(file, phrase, options.At, own, async (snapshot, changes) =>
        {
            if (!options.IsCopy && _named?.AdoptNodes(snapshot) is [_, ..] lost)
            {
                say(VisibleText.Line($"{options.NodeName} takes the place of {string.Join(", ", lost)}"));
            }

            // Before the store exists, so that no start finds the store without Consul's ACLs.
            PartRestore parts = new(layout, file, phrase, time, say)
            {
                IsInPlace = options.IsInPlace,
                KeepsPresent = options.IsInPlace && options.ResumesIn(layout),
                IsCopy = options.IsCopy,
                Earlier = copies,
            };
            parts.Restore();
            LacksParts = parts.HasFault;
            _named?.SaveSettings();
            BackupReplay.Run(snapshot, changes);
            if (copies.Newest != file)
            {
                ClusterBackup.Extract(copies.Newest, phrase, snapshot: null, files);
            }

            PlaceVolumes(snapshot, phrase, copies, files);
            if (options.IsCopy)
            {
                Detach(snapshot);
            }

            if (KeepsKeys && File.ReadAllText(layout.PkiFile("ca.crt")) != state.Files.GetValueOrDefault("pki/ca.crt"))
            {
                RestoredClusterInfo.Republish(snapshot, layout, say);
            }

            _claims = BackupReplay.Claims(snapshot);
            (string name, string url) = member();
            await StoreRestore.RunAsync(snapshot, layout.NextEtcd, name, url, revisionBump);
        });
    }

    /// <summary>Copies the keys that the backup's will replace, because a store that was moved away may still need them.</summary>
    private void SaveReplacedKeys(ClusterState state)
    {
        if (KeepsKeys)
        {
            if (Directory.GetDirectories(layout.DataDir, "pki.replaced-*") is [var earlier, ..])
            {
                say($"warning: an earlier restore has replaced the keys that are in {earlier}. Unless you have done so, {RotateAgain}");
            }

            return;
        }

        string[] present = [.. ClusterState.KeyFiles.Append(ClusterLayout.FormerPhrasesName).Where(n => File.Exists(layout.PkiFile(n)))];
        if (present.Any(name => options.IsCopy || File.ReadAllText(layout.PkiFile(name)) != state.Files.GetValueOrDefault("pki/" + name)))
        {
            string copy = $"{layout.Pki}.replaced-{time.GetUtcNow().ToUnixTimeMilliseconds()}";
            Directory.CreateDirectory(copy, DurableFile.Private | UnixFileMode.UserExecute);
            Array.ForEach(present, name => PrivateFile.Write(Path.Combine(copy, name), File.ReadAllBytes(layout.PkiFile(name))));
            DurableFile.SyncName(copy);
            say($"warning: this folder's keys are replaced; they are in {copy} until you delete that folder"
                + (options.IsInPlace ? $". Once the cluster is up, {RotateAgain}" : ""));
        }
    }

    private void MarkStaleTokens(ClusterState state)
    {
        // The mark is set even if the keys are equal: the backup may hold the stale tokens of an earlier restore.
        Directory.CreateDirectory(layout.Conf);
        PrivateFile.WritePublic(layout.StaleTokensFile, []);
        string signer = layout.PkiFile("sa.key");
        if (KeepsKeys && File.Exists(signer) && File.ReadAllText(signer) != state.Files.GetValueOrDefault("pki/sa.key"))
        {
            say("warning: the keys were rotated after the backup, so Secrets with a service account's token get a new one after the start");
        }
    }

    private void PlaceVolumes(string snapshot, string phrase, EarlierCopies copies, VolumeRestore files)
    {
        DeletedVolumes deleted = new(layout.Volumes);
        IReadOnlyList<LocalClaim> claims = BackupReplay.Claims(snapshot);
        foreach (LocalClaim claim in claims)
        {
            // Files that are still on this disk are newer than any earlier copy, and stay.
            bool isOwn = claim.Node == options.NodeName;
            bool lacksFiles = !files.Has(claim.Volume)
                || (_ofEarlierRestore.ContainsKey(claim.Volume) && !_replaced.ContainsKey(claim.Volume));
            if (lacksFiles && copies.Find(claim.Volume, beside: copies.Newest) is { } earlier)
            {
                files.ReadEarlier(claim.Volume, earlier, isOwn);
            }
            else if (isOwn && lacksFiles && files.Elsewhere.Contains(claim.Volume))
            {
                files.ReadOne(claim.Volume, copies.Newest, phrase, isOwn); // It has moved to this server after the backup.
            }

            if (!options.IsCopy && !files.Has(claim.Volume) && deleted.TryTakeBack(claim.Volume, WantedDeletion.Last))
            {
                _undeleted.Add(claim.Volume);
                say(VisibleText.Line($"{claim} has its files as they were when it was deleted"));
            }
        }

        // The pod of a lost volume must wait, and not start anew on an empty folder.
        foreach (string folder in files.Failed.Intersect(files.Found).Where(volume => !files.Has(volume))
            .Select(volume => Path.Combine(layout.Volumes, volume)).Where(static f => Directory.Exists(f) && !MountTable.IsMountPoint(f)))
        {
            StopPods?.Invoke();
            VolumeFolder.Vacate(folder);
        }

        LocalClaim[] unchanged = [.. claims.Where(claim => files.Has(claim.Volume) && !_replaced.ContainsKey(claim.Volume)
            && (files.Failed.Contains(claim.Volume) || !files.IsWanted(claim.Volume)))];
        foreach ((LocalClaim claim, LocalClaim other) in unchanged.Length > 0 ? BackupReplay.CompanionsOf(snapshot, unchanged) : [])
        {
            if (_replaced.ContainsKey(other.Volume))
            {
                Match(claim, other, files);
            }
        }

        NameOtherFiles(claims);
        BackupReplay.Run(snapshot, new Dictionary<string, byte[]?>(), new VolumeRelocation(layout.Volumes, TakesAllVolumes)
        {
            Node = TakesAllVolumes ? options.NodeName : null,
            Sharing = _named?.Workers ?? [],
            Failed = files.Failed,
        });
    }

    /// <summary>A database must not start on its present data and the backup's log.</summary>
    /// <param name="unchanged">A claim that has kept its files.</param>
    /// <param name="other">Another claim of its pod, which this restore has unpacked.</param>
    private void Match(LocalClaim unchanged, LocalClaim other, VolumeRestore files)
    {
        // The files that fit are the application's latest, or else those of the same earlier restore.
        bool hasLatest = !_ofEarlierRestore.ContainsKey(unchanged.Volume);
        bool wasUnpacked = _ofEarlierRestore.TryGetValue(other.Volume, out string? latest);
        string? fitting = hasLatest && wasUnpacked ? latest : hasLatest || wasUnpacked ? _replaced[other.Volume] : null;
        if (_undeleted.Contains(unchanged.Volume))
        {
            fitting ??= new DeletedVolumes(layout.Volumes).Find(other.Volume, WantedDeletion.Last)?.Path;
        }

        if (fitting is null || !files.Failed.Contains(unchanged.Volume))
        {
            say(VisibleText.Line($"warning: {other.Name} has the backup's files, and its pod also uses {unchanged.Name}, whose files may "
                + "be newer. If they must fit together, as a database and its log: after the start, "
                + $"kapell volumes restore {other.Name} {unchanged.Name}"));
            return;
        }

        new UnpackedVolumes(layout).Undo(other.Volume, fitting);
        _replaced.Remove(other.Volume);
        if (hasLatest)
        {
            _ofEarlierRestore.Remove(other.Volume);
        }

        files.Withdraw(other.Volume, $"its pod also uses {unchanged.Name}, so both keep their files, which fit together");
    }

    private void NameOtherFiles(IEnumerable<LocalClaim> claims)
    {
        foreach (LocalClaim claim in claims)
        {
            if (!options.IsCopy && !_undeleted.Contains(claim.Volume)
                && new DeletedVolumes(layout.Volumes).Find(claim.Volume, WantedDeletion.Last) is { } kept)
            {
                say(VisibleText.Line($"warning: {kept.Path} has the files of {claim} as of its deletion; move them away to keep them"));
            }

            if (_ofEarlierRestore.GetValueOrDefault(claim.Volume) is { } latest)
            {
                say(VisibleText.Line($"warning: an earlier restore has moved the latest files of {claim.Name} to {latest}"));
            }
            else if (_ofEarlierRestore.ContainsKey(claim.Volume) && !_replaced.ContainsKey(claim.Volume))
            {
                say(VisibleText.Line($"warning: {claim.Name} keeps the files that an earlier restore has unpacked"));
            }
        }
    }

    private void Detach(string snapshot)
    {
        List<string> lines = [.. CopyObjects.Detach(snapshot, options.NodeName)];
        lines.AddRange(options.HoldsPods ? CopyObjects.HoldPods(snapshot, time.GetUtcNow()) : []);
        lines.ForEach(line => say(VisibleText.Line(line)));
        say(options.HoldsPods ? $"the copy's pods are held: {PodHold.Release}"
            : "warning: the copy's pods will run with the original's Secrets, and reach its outside databases. "
                + "To change that first, restore with --hold-pods");
    }
}
