using System.Runtime.Versioning;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Client;
using Kapell.Cluster.Backups;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Objects;
using Kapell.Component;
using Kapell.Kubelet.LocalPath;
using Kapell.Kubelet.Trees;
using Kapell.Lifecycle;
using Kapell.Machinery;

namespace Kapell.Cluster.Volumes;

/// <summary>Moves local-path volumes to other nodes: from their node if it lives, else from this server's newest copy.</summary>
/// <param name="limit">See <see cref="HeldClaims"/>.</param>
[SupportedOSPlatform("linux")]
internal sealed class VolumeMover(KubeClient client, ClusterLayout layout, TimeSpan limit, TimeProvider time, TextWriter output)
{
    private static readonly TimeSpan MeasureMax = TimeSpan.FromMinutes(5);

    private readonly NodeVolumes _nodes = new(client, layout, time);
    private readonly LostNodes _lost = new(client, layout, time);
    private readonly List<VolumeMove> _planned = [];

    /// <summary>The node of this server.</summary>
    public required string Server { get; init; }

    /// <summary>The node that is being removed. Only such a node counts as lost, because another may come back with newer files.</summary>
    public string? Leaving { get; init; }

    /// <summary>True lets a lost claim without a copy start empty. One that its owner has left out of the backups always may.</summary>
    public bool AllowsEmpty { get; init; }

    /// <summary>Is told every few seconds how far a copy has come.</summary>
    public Action<string>? Progress { get; init; }

    /// <summary>The nodes of a named cluster have their volumes in one folder.</summary>
    private bool SharesFolder => File.Exists(layout.NameFile);

    /// <summary>Checks a move, and changes nothing. The moves that were planned before count as done.</summary>
    /// <param name="target">Null chooses the node with the most room on which the pods can run.</param>
    /// <exception cref="UpException">The claims cannot move.</exception>
    public async Task<VolumeMove> PlanAsync(
        ClaimGroup group, IReadOnlyDictionary<LocalClaim, KubeObject> volumes, string? target, CancellationToken stopping)
    {
        Dictionary<LocalClaim, SavedCopy> copies = [];
        if (target is not null && group.Claims.All(claim => claim.Node == target))
        {
            RefuseHalfRestored(group.Claims, volumes);
            await RefuseMissingFoldersAsync(group.Claims.Where(claim => VolumeHold.Of(volumes[claim]) is not null), stopping);
            return new VolumeMove(group, target, copies);
        }

        if (group.IsEphemeral)
        {
            throw new UpException($"the claim {group} is deleted with its pod, and cannot move", "delete that pod");
        }

        CopyChoice choice = new(client, layout, _lost, time) { Server = Server, Progress = Progress };
        List<LocalClaim> lost = [];
        long bytes = 0;
        foreach (LocalClaim claim in group.Claims.Where(claim => claim.Node != target))
        {
            if (!claim.IsProvisioned)
            {
                throw new UpException($"{claim} is not of the storage class local-path, and cannot move", "copy its files by hand");
            }

            if (await _lost.IsLostAsync(claim, Leaving, stopping))
            {
                lost.Add(claim);
            }
            else if (await _nodes.LookAsync(claim, stopping) == VolumeContent.Missing)
            {
                await RequireFolderOnAsync(target, claim, stopping);
                copies[claim] = SavedCopy.Restored;
            }
            else if (!SharesFolder)
            {
                bytes += (await _nodes.MeasureAsync(claim, MeasureMax, stopping)).Bytes;
            }
        }

        RefuseHalfRestored(group.Claims.Except(lost), volumes);
        foreach ((LocalClaim claim, SavedCopy copy) in await choice.FindAsync(lost, volumes, group, AllowsEmpty, stopping))
        {
            copies[claim] = copy;
            bytes += copy.Measure(stopping);
        }

        await HeldClaims.RefuseDoomedAsync(client, group.Claims.Where(claim => !_lost.Contains(claim.Node)), stopping);
        await RefuseFixedPodsAsync(group, target, stopping);
        List<PlacedCopy> newer = await choice.FindNewerAsync(copies.Where(c => _lost.Contains(c.Key.Node)).ToDictionary(),
            Server, stopping);
        VolumeMove move = new(group, Server, copies) { Bytes = bytes, NewerElsewhere = newer, Doubts = choice.Doubts };
        target ??= choice.Keepers.Values.FirstOrDefault();
        if (choice.Keepers.FirstOrDefault(kept => kept.Value != target) is ({ } stray, string keeper))
        {
            throw new UpException($"only {keeper} has files of {stray.Name}", choice.Keepers.Values.Distinct().Count() == 1
                ? $"move it to {keeper} first" : $"copy volumes/{stray.Volume} from there to {target}, and delete it on {keeper}");
        }

        Dictionary<LocalClaim, KubeObject> sent = group.Claims.Except(move.InPlace).ToDictionary(static c => c, c => volumes[c]);
        move = move with { Target = await ChooseAsync(move, sent, target, stopping) };
        long all = _planned.Where(m => m.Target == move.Target).Append(move).Sum(static m => m.Bytes);
        move = move with { Erasure = await _nodes.FindErasureAsync(move.Target, all, stopping) };
        _planned.Add(move);
        return move;
    }

