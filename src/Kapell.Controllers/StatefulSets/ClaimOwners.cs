using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Client.Informers;
using Kapell.Controllers.Shared;
using Kapell.Machinery;

namespace Kapell.Controllers.StatefulSets;

/// <summary>
/// Implements <c>persistentVolumeClaimRetentionPolicy</c> with owner references: a claim that must be deleted with its StatefulSet or with
/// a scaled-down pod gets that object as its owner, and the garbage collector deletes it.
/// </summary>
/// <remarks>Kubernetes: pkg/controller/statefulset/stateful_set_utils.go updateClaimOwnerRefForSetAndPod</remarks>
internal sealed class ClaimOwners(KubeClient client, Informer claims)
{
    /// <summary>Updates the owner references of these pods' claims. Must run before any of the pods is deleted.</summary>
    public async Task SetAsync(KubeObject set, IEnumerable<KubeObject> pods, CancellationToken cancellation)
    {
        foreach (KubeObject pod in pods)
        {
            foreach (KubeObject claim in Of(set, StatefulPods.Ordinal(set, pod.Name)))
            {
                if (Wanted(set, pod, claim) is { } owners)
                {
                    JsonObject json = claim.ToNode();
                    json.Child("metadata")["ownerReferences"] = owners;
                    await client.UpdateAsync(Resources.PersistentVolumeClaims, claim.Key, json, cancellation);
                }
            }
        }
    }

    /// <summary>True while a claim of this ordinal is terminating or still owned by a previous pod. A new pod must not use it.</summary>
    public bool AreGoing(KubeObject set, int ordinal) =>
        Of(set, ordinal).Any(c => c.IsDeleting || Owners.Of(c).Any(o => o.Kind == "Pod" && o.Name == StatefulPods.PodName(set, ordinal)));

    /// <returns>The claim's desired owner references; null if they are correct or must not be changed.</returns>
    public static JsonArray? Wanted(KubeObject set, KubeObject pod, KubeObject claim)
    {
        OwnerReference[] now = [.. Owners.Of(claim)];
        if (now.Any(o => (o.Kind == set.Kind && o.Name == set.Name && o.Uid != set.Uid)
            || (o.Kind == "Pod" && o.Name == pod.Name && o.Uid != pod.Uid)))
        {
            return null; // A previous StatefulSet or pod of the same name owns the claim.
        }

        bool isTaken = now.Any(o => o.Controller && o.Uid != set.Uid && o.Uid != pod.Uid);
        KubeObject? owner = isTaken ? null : OwnerOf(set, pod);
        OwnerReference[] ours = [.. now.Where(o => o.Uid == set.Uid || o.Uid == pod.Uid)];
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
