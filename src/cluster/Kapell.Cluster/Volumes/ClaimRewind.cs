using System.Runtime.Versioning;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Client;
using Kapell.Cluster.Backups;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Objects;
using Kapell.Component;
using Kapell.Core.Volumes;
using Kapell.Kubelet.LocalPath;
using Kapell.Kubelet.Trees;
using Kapell.Lifecycle;
using Kapell.Machinery;

namespace Kapell.Cluster.Volumes;

/// <summary>Puts the files of copies into their own claims, or those of one into a new claim on the same node.</summary>
/// <param name="limit">See <see cref="HeldClaims"/>.</param>
[SupportedOSPlatform("linux")]
internal sealed class ClaimRewind(KubeClient client, ClusterLayout layout, TimeSpan limit, TimeProvider time, TextWriter output)
{
    /// <summary>The annotation of a new claim until it has its files.</summary>
    private const string Unfilled = "kapell.io/unfilled";

    private const string StayStopped = "The pods stay stopped, because their claims may lack their folders";

    private readonly NodeVolumes _nodes = new(client, layout, time);

    /// <inheritdoc cref="VolumeMover.Progress"/>
    public Action<string>? Progress { get; init; }

    /// <summary>The command line that finishes this restore after an interruption.</summary>
    public required string Command { get; init; }

    /// <summary>Checks that the claims' node can take files, and that their pods would come back.</summary>
    /// <param name="copies">Claims of one node.</param>
    /// <returns>The claims with their pods, whether the node then has room to keep the present files, and what else it erases.</returns>
    public async Task<(ClaimGroup Group, bool KeepsFiles, string? Erasure)> CheckAsync(
        IReadOnlyDictionary<LocalClaim, SavedCopy> copies, bool stopsPods, CancellationToken stopping)
    {
        LocalClaim claim = copies.Keys.First();
        bool keepsFiles;
        string? erasure;
        try
        {
            VolumeUsage usage = await _nodes.MeasureAsync(claim, limit, stopping);
            long bytes = copies.Values.Sum(copy => copy.Measure(stopping));
            keepsFiles = usage.DiskFree - bytes >= DeletedVolumeSweeper.ReserveOf(usage.DiskBytes);
            if (!CopyRoom.Fits(bytes, usage))
            {
                throw new UpException($"the disk of {claim.Node} has too little room for another {bytes >> 20} MiB", "make room there");
            }

            erasure = await _nodes.FindErasureAsync(claim.Node, bytes, stopping);
        }
        catch (Exception e) when (Polling.IsTransient(e, stopping))
        {
            throw new UpException($"{claim.Node} cannot take files: {Polling.Reason(e)}",
                $"start or upgrade {claim.Node}; if it is lost for good, kapell remove {claim.Node} --move-volumes comes first");
        }

        ClaimGroup group = new([.. copies.Keys], []);
        group = group with { Pods = [.. (await group.ListPodsAsync(client, stopping)).Where(static pod => !ClaimGroup.HasFinished(pod))] };
        await HeldClaims.RefuseDoomedAsync(client, stopsPods ? group.Claims : [], stopping);
        foreach (KubeObject pod in stopsPods ? group.Pods : [])
        {
            await HeldClaims.RefuseIrreplaceableAsync(client, pod, stopping);
        }

        if (stopsPods && await WhyNoRestartAsync(group, claim.Node, stopping) is { } why)
        {
            throw new UpException($"the pods of {claim.Name} could not start again on {claim.Node}: {why}",
                "mend that; or restore into a new claim with --to, which stops no pod");
        }

        return (group, keepsFiles, erasure);
    }

    /// <summary>Replaces the claims' files. Their node keeps the former ones among its <see cref="DeletedVolumes"/>.</summary>
    public async Task ReplaceAsync(
        ClaimGroup group, IReadOnlyDictionary<LocalClaim, SavedCopy> copies, string scratch, CancellationToken stopping)
    {
        HeldClaims held = new(client, _nodes, group, limit, time)
        {
            ReplacesFiles = true,
            RestoreCommand = group.Claims.Count > 1 ? Command : null,
        };

        // A node that has got all copies may put them in place, even if this command never hears of that.
        bool mayHaveChanged = false;
        try
        {
            await held.HoldAsync(stopping);
            await FillAsync(group.Claims, claim => copies[claim].Read(scratch), held.Id, () => mayHaveChanged = true, stopping);
        }
        catch (Exception e)
        {
            if ((!mayHaveChanged && !held.IsResumed) || group.Claims.Count == 1)
            {
                await held.GiveUpAsync();
            }
            else if (e is UpException fault)
            {
                throw new UpException($"{fault.Why}. {StayStopped}", fault.NextStep);
            }
            else
            {
                output.WriteLine(StayStopped);
            }

            throw;
        }

        await held.ReleaseAsync(group.Claims[0].Node, CancellationToken.None);
        await held.AwaitPodsAsync(stopping);
    }

