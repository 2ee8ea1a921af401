using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Core.Devices;
using Kapell.Machinery;

namespace Kapell.Controllers.ResourceClaims;

/// <summary>Computes which reservations of a ResourceClaim are still valid, and the updates that release the rest. Pure.</summary>
internal static class ClaimConsumers
{
    /// <summary>True if the pod will never run again: it is terminal, or was deleted before it was scheduled.</summary>
    public static bool IsDone(KubeObject pod) =>
        pod.Status.Text("phase") is "Succeeded" or "Failed" || (pod.IsDeleting && pod.Spec.Text("nodeName").Length == 0);

    /// <summary>Returns the entries of status.reservedFor that are still valid. Consumers other than pods are always kept.</summary>
    /// <param name="pods">Returns the pod with this key, or null.</param>
    public static IReadOnlyList<JsonElement> Left(KubeObject claim, Func<ObjectKey, KubeObject?> pods) =>
        [.. claim.Status.Items("reservedFor").Where(user =>
        user.Text("resource") != "pods"
            || (pods(new ObjectKey(claim.Namespace, user.Text("name"))) is { } pod && pod.Uid == user.Text("uid") && !IsDone(pod)))];

    /// <summary>Returns the claim reserved for only these consumers. An empty list also deallocates the claim.</summary>
    public static JsonObject With(KubeObject claim, IReadOnlyList<JsonElement> users)
    {
        JsonObject changed = claim.ToNode();
        JsonObject status = changed["status"]!.AsObject();
        if (users.Count > 0)
        {
            status["reservedFor"] = new JsonArray([.. users.Select(static u => JsonNode.Parse(u.GetRawText()))]);
            return changed;
        }

        status.Remove("reservedFor");
        status.Remove("allocation");
        status.Remove("devices");
        return changed;
    }

    /// <summary>Returns the claim without the delete-protection finalizer; null if it does not have that finalizer.</summary>
    public static JsonObject? WithoutFinalizer(KubeObject claim)
    {
        if (!claim.Metadata.Items("finalizers").Any(static f => f.GetString() == ClaimMarks.Finalizer))
        {
            return null;
        }

        JsonObject changed = claim.ToNode();
        IEnumerable<string?> others = claim.Metadata.Items("finalizers").Select(static f => f.GetString())
            .Where(static f => f != ClaimMarks.Finalizer);
        changed["metadata"]!["finalizers"] = new JsonArray([.. others.Select(static f => (JsonNode?)f)]);
        return changed;
    }
}
