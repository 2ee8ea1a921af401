using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Cluster.Backups;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Objects;
using Kapell.Component;
using Kapell.Core.Pods;
using Kapell.Kubelet.LocalPath;
using Kapell.Lifecycle;
using Kapell.Machinery;

namespace Kapell.Cluster.Volumes;

/// <summary>
/// One command's <see cref="VolumeHold"/> on some claims. Their pods are stopped meanwhile. Until <see cref="ReleaseAsync"/> names another
/// node, each volume stays where it was, so an interruption at any step loses nothing.
/// </summary>
/// <param name="limit">How long pods may take to end, and their successors to become ready.</param>
internal sealed class HeldClaims(KubeClient client, NodeVolumes nodes, ClaimGroup group, TimeSpan limit, TimeProvider time)
{
    private static readonly TimeSpan WriteMax = TimeSpan.FromSeconds(30), LookEvery = TimeSpan.FromMilliseconds(500);
    private static readonly TimeSpan SetsAsideWithin = TimeSpan.FromSeconds(15);

    /// <summary>The claims that this command has taken over from an unfinished restore, with that restore's command.</summary>
    private readonly Dictionary<LocalClaim, string> _halfRestored = [];
    private string[] _finishedBefore = []; // the UIDs of pods

    public string Id { get; } = Guid.NewGuid().ToString("n");

    /// <summary>The nodes that are lost. Their pods are deleted without waiting.</summary>
    public IReadOnlySet<string> LostNodes { get; init; } = new HashSet<string>();

    /// <summary>The node that is going to get copies of the claims. It sets them aside unless it gets the claims too.</summary>
    /// <remarks>Null if nothing is copied, as between nodes that share one folder.</remarks>
    public string? Receiver { get; init; }

    /// <summary>The claims whose files the <see cref="Receiver"/> had before, and must not set aside.</summary>
    public IReadOnlySet<LocalClaim> InPlace { get; init; } = new HashSet<LocalClaim>();

    /// <summary>True if all claims get the files of copies, so that an unfinished restore of them no longer matters.</summary>
    public bool ReplacesFiles { get; init; }

    /// <summary>See <see cref="VolumeHold.Restore"/>. Null if an interruption cannot leave files of different moments.</summary>
    public string? RestoreCommand { get; init; }

    /// <summary>True once this command has taken a claim over from an unfinished restore.</summary>
    public bool IsResumed => _halfRestored.Count > 0;

    /// <exception cref="UpException">A restore of the volume and its companions has not ended.</exception>
    public static void RefuseHalfRestored(LocalClaim claim, KubeObject volume)
    {
        if (VolumeHold.RestoreOf(volume) is { } command)
        {
            throw new UpException($"a restore of {claim.Name} has not ended, so its pod's claims may have files of different moments",
                $"{command}; to keep them as they are: kubectl annotate pv {claim.Volume} {VolumeHold.Restore}-");
        }
    }

    /// <exception cref="UpException">A hold would stop the pod, and it might not come back.</exception>
    public static async Task RefuseIrreplaceableAsync(KubeClient client, KubeObject pod, CancellationToken stopping)
    {
        JsonElement owner = pod.Metadata.Items("ownerReferences").FirstOrDefault(static owner => owner.Bool("controller"));
        string kind = owner.Text("kind");
        if (IsPlaced(pod) && !pod.IsDeleting && kind is "" or "Job")
        {
            throw kind == "Job"
                ? new UpException($"the pod {pod.Key} must stop, which may fail its Job", "wait until the Job has ended, or suspend it")
                : new UpException($"the pod {pod.Key} must stop, and no controller would create it again",
                    "delete it, run the same command again, and then create it anew");
        }

        if (kind == "StatefulSet" && pod.IsReady() && await FindUnreadyBeforeAsync(client, pod, owner.Text("name"), stopping) is { } first)
        {
            throw new UpException($"the pod {pod.Key} must stop, and its StatefulSet would create it again only once {first} is ready",
                $"kapell why pod/{first} --namespace {pod.Namespace}; or scale the StatefulSet to 0 for this command. "
                    + ClaimGroup.ScalingCaveat);
        }

        foreach (string name in IsPlaced(pod) && !pod.IsDeleting ? PodReferences.ClaimsOf(pod) : [])
        {
            KubeObject? claim = await client.FindAsync(Resources.PersistentVolumeClaims, new ObjectKey(pod.Namespace, name), stopping);
            RefuseDoomed(claim);
            if (claim?.Status.Text("phase") == "Lost")
            {
                throw new UpException($"the pod {pod.Key} must stop, and could not start again: its claim {name} has lost its volume",
                    $"with a TIME before the volume's deletion: kapell restore --at TIME --only {pod.Namespace}/pvc/{name}");
            }
        }
    }

