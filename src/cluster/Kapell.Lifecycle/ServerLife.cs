using Kapell.Base;

namespace Kapell.Lifecycle;

/// <summary>
/// Runs a server's etcd member, and fences it. The member must not run if the cluster was recovered without it, if its disk is a stale
/// copy, if it was removed, or if it runs elsewhere too. The operation is done whenever the member has a quorum and has left its start
/// mark; the host repeats it for as long as the server runs.
/// </summary>
/// <param name="machineMark">A file outside the data folder that says that this machine was one of several servers; null for none.</param>
/// <param name="startLimit">How long a server without peers may take to start.</param>
internal sealed class ServerLife(string? machineMark, TimeSpan startLimit) : Operation
{
    private ulong? _markedTerm; // the Raft term in which this process has drawn the latest start mark
    private bool _wasReady;
    private bool _isDamaged; // not in the record, so that the next start tries the store again

    public override IEnumerable<KnownServer> Servers(MachineRecord record) => IsJustRestored(record) ? record.Former : record.Servers;

    public override bool NeedsUnreadable(MachineRecord record) => IsJustRestored(record);

    protected override Step Decide(Facts facts)
    {
        if (facts.Record.Pending is not { } pending)
        {
            _isDamaged |= facts is { Member: MemberState.Damaged, Record: { Servers.Count: > 1, Store: > 0 } };
            return facts.Member switch
            {
                MemberState.Damaged when _isDamaged => new StopMember(),
                MemberState.Damaged when facts.Record.IsOnlyMember() => RestoreDamaged(facts),
                MemberState.Stopped when _isDamaged => ReplaceDamaged(facts),
                MemberState.Stopped => BeforeStart(facts),
                MemberState.Running => WhileRunning(facts),
                MemberState.Outdated when facts.Record.HasPeers() && facts.Record.Store > 0 =>
                    Rejoin(facts, facts.Record.Store, "this server's log lacks or contradicts writes that the others have committed"),
                _ => IsRemoved(facts) ? Joining.Removed(facts) : new ReportMemberFailure(),
            };
        }

        (_markedTerm, _isDamaged) = (null, false);
        return facts.Member != MemberState.Stopped ? new StopMember()
            : pending.Kind == PendingKind.Join ? Joining.Next(facts, pending)
            : StoreSwap.Next(facts) ?? new Refuse($"a restore into {facts.DataDir} has not finished",
                "run the same kapell restore again. For a new cluster, choose an empty --data-dir");
    }

    private static bool IsJustRestored(MachineRecord record) => record is { Replaces: "", HasRun: false, Store: 0, Pending: null };

    private static SaveRecord Rejoin(Facts facts, ulong store, string why) =>
        new(facts.Record with { Pending = new PendingWork(PendingKind.Join, store) }) { Says = $"{why}: it joins again" };

    private static SaveRecord? FollowRecovery(Facts facts) => facts.Successor is not { } newer ? null
        : Rejoin(facts, newer.Store, $"the cluster was recovered without this server (epoch {newer.Epoch})");

    /// <summary>
    /// Joins as a new member, because the damaged one may have lost its vote or entries that it has acknowledged. A quorum of the others
    /// proves that they have every committed write; until then the store stays as it is.
    /// </summary>
    private static Step ReplaceDamaged(Facts facts)
    {
        if (FollowRecovery(facts) is { } follow)
        {
            return follow;
        }

        if (facts.Quorum is null)
        {
            return new Wait("this server's store is damaged (see kapell logs etcd), and is replaced when the other servers have a majority",
                "start them. If they are lost or damaged too: kapell recover, on a server whose store is intact. If none is, run "
                    + $"kapell down and {SetAside(facts)} on each; then kapell restore --at now on one, and invite the others again", null);
        }

        if (IsRemoved(facts))
        {
            return Joining.Removed(facts);
        }

        if (facts.Record.DamagedStore is { } earlier && facts.Folders.Contains(earlier))
        {
            Check.That(earlier != Facts.StoreFolder);
            return new DeleteDamagedStore(earlier) { Says = $"deleted {facts.PathOf(earlier)}: only the last damaged store is kept" };
        }

        string aside = StoreSwap.AsideNameForJoin(facts, $"{Facts.StoreFolder}.damaged-{facts.Random}");
        PendingWork join = new(PendingKind.Join, facts.Record.Store, aside);
        return new SaveRecord(facts.Record with { Pending = join, DamagedStore = aside })
        {
            Says = "this server's store is damaged (see kapell logs etcd, and dmesg): it joins again",
        };
    }

