using Kapell.ApiServer.Http;
using Kapell.Base;
using Kapell.Kinds.Views;
using Kapell.Machinery.Views;

namespace Kapell.ApiServer.Admission;

/// <summary>Limits what a kubelet may change in its own Node object, so that it cannot attract pods by labels or taints.</summary>
/// <remarks>Kubernetes: plugin/pkg/admission/noderestriction admitNode</remarks>
internal static class NodeObjectRestriction
{
    private const string Restricted = "node-restriction.kubernetes.io";
    private static readonly string[] KubeletLabelSpaces = ["kubelet.kubernetes.io", "node.kubernetes.io"];

    private static readonly string[] KubeletLabels =
    [
        "kubernetes.io/hostname", "topology.kubernetes.io/zone", "topology.kubernetes.io/region", "failure-domain.beta.kubernetes.io/zone",
        "failure-domain.beta.kubernetes.io/region", "node.kubernetes.io/instance-type", "beta.kubernetes.io/instance-type",
        "kubernetes.io/os", "kubernetes.io/arch", "beta.kubernetes.io/os", "beta.kubernetes.io/arch",
    ];

    public static void Check(string node, AdmissionRequest request)
    {
        string name = AdmissionErrors.NameOf(request);
        string quoted = GoQuote.Of(node);
        if (name != node)
        {
            throw AdmissionErrors.Forbidden(request, $"node {quoted} is not allowed to modify node {GoQuote.Of(name)}");
        }

        NodeView now = request.New?.As<NodeView>() ?? default, before = request.Old?.As<NodeView>() ?? default;
        string[] changed = [.. Changed(now.Metadata.Labels, before.Metadata.Labels).Where(IsForbidden).Order(StringComparer.Ordinal)];
        if (request.Operation == AdmissionOperation.Create)
        {
            Demand(request, !now.Spec.ConfigSource.Json.Exists,
                $"node {quoted} is not allowed to create pods with a non-nil configSource");
            Demand(request, changed.Length == 0, $"node {quoted} is not allowed to set the following labels: {string.Join(", ", changed)}");
        }

        if (request.Operation == AdmissionOperation.Update)
        {
            Demand(request, now.Metadata.OwnerReferences.Json.DeepEquals(before.Metadata.OwnerReferences),
                $"node {quoted} is not allowed to modify ownerReferences");
            Demand(request, now.Spec.Taints.Json.DeepEquals(before.Spec.Taints),
                $"node {quoted} is not allowed to modify taints");
            Demand(request, changed.Length == 0, $"is not allowed to modify labels: {string.Join(", ", changed)}");
        }
    }

    private static void Demand(AdmissionRequest request, bool holds, string otherwise)
    {
        if (!holds)
        {
            throw AdmissionErrors.Forbidden(request, otherwise);
        }
    }

    private static IEnumerable<string> Changed(MapView now, MapView before) => now.Json.DeepEquals(before) ? []
        : now.Keys().Union(before.Keys()).Where(key => !now.Json.Field(key).DeepEquals(before.Json.Field(key)));

    /// <summary>True for labels under kubernetes.io and k8s.io, except those that a kubelet may set on its own node.</summary>
    private static bool IsForbidden(string key)
    {
        int slash = key.IndexOf('/', StringComparison.Ordinal);
        string space = slash < 0 ? "" : key[..slash];
        bool isKubernetes = IsUnder(space, "kubernetes.io") || IsUnder(space, "k8s.io");
        return IsUnder(space, Restricted)
            || (isKubernetes && !KubeletLabels.Contains(key) && !KubeletLabelSpaces.Any(s => IsUnder(space, s)));
    }

    private static bool IsUnder(string space, string root) => space == root || space.EndsWith("." + root, StringComparison.Ordinal);
}