    /// <summary>Stops the pods, copies the files, and ties the volumes to the target. After a failure, the pods start as before.</summary>
    /// <returns>Waits until the pods are ready again.</returns>
    public async Task<Func<CancellationToken, Task>> RunAsync(VolumeMove move, string scratch, CancellationToken stopping)
    {
        HashSet<string> lostNodes = [.. move.Copies.Keys.Select(static claim => claim.Node).Where(_lost.Contains)];
        foreach (string node in lostNodes)
        {
            await _lost.RefuseIfBackAsync(node, stopping);
        }

        HeldClaims held = new(client, _nodes, move.Group, limit, time)
        {
            LostNodes = lostNodes,
            Receiver = SharesFolder ? null : move.Target,
            InPlace = move.InPlace,
            ReplacesFiles = move.Copies.Count == move.Group.Claims.Count,
        };
        LocalClaim[] moving = [.. move.Group.Claims.Where(claim => claim.Node != move.Target)];
        try
        {
            await (moving.Length > 0 ? held.HoldAsync(stopping) : held.TakeOverAsync(stopping));
            foreach (LocalClaim claim in SharesFolder ? [] : moving.Except(move.InPlace))
            {
                await CopyAsync(claim, move, held.Id, scratch, stopping);
            }
        }
        catch (Exception e)
        {
            await held.GiveUpAsync();
            if (e is UpException || stopping.IsCancellationRequested)
            {
                throw;
            }

            string reason = e is OperationCanceledException ? "a node has stopped answering" : Polling.Reason(e);
            throw new UpException($"nothing of {move.Group} has moved: {reason}", "mend that, and run the same command again. If the disk "
                + "of its node has failed, run kapell down there; kapell remove NODE --move-volumes then takes the newest copies");
        }

        await held.ReleaseAsync(move.Target, CancellationToken.None);
        output.WriteLine(VisibleText.Line($"{move.Group}: on {move.Target}"));
        try
        {
            foreach (LocalClaim claim in SharesFolder ? [] : moving.Where(claim => !lostNodes.Contains(claim.Node)))
            {
                await held.ForgetOldCopyAsync(claim, stopping);
            }
        }
        catch (UpException e)
        {
            output.WriteLine(VisibleText.Line($"warning: {e.Why}; {e.NextStep}"));
        }

        return held.AwaitPodsAsync;
    }

    private static void RefuseHalfRestored(IEnumerable<LocalClaim> claims, IReadOnlyDictionary<LocalClaim, KubeObject> volumes)
    {
        foreach (LocalClaim claim in claims)
        {
            HeldClaims.RefuseHalfRestored(claim, volumes[claim]);
        }
    }

    /// <summary>The pods that a planned move brings to its target. A workload that is scaled to 0 brings none.</summary>
    private static IEnumerable<KubeObject> PodsAfter(VolumeMove move)
    {
        foreach (KubeObject pod in move.Group.Pods.Count == 0 ? [] : Successors.Of(move.Group).Where(static pod => !pod.IsDeleting))
        {
            JsonObject moved = pod.ToNode();
            moved.ObjectOrNew("spec")["nodeName"] = move.Target;
            yield return KubeObject.From(moved);
        }
    }