    private static Refuse RestoreDamaged(Facts facts)
    {
        const string Damaged = "the store is damaged (see kapell logs etcd, and dmesg), and there is no other server";
        if (!facts.CanRestoreDamaged)
        {
            return new Refuse($"{Damaged} and no backup in {facts.DataDir}",
                "with a backup from elsewhere: kapell restore FILE, into an empty --data-dir. Keep this folder: it has the volumes. "
                    + $"If only its log is damaged, kapell recover --lost={Recovery.LastWrites} --data-dir "
                    + $"{ShellText.Quote(facts.DataDir)} gives up the writes from the damage on. "
                    + "Otherwise start anew with another --data-dir, and copy the volumes' files");
        }

        bool isMounted = facts.StorePlace == StorePlace.MountPoint;
        return new Refuse($"{Damaged}. An intact backup with its log lacks only the last seconds; the restore names its time"
            + (isMounted ? ". First remove the store's mount from /etc/fstab, or a reboot brings the damaged store back" : ""),
            $"{SetAside(facts)} && kapell restore --at now --data-dir {ShellText.Quote(facts.DataDir)}");
    }

    /// <summary>The command by which a person takes a damaged store out of the way.</summary>
    private static string SetAside(Facts facts)
    {
        string store = ShellText.Quote(facts.PathOf(Facts.StoreFolder));
        string aside = ShellText.Quote(facts.PathOf(StoreSwap.AsideName(facts, $"{Facts.StoreFolder}.damaged")));
        return facts.StorePlace == StorePlace.MountPoint ? $"umount {store} && rmdir {store}" : $"mv {store} {aside}";
    }

    /// <summary>The member with the newest start mark of this server, if this disk has not drawn that mark.</summary>
    private static MemberAnswer? WitnessOfNewerCopy(Facts facts)
    {
        string key = Notes.Start + facts.Name;
        MemberAnswer? newest = facts.Survey.All.Where(a => facts.IsOurs(a) && a.Notes.ContainsKey(key)).MaxBy(a => a.Notes[key].Revision);
        return facts.Record.MarksAfter > 0 && newest?.Notes[key] is { } mark && mark.Revision > facts.Record.MarksAfter
            && StartMarks.IsOlderCopy(mark.Text, facts.Record.Marks) ? newest : null;
    }

    private static bool IsRemoved(Facts facts) => facts.Quorum is { } store && facts.Record.Member > 0
        && (store.Members.All(m => m.Id != facts.Record.Member)
            || (facts.Record is { Seed: not null, HasRun: false } && store.Note(Notes.Removed + facts.Name) is not null));

