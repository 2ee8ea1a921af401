using System.Text.Json;
using Kapell.Client;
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
}