    /// <summary>A cluster that was restored to the middle of a move must not call it off, because the files may have left since.</summary>
    private async Task RefuseMissingFoldersAsync(IEnumerable<LocalClaim> held, CancellationToken stopping)
    {
        foreach (LocalClaim claim in held)
        {
            bool answers = (await _lost.AskAsync(claim.Node, stopping)).Disk is not null;
            if (answers && await _nodes.LookAsync(claim, stopping) == VolumeContent.Missing)
            {
                await RequireFolderOnAsync(claim.Node, claim, stopping);
            }
        }
    }

    /// <summary>A cluster that was restored to before a move looks for the volume on its former node.</summary>
    /// <exception cref="UpException">The target has no files of a claim whose own folder is missing.</exception>
    private async Task RequireFolderOnAsync(string? target, LocalClaim claim, CancellationToken stopping)
    {
        List<string> keepers = await _lost.FindFoldersAsync(claim, stopping);
        if (target is null || !keepers.Contains(target))
        {
            throw new UpException($"the folder of {claim} is missing",
                string.Concat(keepers.Select(node => $"kapell volumes move {claim.Name} {node} takes the folder that is there; or "))
                    + $"kapell volumes restore {claim.Name} takes its newest copy");
        }
    }

    private async Task CopyAsync(LocalClaim claim, VolumeMove move, string hold, string scratch, CancellationToken stopping)
    {
        Task<string?> FillAsync(IEnumerable<TreeEntry> entries) => _nodes.FillAsync(claim with { Node = move.Target },
            new VolumeProgress(time, Progress).Follow("moving " + claim.Name, entries, stopping), hold, stopping);

        if (move.Copies.TryGetValue(claim, out SavedCopy? copy) && copy.LeftOn is null)
        {
            if (await FillAsync(copy.Read(scratch)) is { } flaw)
            {
                output.WriteLine(VisibleText.Line($"warning: {claim.Name} differs from its original: {flaw}"));
            }

            return;
        }

        string? difference = null;
        void Fill(IEnumerable<TreeEntry> entries) => difference = FillAsync(entries).GetAwaiter().GetResult();
        if (copy?.LeftOn is var (node, kept))
        {
            await _nodes.ReadKeptAsync(node, kept.Deleted, Fill, stopping);
        }
        else
        {
            await _nodes.CopyAsync([claim], known: [], mayFillDisk: true, Fill, stopping);
        }

        if (difference is not null)
        {
            throw new IOException($"the copy of {claim.Name} differs: {difference}");
        }
    }

    /// <summary>Refuses the pods that would not come back on another node. Those of a lost node are gone anyway.</summary>
    private async Task RefuseFixedPodsAsync(ClaimGroup group, string? target, CancellationToken stopping)
    {
        IEnumerable<KubeObject> pods = group.Pods.Where(pod => pod.Spec.Text("nodeName") != target);
        foreach (KubeObject pod in pods.Where(static pod => !pod.IsDeleting && pod.Spec.Text("nodeName").Length > 0))
        {
            JsonElement owner = pod.Metadata.Items("ownerReferences").FirstOrDefault(static o => o.Bool("controller"));
            if (!_lost.Contains(pod.Spec.Text("nodeName")))
            {
                await HeldClaims.RefuseIrreplaceableAsync(client, pod, stopping);
            }

            if (Successors.TemplateOf(pod, group) is { } template && !template.Spec.Has("nodeName"))
            {
                continue;
            }

            GroupVersionResource? kind = owner.Text("kind") switch
            {
                "ReplicaSet" => Resources.ReplicaSets,
                "StatefulSet" => Resources.StatefulSets,
                "Job" => Resources.Jobs,
                _ => null,
            };
            if (kind is { } resource && await client.FindAsync(resource, new(pod.Namespace, owner.Text("name")), stopping) is { } workload
                && workload.Spec.Get("template", "spec").Text("nodeName") is { Length: > 0 } node)
            {
                throw new UpException($"the pod {pod.Key} can run only on {node}", "remove nodeName from its template first");
            }
        }
    }

