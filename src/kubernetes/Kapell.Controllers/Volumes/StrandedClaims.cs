using System.Text.Json.Nodes;
using Kapell.Client.Informers;
using Kapell.Core.Pods;
using Kapell.Core.Volumes;
using Kapell.Machinery;

namespace Kapell.Controllers.Volumes;

/// <summary>
/// Finds the claims for which the scheduler has chosen a node that died before it made their volume. The local-path provisioner runs on
/// that node, so unlike a CSI provisioner it cannot hand the claim back.
/// </summary>
internal sealed class StrandedClaims
{
    private const string LocalPath = "kapell.io/local-path", NodeIndex = "awaited-node", ClaimIndex = "awaited-claim";
    private readonly Informer _nodes;
    private readonly Informer _pods;

    /// <param name="onFound">Gets the key of a claim that a change of its node or pod has stranded.</param>
    public StrandedClaims(Informer claims, Informer nodes, Informer pods, Action<ObjectKey> onFound)
    {
        (_nodes, _pods) = (nodes, pods);
        void Report(IEnumerable<KubeObject?> suspects)
        {
            foreach (KubeObject claim in suspects.OfType<KubeObject>().Where(Contains))
            {
                onFound(claim.Key);
            }
        }

        claims.AddIndex(NodeIndex, static claim => AwaitedNodeOf(claim) is { } node ? [node] : []);
        pods.AddIndex(ClaimIndex, static pod => [.. AwaitedClaimsOf(pod).Select(static key => $"{key}")]);
        nodes.AddHandler(InformerHandler.ForAll(node => Report(claims.Store.ByIndex(NodeIndex, node.Name))));
        pods.AddHandler(InformerHandler.ForAll(pod => Report(AwaitedClaimsOf(pod).Select(claims.Get))));
    }

    /// <summary>Returns the claim as it was before the scheduler's choice.</summary>
    public static JsonObject Released(KubeObject claim)
    {
        JsonObject json = claim.ToNode();
        foreach (string name in (string[])[VolumeAnnotations.SelectedNode, VolumeAnnotations.Provisioner, VolumeAnnotations.OldProvisioner])
        {
            json.Object("metadata", "annotations")?.Remove(name);
        }

        return json;
    }

    /// <summary>A claim without an unscheduled pod stays as it is: a person has named its node, which may be yet to join.</summary>
    public bool Contains(KubeObject claim) => AwaitedNodeOf(claim) is { } name
        && (_nodes.Get(new ObjectKey("", name)) is not { } node || node.Condition("Ready").Text("status") == "Unknown")
        && _pods.Store.ByIndex(ClaimIndex, $"{claim.Key}").Count > 0;

    private static string? AwaitedNodeOf(KubeObject claim) =>
        claim.Spec.Text("volumeName").Length == 0 && claim.Annotations.GetValueOrDefault(VolumeAnnotations.Provisioner) == LocalPath
            ? claim.Annotations.GetValueOrDefault(VolumeAnnotations.SelectedNode) : null;

    private static IEnumerable<ObjectKey> AwaitedClaimsOf(KubeObject pod) =>
        pod.Spec.Text("nodeName").Length > 0 ? [] : PodReferences.ClaimsOf(pod).Select(claim => new ObjectKey(pod.Namespace, claim));
}