    /// <summary>Updates the record from the member's answers. Only a quorum proves that a server has left or moved.</summary>
    private static SaveRecord? Remember(Facts facts, MemberAnswer own)
    {
        MachineRecord record = facts.Record;
        IEnumerable<KnownServer> listed = (facts.Quorum ?? own).Servers;
        KnownServer[] servers = [.. (facts.Quorum is null ? record.Servers.Concat(listed) : listed.Concat(
            record.Servers.Where(s => s.Name == facts.Name))).DistinctBy(static s => s.Name).OrderBy(static s => s.Url,
                StringComparer.Ordinal)];
        KnownServer[] former = [.. record.Former.Where(f => f.Name == facts.Name || servers.All(s => s.Name != f.Name))];

        // A server may join a recovered store before that has the note of its new epoch.
        ClusterEpoch epoch = record.Seed is not null && own.Epoch.Number > record.Epoch.Number ? own.Epoch : record.Epoch;
        if ((own.Store, own.Id, epoch) == (record.Store, record.Member, record.Epoch) && servers.SequenceEqual(record.Servers)
            && former.SequenceEqual(record.Former))
        {
            return null;
        }

        bool isReplacedByHand = record.Store > 0 && record.Store != own.Store;
        return new SaveRecord(record with
        {
            Epoch = epoch,
            Store = own.Store,
            Member = own.Id,
            Servers = servers,
            Former = former,
            MarksAfter = isReplacedByHand ? 0 : record.MarksAfter,
        });
    }

    private Step BeforeStart(Facts facts)
    {
        MachineRecord record = facts.Record;
        bool isAlone = !record.HasPeers() && machineMark is null;
        bool hadStore = record.HasRun || record.Marks.Count > 0 || record.Replaces is not null;
        if (facts.IsStoreEmpty && (record.HasRun || (isAlone && hadStore)))
        {
            return new Refuse($"{facts.PathOf(Facts.StoreFolder)} held this server's store, and is empty now",
                "is its disk mounted? If the store is lost: unmount that folder or move it away, and start again to see the way back");
        }

        if (facts.IsLogCut && record.IsOnlyMember())
        {
            // The store would give out the revisions of the lost writes again, and the nodes' watches would miss those changes.
            return new Refuse("a recovery has cut the store's log, and has not finished",
                $"kapell recover --lost={Recovery.LastWrites} --data-dir {ShellText.Quote(facts.DataDir)}; if the store does not start "
                    + $"even then, {SetAside(facts)}, and kapell up shows the way on. Keep the volumes");
        }

        if (!facts.HasStore && isAlone)
        {
            // An empty cluster would stop all containers, and its backups would replace those of the lost one.
            return !hadStore ? new StartMember() : new Refuse($"the cluster's store {facts.PathOf(Facts.StoreFolder)} is missing",
                $"is its disk mounted? If the store is lost: kapell restore --at now --data-dir {ShellText.Quote(facts.DataDir)}. "
                    + "Without a backup: use an empty --data-dir; for a named cluster, kapell reset NAME or kapell delete NAME");
        }

        if (!facts.HasStore && (record.Seed is null || record.HasRun))
        {
            return new Refuse($"this machine was a server of a cluster, and {facts.DataDir} holds no store",
                $"is its disk mounted? If it is lost: {Joining.Invite}. Without another server: kapell restore --at now. "
                    + "For a new cluster: use an empty --data-dir"
                    + (machineMark is null ? "" : $", and rm {machineMark}"));
        }

        if (IsJustRestored(record))
        {
            return Restoration.Refusal(facts.Survey, $"move {facts.PathOf(Facts.StoreFolder)} away; then ") ?? (Step)new StartMember();
        }

        // A learner has no member list, so at the former address of another server only its id gives it away.
        if (record.HasPeers()
            && facts.Survey.Others.FirstOrDefault(
                a => a.Name == facts.Name || (a.Store, a.Id) == (record.Store, record.Member)) is { } twin)
        {
            return Joining.Twin(facts, twin);
        }

        if (FollowRecovery(facts) is { } follow)
        {
            return follow;
        }

        if (record.HasPeers() && WitnessOfNewerCopy(facts) is { } witness)
        {
            return Rejoin(facts, witness.Store,
                $"the disk is an older copy: this server was started since ({witness.Note(Notes.Start + facts.Name)})");
        }

        return IsRemoved(facts) ? Joining.Removed(facts) : KeyFollower.CatchUp(facts) ?? (Step)new StartMember();
    }

