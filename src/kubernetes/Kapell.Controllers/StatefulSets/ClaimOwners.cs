using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Client.Events;
using Kapell.Client.Informers;
using Kapell.Controllers.Shared;
using Kapell.Machinery;

namespace Kapell.Controllers.StatefulSets;

/// <summary>
/// Implements <c>persistentVolumeClaimRetentionPolicy</c> with owner references: a claim that must be deleted with its StatefulSet or with
/// a scaled-down pod gets that object as its owner, and the garbage collector deletes it.
/// </summary>
/// <remarks>Kubernetes: pkg/controller/statefulset/stateful_set_utils.go updateClaimOwnerRefForSetAndPod</remarks>
internal sealed class ClaimOwners(KubeClient client, Informer claims, PendingWrites pending, EventRecorder events)
{
    /// <summary>Updates the owner references of a pod's claims.</summary>
    public async Task SetAsync(KubeObject set, KubeObject pod, CancellationToken cancellation)
    {
        foreach (KubeObject claim in Of(set, StatefulPods.Ordinal(set, pod.Name)))
        {
            if (DeletesClaims(set) && (HasEarlierOwner(set, pod, claim) || HasOtherController(set, pod, claim)))
            {
                // "manging" is upstream's spelling.
                events.Warning(set, "ConflictingController", $"PersistentVolumeClaim {claim.Name} has a conflicting OwnerReference that "
                    + "acts as a manging controller, the retention policy is ignored for this claim");
            }

            if (Wanted(set, pod, claim) is { } owners)
            {
                JsonObject json = claim.ToNode();
                json.Child("metadata")["ownerReferences"] = owners;
                pending.Changing(set, claim);
                await client.UpdateAsync(Resources.PersistentVolumeClaims, claim.Key, json, cancellation);
            }
        }
    }

    public bool AreSet(KubeObject set, KubeObject pod) =>
        Of(set, StatefulPods.Ordinal(set, pod.Name)).All(c => Wanted(set, pod, c) is null);

    /// <summary>True while a previous pod owns a claim of this ordinal. A new pod must not use it, since it will be collected.</summary>
    public bool AreGoing(KubeObject set, int ordinal) =>
        Of(set, ordinal).Any(c => Owners.Of(c).Any(o => o.Kind == "Pod" && o.Name == StatefulPods.PodName(set, ordinal)));

    /// <returns>The claim's desired owner references; null if they are correct or must not be changed.</returns>
    public static JsonArray? Wanted(KubeObject set, KubeObject pod, KubeObject claim)
    {
        if (HasEarlierOwner(set, pod, claim))
        {
            return null;
        }

        KubeObject? owner = HasOtherController(set, pod, claim) ? null : OwnerOf(set, pod);
        OwnerReference[] ours = [.. Owners.Of(claim).Where(o => o.Uid == set.Uid || o.Uid == pod.Uid)];
        if (owner is null ? ours.Length == 0 : ours is [{ Controller: true } only] && only.Uid == owner.Uid)
        {
            return null;
        }

        JsonArray wanted = [.. claim.Metadata.Items("ownerReferences").Where(r => r.Text("uid") != set.Uid && r.Text("uid") != pod.Uid)
            .Select(r => r.Node())];
        if (owner is not null)
        {
            wanted.Add((JsonNode)Owners.ControllerReference(owner));
        }

        return wanted;
    }

    private static bool HasEarlierOwner(KubeObject set, KubeObject pod, KubeObject claim) => Owners.Of(claim).Any(o =>
        (o.Kind == set.Kind && o.Name == set.Name && o.Uid != set.Uid) || (o.Kind == "Pod" && o.Name == pod.Name && o.Uid != pod.Uid));

    private static bool HasOtherController(KubeObject set, KubeObject pod, KubeObject claim) =>
        Owners.ControllerOf(claim) is { } controller && controller.Uid != set.Uid && controller.Uid != pod.Uid;

    private static bool DeletesClaims(KubeObject set) => set.Spec.TextMap("persistentVolumeClaimRetentionPolicy").Values.Contains("Delete");

    private static KubeObject? OwnerOf(KubeObject set, KubeObject pod)
    {
        System.Text.Json.JsonElement policy = set.Spec.Get("persistentVolumeClaimRetentionPolicy");
        long number = StatefulPods.Ordinal(set, pod.Name) - (long)StatefulPods.Start(set);
        bool isScaledAway = number < 0 || number >= set.Spec.Long("replicas", 1);
        return isScaledAway && policy.Text("whenScaled") == "Delete" ? pod : policy.Text("whenDeleted") == "Delete" ? set : null;
    }

    private IEnumerable<KubeObject> Of(KubeObject set, int ordinal) => set.Spec.Items("volumeClaimTemplates")
        .Select(t => claims.Get(new ObjectKey(set.Namespace, StatefulPods.ClaimName(set, t.Get("metadata").Text("name"), ordinal))))
        .OfType<KubeObject>();
}