    /// <param name="volumes">The group's volumes whose files must be sent.</param>
    private async Task<string> ChooseAsync(
        VolumeMove move, IReadOnlyDictionary<LocalClaim, KubeObject> volumes, string? target, CancellationToken stopping)
    {
        (ClaimGroup group, long bytes) = (move.Group, move.Bytes);
        IReadOnlyList<KubeObject> nodes = (await client.ListAsync(Resources.Nodes, "", stopping)).Items;
        IEnumerable<KubeObject> pods = (await client.ListAsync(Resources.Pods, "", stopping)).Items
            .Where(pod => !group.IsUsedBy(pod) && !_planned.Exists(earlier => earlier.Group.IsUsedBy(pod)))
            .Concat(_planned.SelectMany(PodsAfter));
        NodeFit fit = new(Successors.Of(group), pods, nodes) { Leaving = Leaving };
        List<string> refusals = [];
        List<(string Node, long Free)> choices = [];
        foreach (KubeObject node in nodes.Where(node => node.Name == target || (target is null && IsCandidate(node, group))))
        {
            string? why = fit.WhyNot(node);
            (VolumeUsage? disk, why) = why is null ? await _lost.AskAsync(node.Name, stopping) : (null, why);
            long planned = _planned.Where(m => m.Target == node.Name).Sum(static m => m.Bytes);
            if (disk is not null)
            {
                bool erasesSource = _planned.Append(move).SelectMany(static m => m.Copies.Values)
                    .Any(copy => copy.LeftOn is var (keeper, kept) && keeper == node.Name && kept.Room < planned + bytes);
                why = erasesSource || !CopyRoom.Fits(bytes, disk, planned) ? LacksRoom(move, node.Name)
                    : await FindForeignFolderAsync(volumes, node.Name, stopping);
            }

            if (why is null)
            {
                choices.Add((node.Name, disk!.DiskFree - planned));
            }
            else
            {
                refusals.Add($"{node.Name}: {why}");
            }
        }

        if (choices.Count == 0)
        {
            throw new UpException($"no node can take {group}: {string.Join("; ", refusals.Take(5).DefaultIfEmpty("there is none"))}",
                "mend that, or add a node with kapell invite; kubectl get nodes lists them. If a pod still has its workload's former "
                    + $"selector, scale that workload to 0 for the move. {ClaimGroup.ScalingCaveat}");
        }

        // Claims that no pod uses may still belong together, as a stopped StatefulSet's do, so those of a namespace get one node.
        bool HasRelative(string node) => group.Claims.Any(claim => claim.Node == node) || (group.Pods.Count == 0
            && _planned.Exists(m => m.Target == node && m.Group.Pods.Count == 0 && m.Group.Namespace == group.Namespace));
        return choices.MaxBy(choice => (fit.IsAwaitedOn(choice.Node), HasRelative(choice.Node), choice.Free)).Node;
    }

    /// <summary>An owner who makes room must not delete the folder that the move would read.</summary>
    private string LacksRoom(VolumeMove move, string node) => $"its disk has too little room for {move.Bytes >> 20} MiB" + string.Concat(
        from copy in move.Copies.Values
        where copy.LeftOn?.Node == node
        let folder = $"volumes/{DeletedVolumes.FolderName}/{copy.LeftOn!.Value.Folder.Deleted.Name}"
        select $" (keep {folder} there, which has the newest files"
            + (node == Server ? $"; renamed to volumes/{copy.Volume}, it is taken where it is)" : ")"));

    /// <summary>A node that has some of the claims, as after an interruption, may get the others.</summary>
    private bool IsCandidate(KubeObject node, ClaimGroup group) => node.Name != Leaving && !group.Claims.All(c => c.Node == node.Name);

    /// <summary>A folder that no move has left there may be the volume itself, on a disk that the nodes share.</summary>
    private async Task<string?> FindForeignFolderAsync(
        IReadOnlyDictionary<LocalClaim, KubeObject> volumes, string node, CancellationToken stopping)
    {
        foreach (LocalClaim claim in SharesFolder ? [] : volumes.Keys.Where(claim => claim.Node != node))
        {
            bool mayBeOwn = VolumeHold.Of(volumes[claim]) is not null || VolumeHold.HasOldCopyOn(volumes[claim], node);
            if (!mayBeOwn && await _nodes.LookAsync(claim with { Node = node }, stopping) == VolumeContent.Files)
            {
                return $"it has files in volumes/{claim.Volume} already, which you must move away if they are an old copy";
            }
        }

        return null;
    }
}