    private Step WhileRunning(Facts facts)
    {
        if (facts.Survey.Own is { } answer && Remember(facts, answer) is { } save)
        {
            return save;
        }

        if (FollowRecovery(facts) is { } follow)
        {
            return follow;
        }

        if (facts.Record.HasPeers() && WitnessOfNewerCopy(facts) is { } witness)
        {
            return new Refuse($"a copy of this server's disk was started later ({witness.Note(Notes.Start + facts.Name)}), so this one "
                + $"stops",
                "make this machine another server: kapell invite --control-plane, with another --node-name and an empty --data-dir")
            {
                StopsPods = true,
            };
        }

        if (IsRemoved(facts))
        {
            return Joining.Removed(facts);
        }

        if (facts.Quorum is not { } store)
        {
            return AwaitQuorum(facts);
        }

        // A member at a new address cannot answer yet: its peers must learn the address first.
        if (store.Members.FirstOrDefault(m => m.Id == facts.Record.Member) is { } self && self.PeerUrl != facts.PeerUrl)
        {
            return new MoveMember(store.Url, self.Id, facts.PeerUrl);
        }

        return facts.Survey.Own is { } own ? Claim(facts, own, store) : AwaitQuorum(facts);
    }

    /// <summary>Writes the epoch of a new store, then a start mark, which makes all other copies of this disk stale.</summary>
    private Step Claim(Facts facts, MemberAnswer own, MemberAnswer store)
    {
        MachineRecord record = facts.Record;
        if (store.Members.Count == 1 && store.Note(Notes.Removed + facts.Name) is not null)
        {
            // Its removal was interrupted, and it is the last one left.
            return new WriteNotes(store.Url, (Notes.Removed + facts.Name, null));
        }

        if (record.Seed is null && record.Epoch != ClusterEpoch.First && store.Epoch != record.Epoch)
        {
            string? replaces = record.Replaces is null ? null : $"{MemberAnswer.Hex(store.Store)}\n{record.Replaces}";
            return new WriteNotes(store.Url, (Notes.Epoch, record.Epoch.ToString()), (Notes.Replaces, replaces));
        }

        // The disk comes first: with the mark only in etcd, a crash here would make this disk look like a stale copy.
        if (_markedTerm != store.Term)
        {
            _markedTerm = store.Term;
            string mark = StartMarks.Draw(facts.Random, new Uri(facts.PeerUrl).Host, facts.Now);
            return new SaveRecord(record with { Marks = StartMarks.With(mark, record.Marks) });
        }

        string key = Notes.Start + facts.Name;
        if (store.Note(key) != record.Marks[0])
        {
            return new WriteNotes(store.Url, (key, record.Marks[0])).IfUnchanged(store, key);
        }

        if (own.Note(key) != record.Marks[0])
        {
            return new Wait("this server's store is catching up with the others", "see kapell logs etcd", null);
        }

        if (!record.HasRun || record.MarksAfter == 0)
        {
            return new SaveRecord(record with { HasRun = true, MarksAfter = own.Notes[key].Revision });
        }

        _wasReady = true;
        return new Done();
    }

    private Wait AwaitQuorum(Facts facts)
    {
        if (ClusterStatus.OutdatedKeys(facts) is { } outdated)
        {
            return new Wait(outdated.Why, outdated.Next, null); // no refusal: another cluster may have those addresses for a while
        }

        if (facts.Record.Servers.Count > 1)
        {
            IEnumerable<string> lines = ServerReport.Of(facts).Lines.Concat(ClusterStatus.OtherStores(facts));
            return new Wait($"waits for other servers: {string.Join("; ", lines)}",
                "start the other servers. If they run, kapell logs etcd says why this one does not follow, as for a full disk", null);
        }

        return new Wait($"etcd is not ready after {startLimit.TotalSeconds:0} s", "see kapell logs etcd", _wasReady ? null : startLimit);
    }
}
