using System.Text.Json;
using Kapell.Client;
using Kapell.Component;
using Kapell.Core.Pods;
using Kapell.Core.Volumes;
using Kapell.Kubelet.LocalPath;
using Kapell.Lifecycle;
using Kapell.Machinery;

namespace Kapell.Cluster.Objects;

/// <summary>Finds the claims whose data lies on the disk of one node.</summary>
internal static class LocalClaims
{
    public static async Task<IReadOnlyList<LocalClaim>> ListAsync(KubeClient client, CancellationToken stopping) =>
        [.. (await client.ListAsync(Resources.PersistentVolumes, "", stopping)).Items.Select(Of).OfType<LocalClaim>()];

    /// <summary>Lists the local-path claims whose PersistentVolume was deleted. Their files are still on a node.</summary>
    /// <remarks>Only the volume records a move, so without a running pod the node is unknown.</remarks>
    public static async Task<IReadOnlyList<LocalClaim>> ListLostAsync(KubeClient client, CancellationToken stopping)
    {
        List<LocalClaim> lost = [];
        foreach (KubeObject claim in (await client.ListAsync(Resources.PersistentVolumeClaims, "", stopping)).Items)
        {
            if (claim.Status.Text("phase") != "Lost" || !await IsLocalPathAsync(client, claim, stopping))
            {
                continue;
            }

            string node = (await client.ListAsync(Resources.Pods, claim.Namespace, stopping)).Items
                .Where(pod => pod.Status.Text("phase") == "Running" && PodReferences.ClaimsOf(pod).Contains(claim.Name))
                .Select(static pod => pod.Spec.Text("nodeName")).FirstOrDefault("");
            lost.Add(new LocalClaim($"{claim.Key}", claim.Spec.Text("volumeName"), node, IsProvisioned: true));
        }

        return lost;
    }

    /// <summary>Lists the claims whose files would go with their node: those with a volume, and the lost ones.</summary>
    public static async Task<IReadOnlyList<LocalClaim>> ListWithLostAsync(KubeClient client, CancellationToken stopping) =>
        [.. (await ListAsync(client, stopping)).UnionBy(await ListLostAsync(client, stopping), static claim => claim.Volume)];

    /// <returns>Null if the volume was never claimed, or is not tied to one node.</returns>
    public static LocalClaim? Of(KubeObject volume)
    {
        JsonElement claim = volume.Spec.Get("claimRef");
        JsonElement[] nodes = [.. volume.Spec.Get("nodeAffinity").Get("required").Items("nodeSelectorTerms")
            .SelectMany(static term => term.Items("matchExpressions"))
            .Where(static match => match.Text("key") == "kubernetes.io/hostname" && match.Text("operator") == "In")
            .SelectMany(static match => match.Items("values"))];
        bool isProvisioned = volume.Annotations.GetValueOrDefault(VolumeAnnotations.ProvisionedBy) == LocalPathName.Provisioner;
        bool isClaimed = claim.Text("name").Length > 0;
        if (!(isClaimed || isProvisioned) || nodes.Length != 1)
        {
            return null;
        }

        // A provisioned volume has had a claim, and keeps its files while an administrator binds it anew.
        string name = isClaimed ? $"{claim.Text("namespace")}/{claim.Text("name")}" : $"unclaimed/{volume.Name}";
        return new LocalClaim(name, volume.Name, nodes[0].ToString(), isProvisioned);
    }

    private static async Task<bool> IsLocalPathAsync(KubeClient client, KubeObject claim, CancellationToken stopping)
    {
        if (claim.Annotations.TryGetValue(VolumeAnnotations.Provisioner, out string? provisioner))
        {
            return provisioner == LocalPathName.Provisioner;
        }

        // A restored claim was never provisioned, so it lacks the annotation. Without its class, it may be of local-path.
        ObjectKey key = new("", claim.Spec.Text("storageClassName"));
        return key.Name.Length > 0 && (await client.FindAsync(Resources.StorageClasses, key, stopping) is not { } storageClass
            || storageClass.Root.Text("provisioner") == LocalPathName.Provisioner);
    }
}
