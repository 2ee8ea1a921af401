using System.Runtime.Versioning;
using Kapell.Base;
using Kapell.Client;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Restoring;
using Kapell.Machinery;
using Kapell.Storage;

namespace Kapell.Cluster.Migration;

internal sealed record MigrationOptions(
    IReadOnlyList<string> Skipped, IReadOnlyList<string> InPlace, bool KeepsAddresses, string Image, TimeSpan Timeout, bool IsDryRun,
    bool DropsGuards);

internal enum MigrationOutcome
{
    Done,

    /// <summary>Nothing was moved, because the folder records a finished migration from another source.</summary>
    AnotherIsDone,

    /// <summary>The user must exchange the cluster that runs on this machine, and then repeat the command.</summary>
    Paused,
}

/// <summary>
/// Takes a migration through its <see cref="MigrationStage"/>s. A stage is recorded before its first change. One cluster's
/// <see cref="PodFence"/> is lifted only after the other's is raised and drained, so the same pods never run in both.
/// </summary>
/// <param name="target">Null if Kapell does not run, as while the source occupies this machine.</param>
[SupportedOSPlatform("linux")]
internal sealed class ClusterMigration(
    ClusterLayout layout, KubeClient source, KubeClient? target, MigrationOptions options, TimeProvider time, Action<string> say)
{
    private readonly MigrationRecord _record = new(layout);
    private readonly VolumeCopies _copies = new(layout.Volumes, options.Timeout, say);
    private readonly Polling _polling = new(time, options.Timeout) { Interval = TimeSpan.FromMilliseconds(500) };

    /// <summary>The name of this server's node, if there is a target.</summary>
    public required string? Node { get; init; }

    /// <summary>Says what will happen, and throws unless the user agrees.</summary>
    public required Action<string> Confirm { get; init; }

    private string ReportFile => Path.Combine(layout.DataDir, "migration", "report.txt");

    public async Task<MigrationOutcome> RunAsync(CancellationToken stopping)
    {
        if (_record.Stage > MigrationStage.Done)
        {
            throw new UpException("a migration is being undone", "finish that with --undo");
        }

        if (_record.Stage == MigrationStage.Done)
        {
            _record.DeleteObjects();
            say($"a migration into this cluster has finished: see {ReportFile}. Before another one, delete that file's folder");
            return await ReachesAnotherAsync(stopping) ? MigrationOutcome.AnotherIsDone : MigrationOutcome.Done;
        }

        MigrationPlan plan = await PlanAsync(stopping);
        if (options.IsDryRun)
        {
            return MigrationOutcome.Done;
        }

        if (_record.Stage <= MigrationStage.Saving)
        {
            plan = await SaveAsync(plan, stopping);
        }

        if (target is null)
        {
            say("everything is saved, and the old cluster's pods are stopped. If it runs on this machine, shut it down now");
            say($"  next: kapell up --detach --service-cidr {TargetCheck.ServiceRangeOf(plan)} "
                + $"--data-dir {ShellText.Quote(layout.DataDir)}");
            say("  and then the same command again");
            return MigrationOutcome.Paused;
        }

        await RequireStoppedSourceAsync(plan, stopping);
        await ImportAsync(target, plan, stopping);
        return MigrationOutcome.Done;
    }

    public async Task<MigrationOutcome> UndoAsync(CancellationToken stopping)
    {
        if (_record.Stage == MigrationStage.Planning)
        {
            throw new UpException($"{layout.DataDir} has no migration to undo", "name the new cluster's folder with --data-dir");
        }

        if (_record.Stage is >= MigrationStage.Creating and <= MigrationStage.Withdrawing)
        {
            KubeClient running = target ?? throw new UpException("Kapell does not run, so its pods cannot be stopped for good",
                "kapell up --detach, then the same command again");
            HashSet<string> spaces = [.. (await running.ListAsync(Resources.Namespaces, "", stopping)).Items
                .Where(static space => !space.IsDeleting).Select(static space => space.Name).Intersect(_record.Namespaces)];
            bool Stops(KubeObject pod) => spaces.Contains(pod.Namespace) && (PodFence.HasController(pod) || PodFence.ClaimsOf(pod).Any());
            await FenceOf(running).ListStoppableAsync(Stops, stopping);
            Confirm($"This stops all pods here in {string.Join(", ", spaces)}. What they wrote since the move is not copied back.");
            _record.Enter(MigrationStage.Withdrawing);
            await FenceOf(running).RaiseAsync(spaces, stopping);
            await FenceOf(running).DrainAsync(Stops, stopping);
            say($"these namespaces admit no pods here while they have the ResourceQuota {PodFence.Name}");
        }

        _record.Enter(MigrationStage.Returning);
        if (await TryIdentifySourceAsync(stopping) != _record.Source)
        {
            say($"no moved pod runs here, but the old cluster does not answer at {source.Config.Server}");
            say("  next: start it (on this machine: after kapell down), then the same command again");
            return MigrationOutcome.Paused;
        }

        await FenceOf(source).LiftAsync(stopping);
        await RemoveReadersAsync(stopping);
        _copies.Discard();
        _record.Delete();
        say("the old cluster starts its pods again");
        return MigrationOutcome.Done;
    }

    // A cluster that is off should not cost the minute that a long list may take.
    private async Task<string> IdentifyAsync(KubeClient cluster, CancellationToken stopping)
    {
        using KubeClient impatient = new(cluster.Config with { Timeout = TimeSpan.FromSeconds(10) }, time);
        return (await impatient.GetAsync(Resources.Namespaces, new ObjectKey("", "kube-system"), stopping)).Uid;
    }

    private static void RefuseObstacles(MigrationPlan plan)
    {
        if (plan.Obstacles.Count > 0)
        {
            throw new UpException(plan.Obstacles[0], "settle that, and run the command again");
        }
    }

    private PodFence FenceOf(KubeClient cluster) => new(cluster, _record.Id, _polling, say) { RefusesJobs = cluster == source };

    /// <returns>Null if the source is down. On the same machine, Kapell may answer at its address, and refuse its credentials.</returns>
    private async Task<string?> TryIdentifySourceAsync(CancellationToken stopping)
    {
        try
        {
            return await IdentifyAsync(source, stopping);
        }
        catch (Exception e) when (Polling.IsTransient(e, stopping))
        {
            return null;
        }
    }

    /// <summary>True if the kubeconfig leads to a cluster that is neither this migration's source nor its target.</summary>
    private async Task<bool> ReachesAnotherAsync(CancellationToken stopping) => await TryIdentifySourceAsync(stopping) is { } found
        && found != _record.Source && (target is null || found != await IdentifyAsync(target, stopping));

    private async Task<MigrationPlan> PlanAsync(CancellationToken stopping)
    {
        bool readsSource = _record.Stage <= MigrationStage.Saving;
        _record.Source ??= await IdentifyAsync(source, stopping);
        if (readsSource ? await IdentifyAsync(source, stopping) != _record.Source : await ReachesAnotherAsync(stopping))
        {
            throw new UpException("a migration from another cluster is under way", "finish or undo it with that cluster's kubeconfig");
        }

        if (target is not null && await IdentifyAsync(target, stopping) == _record.Source)
        {
            throw new UpException("--from names this server's own cluster", "give the old cluster's kubeconfig");
        }

        List<BackupObject>? saved = _record.Stage == MigrationStage.Planning ? null : SourceObjects.Load(_record);
        List<BackupObject> all = readsSource ? await SourceObjects.ReadAsync(source, saved, say, stopping) : saved!;
        HashSet<string> known = [.. all.Select(MigrationPlan.PathOf)];
        IEnumerable<string> named = options.Skipped.Except(_record.Skipped).Select(static s => s.Contains('/') ? s : $"namespaces/{s}")
            .Concat(options.InPlace.Select(static volume => $"persistentvolumes/{volume}"));
        if (named.FirstOrDefault(path => !known.Contains(path)) is { } unknown)
        {
            throw new UpException($"the old cluster has no {unknown}", "--dry-run shows the names");
        }

        _record.Skipped.UnionWith(options.Skipped);
        _record.InPlace.UnionWith(options.InPlace);
        MigrationPlan plan = new(all, _record.Skipped, _record.InPlace);
        if (!options.DropsGuards && _record.Stage <= MigrationStage.Saved)
        {
            string classes = new KeptFlags(layout).Setting("ingress-class") ?? "";
            plan.Obstacles.AddRange(plan.LostGuards(classes.Split(',', StringSplitOptions.RemoveEmptyEntries))
                .Select(static guard => guard + ". Then add --drop-ingress-guards"));
        }

        if (readsSource || options.IsDryRun)
        {
            plan.Describe(namesAll: options.IsDryRun).ToList().ForEach(say);
            say($"Services keep their addresses in a cluster with --service-cidr {TargetCheck.ServiceRangeOf(plan)}");
        }

        RefuseObstacles(plan);
        if (readsSource)
        {
            await CheckTargetAsync(plan, stopping);
        }

        return plan;
    }

    private async Task<List<string>> CheckTargetAsync(MigrationPlan plan, CancellationToken stopping)
    {
        if (plan.Volumes.Select(volume => _copies.PathOf(volume.Name)).FirstOrDefault(Path.Exists) is { } taken)
        {
            throw new UpException($"{taken} exists already", "move into a new cluster, or move that folder away");
        }

        return target is null ? [] : await TargetCheck.RunAsync(target, plan, options.KeepsAddresses, stopping);
    }

    /// <returns>The plan for the objects as they are after the pods have stopped.</returns>
    private async Task<MigrationPlan> SaveAsync(MigrationPlan plan, CancellationToken stopping)
    {
        Confirm($"This stops the old cluster's pods in {string.Join(", ", plan.Namespaces)}. Their emptyDir and ephemeral volumes are "
            + "lost, as in a drain. --undo starts them again.");
        SourceObjects.Save(_record, plan.All);
        _record.Enter(MigrationStage.Saving);

        // The readers start first: a missing image or a full disk then costs no downtime, and the webhooks for pods still answer.
        VolumeReaders readers = new(source, _record.Id, _polling, time);
        await readers.StartAsync(plan.Volumes, options.Image, stopping);
        await _copies.CheckAsync(readers, plan.Volumes, stopping);
        await FenceOf(source).RaiseAsync(plan.Namespaces, stopping);
        await FenceOf(source).DrainAsync(plan.Stops, stopping);

        plan = new MigrationPlan(await SourceObjects.ReadAsync(source, plan.All, say, stopping), _record.Skipped, _record.InPlace);
        RefuseObstacles(plan);
        await readers.StartAsync(plan.Volumes, options.Image, stopping);
        foreach (SourceVolume volume in plan.Volumes)
        {
            await _copies.CopyAsync(readers, volume, stopping);
        }

        if (await WhyRunningAsync(plan, stopping) is { } why)
        {
            throw new UpException($"the old cluster has changed during the copy: {why}", "run the same command again");
        }

        SourceObjects.Save(_record, plan.All);
        _record.Enter(MigrationStage.Saved);
        await RemoveReadersAsync(stopping);
        return plan;
    }

    private async Task RemoveReadersAsync(CancellationToken stopping)
    {
        try
        {
            await new VolumeReaders(source, _record.Id, _polling, time).RemoveAsync(stopping);
        }
        catch (StatusException e)
        {
            say($"warning: the namespace {VolumeReaders.Namespace} stays in the old cluster: {e.Message}"); // a stopped webhook may refuse
        }
    }

    /// <returns>Null if the source is fenced and drained.</returns>
    private async Task<string?> WhyRunningAsync(MigrationPlan plan, CancellationToken stopping)
    {
        if (plan.Namespaces.Except(await FenceOf(source).FencedAsync(stopping)).FirstOrDefault() is { } open)
        {
            return $"the namespace {open} admits pods";
        }

        KubeList pods = await source.ListAsync(Resources.Pods, "", stopping);
        return pods.Items.Where(PodFence.IsLive).FirstOrDefault(plan.Stops) is { } pod ? $"the pod {pod.Key} runs" : null;
    }

    private async Task RequireStoppedSourceAsync(MigrationPlan plan, CancellationToken stopping)
    {
        if (await TryIdentifySourceAsync(stopping) != _record.Source)
        {
            Confirm("The old cluster does not answer. Go on only if its quotas kapell-migrate have stayed since the copy: otherwise the "
                + "copy is stale, and shared storage gets two writers.");
        }
        else if (await WhyRunningAsync(plan, stopping) is { } why)
        {
            throw new UpException($"the old cluster was resumed after the copy: {why}", "run the command with --undo, and begin anew");
        }
    }

    private async Task ImportAsync(KubeClient live, MigrationPlan plan, CancellationToken stopping)
    {
        if (_record.Stage == MigrationStage.Saved)
        {
            _record.Existing.UnionWith(await CheckTargetAsync(plan, stopping));
            _record.Namespaces.UnionWith(plan.Namespaces);
        }

        if (_record.Stage < MigrationStage.Starting)
        {
            MovedObject moved = new(Node!, plan.Volumes.ToDictionary(v => v.Name, v => _copies.PathOf(v.Name)), options.KeepsAddresses);
            ObjectImport import = new(live, plan, moved, _record.Existing, _polling, say);
            if (_record.Stage < MigrationStage.Guarding)
            {
                _record.Enter(MigrationStage.Creating);
                say("creating the objects");
                await import.CreateNamespacesAsync(stopping);
                await FenceOf(live).RaiseAsync(plan.Namespaces, stopping);
                plan.Volumes.ForEach(volume => _copies.Install(volume.Name));
                await import.CreateContentAsync(stopping);
            }

            _record.Enter(MigrationStage.Guarding);
            await import.CreateGuardsAsync(stopping);
            _record.Enter(MigrationStage.Starting);
        }

        await FenceOf(live).LiftAsync(stopping);
        List<string> kept = [.. _record.Existing.Select(static path => $"{path} existed here, and is not changed")];
        DurableFile.WriteText(ReportFile, string.Join('\n', [.. plan.Describe(namesAll: true), .. kept, ""]));
        _copies.Discard();
        _record.Enter(MigrationStage.Done);
        _record.DeleteObjects();
        kept.ForEach(say);
        say($"moved and compared {CountedNoun.Of(plan.Moving.Count - kept.Count, "object")} and "
            + $"{CountedNoun.Of(plan.Volumes.Count, "volume")}; {ReportFile} names them, and the {plan.LeftOut.Count} left out");
        say("  next: the pods are starting; kapell why lists what does not work yet");
    }
}