    /// <exception cref="UpException">A claim is being deleted, so that it would end as soon as a hold stops its pod.</exception>
    public static async Task RefuseDoomedAsync(KubeClient client, IEnumerable<LocalClaim> claims, CancellationToken stopping)
    {
        foreach (LocalClaim claim in claims)
        {
            RefuseDoomed(await client.FindAsync(Resources.PersistentVolumeClaims, ClaimGroup.KeyOf(claim.Name), stopping));
        }
    }

    /// <summary>Holds the claims, also against an earlier command. Pods that run go on.</summary>
    public async Task TakeOverAsync(CancellationToken stopping)
    {
        foreach (LocalClaim claim in group.Claims)
        {
            string? oldCopy = Receiver == claim.Node || InPlace.Contains(claim) ? null : Receiver;
            if (!await TryTieAsync(claim, isOwn: static _ => true, claim.Node, Id, oldCopy, stopping))
            {
                throw TakenOver(claim);
            }
        }
    }

    /// <summary>Holds the claims, and returns once no pod uses them.</summary>
    public async Task HoldAsync(CancellationToken stopping)
    {
        await RefuseDoomedAsync(client, group.Claims.Where(claim => !LostNodes.Contains(claim.Node)), stopping);
        await TakeOverAsync(stopping);

        // A pod that comes later cannot mount the volumes. Deleting it too would never end if its owner names the node.
        KubeObject[] present = await group.ListPodsAsync(client, stopping);
        HashSet<string> first = [.. present.Where(IsPlaced).Select(static pod => pod.Uid)];
        _finishedBefore = [.. present.Where(ClaimGroup.HasFinished).Select(static pod => pod.Uid)];
        await UntilAsync($"the pods of {group} have not ended", "run the same command again, with a longer --timeout", async () =>
        {
            KubeObject[] left = [.. (await group.ListPodsAsync(client, stopping))
                .Where(pod => IsPlaced(pod) && (first.Contains(pod.Uid) || pod.Status.Text("phase") == "Running"))];
            await DeleteAsync(left, stopping);
            return left.Length > 0 ? $"{left[0].Name} is left" : await FindMountAsync(stopping);
        }, stopping);
    }

    /// <summary>Ties the claims to a node, and lets their pods start.</summary>
    public async Task ReleaseAsync(string node, CancellationToken stopping)
    {
        foreach (LocalClaim claim in group.Claims)
        {
            string? oldCopy = Receiver is null || claim.Node == node ? null : claim.Node;
            if (!await TryTieAsync(claim, isOwn: hold => hold == Id, node, hold: null, oldCopy, stopping))
            {
                throw TakenOver(claim);
            }
        }

        KubeObject[] pods = await group.ListPodsAsync(client, stopping);
        await DeleteAsync(pods.Where(pod => IsPlaced(pod) && pod.Spec.Text("nodeName") != node), stopping);
    }

