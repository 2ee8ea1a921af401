using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Cluster.DataFolder;
using Kapell.Machinery;

namespace Kapell.Cluster.Objects;

/// <summary>Examines the admission webhooks and policies that users have installed, which can block the cluster's own writes.</summary>
internal static class UserAdmission
{
    private const string Group = "admissionregistration.k8s.io";
    public static readonly GroupVersionResource[] Webhooks =
        [new(Group, "v1", "mutatingwebhookconfigurations"), new(Group, "v1", "validatingwebhookconfigurations")];

    private static readonly GroupVersionResource Bindings = new(Group, "v1", "validatingadmissionpolicybindings");

    /// <summary>True if the cluster has a webhook, or a policy that can refuse.</summary>
    public static async Task<bool> ExistsAsync(KubeClient admin, CancellationToken stopping)
    {
        foreach (GroupVersionResource resource in Webhooks.Append(Bindings))
        {
            if ((await ListAsync(admin, resource, stopping)).Count > 0)
            {
                return true;
            }
        }

        return false;
    }

    /// <summary>True if a policy or a webhook has said no. The API has no reason for that, so these are upstream's words.</summary>
    public static bool IsDenial(string error) =>
        error.Contains("' denied request", StringComparison.Ordinal) || error.Contains("\" denied the request", StringComparison.Ordinal);

    /// <returns>Why a dry run of a change of the node's status fails; null if it passes.</returns>
    public static async Task<string?> RefusalOfStatusAsync(KubeClient admin, string node, CancellationToken stopping)
    {
        try
        {
            await admin.PatchAsync(Resources.Nodes, new ObjectKey("", node), PatchKind.Merge, new JsonObject(),
                RequestOptions.For("status") with { DryRun = true }, stopping);
            return null;
        }
        catch (Exception e) when (Polling.IsTransient(e, stopping))
        {
            return e is StatusException { IsNotFound: true } ? null : Polling.Reason(e);
        }
    }

    public static async Task<IReadOnlyList<KubeObject>> ListAsync(
        KubeClient client, GroupVersionResource resource, CancellationToken stopping)
    {
        try
        {
            return (await client.ListAsync(resource, "", stopping)).Items;
        }
        catch (StatusException e) when (e.IsNotFound)
        {
            return []; // --runtime-config has switched the resource off
        }
    }
}
