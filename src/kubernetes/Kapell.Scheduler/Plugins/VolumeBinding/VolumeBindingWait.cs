using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Client.Informers;
using Kapell.Core.Volumes;
using Kapell.Machinery;
using Kapell.Scheduler.Framework;

namespace Kapell.Scheduler.Plugins.VolumeBinding;

/// <summary>The choice for an unbound claim: an existing volume, or null for a new one that is provisioned for the node.</summary>
internal sealed record ClaimPlan(KubeObject Claim, KubeObject Node, KubeObject? Volume);

/// <summary>Writes the choices for a pod's unbound claims, and waits until the volume binder has bound them.</summary>
internal sealed class VolumeBindingWait(KubeClient client, Informer claims, Informer volumes, TimeSpan patience, TimeProvider time)
{
    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(50);

    /// <exception cref="BindingException">A choice was undone, or the claims were not bound in time.</exception>
    public async Task BindAsync(IReadOnlyList<ClaimPlan> plans, CancellationToken stopping)
    {
        foreach (ClaimPlan plan in plans)
        {
            await WriteAsync(plan, stopping);
        }

        long began = time.GetTimestamp();
        while (plans.Where(p => !IsBound(p)).Select(static p => p.Claim.Key).ToList() is { Count: > 0 } waiting)
        {
            if (time.GetElapsedTime(began) > patience)
            {
                throw new BindingException("binding volumes: no volume was made for " + string.Join(", ", waiting));
            }

            await time.DelayAsync(Pause, stopping);
        }
    }

    private static bool SelectsNode(KubeObject claim, ClaimPlan plan) =>
        claim.Annotations.GetValueOrDefault(VolumeAnnotations.SelectedNode) == plan.Node.Name;

    /// <summary>Writes by compare-and-swap, so that every later version of the object shows the choice, unless it was undone.</summary>
    private async Task WriteAsync(ClaimPlan plan, CancellationToken stopping)
    {
        if (plan.Volume is { } volume)
        {
            await client.UpdateAsync(Resources.PersistentVolumes, volume.Key, VolumeMatch.BoundTo(volume, plan.Claim), stopping);
        }
        else if (!SelectsNode(plan.Claim, plan))
        {
            JsonObject claim = plan.Claim.ToNode();
            claim.ObjectOrNew("metadata").ObjectOrNew("annotations")[VolumeAnnotations.SelectedNode] = plan.Node.Name;
            await client.UpdateAsync(Resources.PersistentVolumeClaims, plan.Claim.Key, claim, stopping);
        }
    }

    private bool IsBound(ClaimPlan plan)
    {
        if (claims.Get(plan.Claim.Key) is not { } claim || claim.Uid != plan.Claim.Uid)
        {
            throw new BindingException($"binding volumes: the claim {plan.Claim.Key} was deleted");
        }

        if (VolumeMatch.IsBound(claim) && volumes.Get(new ObjectKey("", claim.Spec.Text("volumeName"))) is { } volume)
        {
            if (!VolumeMatch.ReachedFrom(volume, plan.Node))
            {
                throw new BindingException($"binding volumes: pv \"{volume.Name}\" node affinity doesn't match node \"{plan.Node.Name}\"");
            }

            return true;
        }

        if (IsUndone(plan, claim))
        {
            throw new BindingException($"binding volumes: no volume was made for {claim.Key}");
        }

        return false;
    }

    private bool IsUndone(ClaimPlan plan, KubeObject claim)
    {
        if (plan.Volume is null)
        {
            // A provisioner that cannot provision for the node removes the selected-node annotation.
            return claim.ResourceVersion != plan.Claim.ResourceVersion && !SelectsNode(claim, plan);
        }

        return volumes.Get(plan.Volume.Key) is not { } volume
            || (volume.ResourceVersion != plan.Volume.ResourceVersion && !VolumeMatch.IsReservedFor(volume, claim));
    }
}