    /// <summary>
    /// Takes a former node out of a volume's <see cref="VolumeHold.OldCopy"/> once it has set its folder aside. Otherwise a restore of this
    /// moment would make it do so again, although the volume may have moved back by then.
    /// </summary>
    /// <exception cref="UpException">The node still has the folder, or does not answer.</exception>
    public Task ForgetOldCopyAsync(LocalClaim former, CancellationToken stopping) =>
        new Polling(time, SetsAsideWithin).UntilAsync($"{former.Node} has not set its outdated folder of {former.Name} aside",
            "it does so when it answers again", async () =>
        {
            ObjectKey key = new("", former.Volume);
            if (await client.FindAsync(Resources.PersistentVolumes, key, stopping) is not { } volume
                || VolumeHold.Of(volume) is not null || !VolumeHold.HasOldCopyOn(volume, former.Node))
            {
                return null;
            }

            if (await nodes.LookAsync(former, stopping) != VolumeContent.Missing)
            {
                return "";
            }

            JsonObject changed = volume.ToNode();
            SetOldCopies(changed, [.. VolumeHold.OldCopiesOf(volume).Except([former.Node])]);
            await client.UpdateAsync(Resources.PersistentVolumes, key, changed, stopping);
            return null;
        }, stopping);

    /// <summary>Lets the pods start again on the claims that this command still holds, unless they were half restored before.</summary>
    public async Task GiveUpAsync()
    {
        foreach (LocalClaim claim in group.Claims.Except(_halfRestored.Keys))
        {
            _ = await TryTieAsync(claim, isOwn: hold => hold == Id, claim.Node, hold: null, oldCopy: null, CancellationToken.None);
        }
    }

    /// <summary>Waits until as many pods are ready as were before. For a lost node that is unknown, and one will do.</summary>
    public Task AwaitPodsAsync(CancellationToken stopping)
    {
        KubeObject[] owned = [.. group.Pods.Where(static pod => pod.Metadata.Items("ownerReferences").Any())];
        bool wasLost = group.Claims.Any(claim => LostNodes.Contains(claim.Node));
        int wanted = wasLost ? Math.Min(owned.Length, 1) : owned.Count(static pod => pod.IsReady() && !pod.IsDeleting);
        return UntilAsync($"the files of {group} are in place, but their pods are not ready",
            $"kapell why --namespace {group.Namespace} pod/NAME", async () =>
        {
            KubeObject[] pods = [.. (await group.ListPodsAsync(client, stopping)).ExceptBy(_finishedBefore, static pod => pod.Uid)];
            int well = pods.Count(static pod => (pod.IsReady() && !pod.IsDeleting) || pod.Status.Text("phase") == "Succeeded");
            return well >= wanted ? null : string.Join(", ", pods.Where(static pod => !pod.IsReady()).Select(static pod => pod.Name));
        }, stopping);
    }

    /// <returns>The first pod of an ordered StatefulSet that comes before <paramref name="pod"/> and is missing or not ready.</returns>
    private static async Task<string?> FindUnreadyBeforeAsync(KubeClient client, KubeObject pod, string owner, CancellationToken stopping)
    {
        KubeObject? set = await client.FindAsync(Resources.StatefulSets, new ObjectKey(pod.Namespace, owner), stopping);
        if (set is null || set.Spec.Text("podManagementPolicy") == "Parallel" || !long.TryParse(pod.Name.Split('-')[^1], out long own))
        {
            return null;
        }

        for (long ordinal = set.Spec.Get("ordinals").Long("start"); ordinal < own; ordinal++)
        {
            ObjectKey earlier = new(pod.Namespace, $"{owner}-{ordinal}");
            if ((await client.FindAsync(Resources.Pods, earlier, stopping))?.IsReady() != true)
            {
                return earlier.Name;
            }
        }

        return null;
    }

    private static void RefuseDoomed(KubeObject? claim)
    {
        if (claim is { IsDeleting: true })
        {
            throw new UpException($"the claim {claim.Key} is being deleted, and would end as soon as its pod stops",
                HarmfulPods.StepsToKeep(claim, "TIME") + ". TIME is any moment before the scaling");
        }
    }

    private static bool IsPlaced(KubeObject pod) => pod.Spec.Text("nodeName").Length > 0 && !ClaimGroup.HasFinished(pod);

    private static void SetOldCopies(JsonObject volume, string[] outdated)
    {
        JsonObject annotations = volume.ObjectOrNew("metadata").ObjectOrNew("annotations");
        annotations.Remove(VolumeHold.OldCopy);
        if (outdated.Length > 0)
        {
            annotations[VolumeHold.OldCopy] = string.Join(',', outdated);
        }
    }