    /// <summary>Creates a claim like another, with a copy's files. Its volume is held until then, so no pod starts on less.</summary>
    /// <param name="volume">The volume of <paramref name="original"/>.</param>
    public async Task CreateAsync(
        ObjectKey key, LocalClaim original, KubeObject volume, SavedCopy copy, string scratch, CancellationToken stopping)
    {
        KubeObject? existing = await client.FindAsync(Resources.PersistentVolumeClaims, key, stopping);
        if (existing is not null && !await IsUnfilledAsync(existing, stopping))
        {
            throw new UpException($"the claim {key} exists", "choose another name with --to"
                + (existing.Annotations.ContainsKey(Unfilled) ? "; or delete that claim, if an interrupted restore has left it" : ""));
        }

        KubeObject claim = existing
            ?? await client.CreateAsync(Resources.PersistentVolumeClaims, key.Namespace, NewClaim(key, volume), stopping);
        LocalClaim made = new($"{key}", claim.Spec.Text("volumeName"), original.Node, IsProvisioned: true);
        if (existing is null)
        {
            await client.CreateAsync(Resources.PersistentVolumes, "", NewVolume(made, claim, volume), stopping);
        }

        HeldClaims held = new(client, _nodes, new ClaimGroup([made], []), limit, time);
        await held.TakeOverAsync(stopping);
        try
        {
            await FillAsync([made], _ => copy.Read(scratch), held.Id, onSent: null, stopping);
        }
        catch (UpException e)
        {
            throw new UpException(e.Why, $"{e.NextStep}. Or delete the claim {key}, without whose files backups fail");
        }

        JsonObject filled = new() { ["metadata"] = new JsonObject { ["annotations"] = new JsonObject { [Unfilled] = null } } };
        await client.PatchAsync(Resources.PersistentVolumeClaims, key, PatchKind.Merge, filled, stopping);
        await held.ReleaseAsync(made.Node, CancellationToken.None);
    }

    /// <summary>
    /// True for the claim of an interrupted <see cref="CreateAsync"/>. Any user of the namespace can write a claim's annotation and name a
    /// foreign volume in it, so only the volume proves that.
    /// </summary>
    private async Task<bool> IsUnfilledAsync(KubeObject claim, CancellationToken stopping)
    {
        ObjectKey key = new("", claim.Spec.Text("volumeName"));
        return claim.Annotations.ContainsKey(Unfilled) && key.Name.Length > 0
            && await client.FindAsync(Resources.PersistentVolumes, key, stopping) is { } volume
            && volume.Spec.Get("claimRef").Text("uid") == claim.Uid && VolumeHold.Of(volume) is not null;
    }

    /// <returns>Null also if none of the pods has a node, because a restore then stops nothing.</returns>
    private async Task<string?> WhyNoRestartAsync(ClaimGroup group, string node, CancellationToken stopping)
    {
        KubeObject[] placed = [.. group.Pods.Where(pod => pod.Spec.Text("nodeName") == node && !pod.IsDeleting)];
        IReadOnlyList<KubeObject> nodes = (await client.ListAsync(Resources.Nodes, "", stopping)).Items;
        return placed.Length == 0 || nodes.FirstOrDefault(other => other.Name == node) is not { } own ? null
            : new NodeFit(placed, (await client.ListAsync(Resources.Pods, "", stopping)).Items, nodes).WhyNot(own);
    }

    private static JsonObject NewClaim(ObjectKey key, KubeObject like) => new()
    {
        ["metadata"] = new JsonObject { ["name"] = key.Name, ["annotations"] = new JsonObject { [Unfilled] = "true" } },
        ["spec"] = new JsonObject
        {
            ["volumeName"] = $"pvc-{Guid.NewGuid()}",
            ["storageClassName"] = like.Spec.Text("storageClassName"),
            ["accessModes"] = JsonNode.Parse(like.Spec.Get("accessModes").GetRawText()),
            ["resources"] = new JsonObject { ["requests"] = JsonNode.Parse(like.Spec.Get("capacity").GetRawText()) },
        },
    };

    private static JsonObject NewVolume(LocalClaim made, KubeObject claim, KubeObject like)
    {
        JsonObject spec = JsonNode.Parse(like.Spec.GetRawText())!.AsObject();
        spec["claimRef"] = new JsonObject { ["namespace"] = claim.Namespace, ["name"] = claim.Name, ["uid"] = claim.Uid };
        spec["nodeAffinity"] = VolumeHold.Affinity(made.Node, hold: "new");
        spec["local"] = new JsonObject { ["path"] = Path.Join(Path.GetDirectoryName(like.Spec.Get("local").Text("path")), made.Volume) };
        JsonObject annotations = new() { [VolumeAnnotations.ProvisionedBy] = LocalPathName.Provisioner };
        return new JsonObject { ["metadata"] = new JsonObject { ["name"] = made.Volume, ["annotations"] = annotations }, ["spec"] = spec };
    }

    /// <param name="onSent">Called when all entries are read.</param>
    private async Task FillAsync(IReadOnlyList<LocalClaim> claims, Func<LocalClaim, IEnumerable<TreeEntry>> read, string hold,
        Action? onSent, CancellationToken stopping)
    {
        IEnumerable<TreeEntry> ReadAll()
        {
            foreach (LocalClaim claim in claims)
            {
                IEnumerable<TreeEntry> tree = new VolumeProgress(time, Progress).Follow("restoring " + claim.Name, read(claim), stopping);
                foreach (TreeEntry entry in claims.Count > 1 ? tree.Prepend(new VolumePart(claim.Volume)) : tree)
                {
                    yield return entry;
                }
            }

            onSent?.Invoke();
        }

        try
        {
            string[] flaws = claims is [var only] ? [await _nodes.FillAsync(only, ReadAll(), hold, stopping) ?? ""]
                : await _nodes.ReplaceAsync(claims, ReadAll(), hold, stopping);
            foreach ((LocalClaim claim, string flaw) in claims.Zip(flaws).Where(static pair => pair.Second.Length > 0))
            {
                output.WriteLine(VisibleText.Line($"warning: {claim.Name} differs from its original: {flaw}"));
            }
        }
        catch (Exception e) when (e is InvalidDataException || Polling.IsTransient(e, stopping))
        {
            throw new UpException($"the restore of {new ClaimGroup(claims, [])} has failed: {Polling.Reason(e)}",
                "mend that, or choose another copy with --at; then run the command again");
        }
    }
}