    private void InheritRestore(LocalClaim claim, KubeObject volume)
    {
        if (!ReplacesFiles)
        {
            RefuseHalfRestored(claim, volume);
        }

        if (VolumeHold.RestoreOf(volume) is { } command)
        {
            _halfRestored[claim] = command;
        }
    }

    private static UpException TakenOver(LocalClaim claim) =>
        new($"another command has moved, held or deleted the claim {claim.Name} meanwhile", "kapell volumes shows where it is");

    private bool IsOnLostNode(KubeObject pod) => LostNodes.Contains(pod.Spec.Text("nodeName"));

    private Task UntilAsync(string what, string next, Func<Task<string?>> attempt, CancellationToken stopping) =>
        new Polling(time, limit) { Interval = LookEvery }.UntilAsync(what, next, attempt, stopping);

    /// <summary>A pod that was deleted by force still runs for a while.</summary>
    private async Task<string?> FindMountAsync(CancellationToken stopping)
    {
        foreach (LocalClaim claim in group.Claims.Where(claim => !LostNodes.Contains(claim.Node)))
        {
            if (await nodes.FindCompanionsAsync(claim, stopping) is not (_, []))
            {
                return $"{claim.Node} has {claim.Name} mounted";
            }
        }

        return null;
    }

    private async Task DeleteAsync(IEnumerable<KubeObject> pods, CancellationToken stopping)
    {
        foreach (KubeObject pod in pods.Where(pod => !pod.IsDeleting || IsOnLostNode(pod)))
        {
            try
            {
                DeleteOptions options = new() { PreconditionUid = pod.Uid, GracePeriodSeconds = IsOnLostNode(pod) ? 0 : null };
                await client.DeleteAsync(Resources.Pods, pod.Key, options, stopping);
            }
            catch (StatusException e) when (e.IsNotFound || e.IsConflict)
            {
                // The pod is gone, or replaced by one of the same name.
            }
        }
    }

    /// <summary>Changes a volume's node and hold. A write whose answer is lost counts once it shows.</summary>
    /// <param name="isOwn">Judges the volume's present hold.</param>
    /// <returns>False if the volume is no longer this command's to change.</returns>
    private async Task<bool> TryTieAsync(
        LocalClaim claim, Func<string?, bool> isOwn, string node, string? hold, string? oldCopy, CancellationToken stopping)
    {
        bool isTied = false;
        ObjectKey key = new("", claim.Volume);
        await new Polling(time, WriteMax).UntilAsync($"the volume of {claim.Name} cannot be changed",
            "run the same command again; until then, its pods may wait", async () =>
        {
            KubeObject? volume = await client.FindAsync(Resources.PersistentVolumes, key, stopping);
            string? home = volume is null ? null : LocalClaims.Of(volume)?.Node;
            isTied = volume is not null && (home, VolumeHold.Of(volume)) == (node, hold);
            if (volume is null || isTied || home != claim.Node || !isOwn(VolumeHold.Of(volume)))
            {
                return null;
            }

            JsonObject changed = volume.ToNode(), annotations = changed.ObjectOrNew("metadata").ObjectOrNew("annotations");
            annotations.Remove(VolumeHold.Restore);
            if (hold is not null)
            {
                InheritRestore(claim, volume);
                if ((RestoreCommand ?? _halfRestored.GetValueOrDefault(claim)) is { } command)
                {
                    annotations[VolumeHold.Restore] = command;
                }
            }

            changed.ObjectOrNew("spec")["nodeAffinity"] = VolumeHold.Affinity(node, hold);
            SetOldCopies(changed, [.. VolumeHold.OldCopiesOf(volume).Append(oldCopy).OfType<string>().Except([node])]);
            if (oldCopy == claim.Node && !LostNodes.Contains(claim.Node) && !InPlace.Contains(claim))
            {
                annotations[VolumeHold.MovedFrom] = $"{claim.Node} {KubeTime.Format(time.GetUtcNow())}";
            }

            await client.UpdateAsync(Resources.PersistentVolumes, key, changed, stopping);
            isTied = true;
            return null;
        }, stopping);
        return isTied;
    }
}
