using System.Text.Json;
using Kapell.Machinery;

namespace Kapell.Core.Devices;

/// <summary>Recognizes the ResourceClaims that the scheduler creates for the extended resources of a pod (KEP-5004).</summary>
public static class ExtendedResourceClaim
{
    /// <summary>The annotation that such a claim has, with the value "true".</summary>
    public const string Annotation = "resource.kubernetes.io/extended-resource-claim";

    /// <summary>Returns the name and UID of the pod that the claim was created for; null for any other claim.</summary>
    /// <remarks>Users can write the annotation and the owner themselves, so a claim that another pod uses is an ordinary claim.</remarks>
    public static (string Name, string Uid)? PodOf(KubeObject claim)
    {
        if (claim.Metadata.Get("annotations").Text(Annotation) != "true")
        {
            return null;
        }

        JsonElement owner = claim.Metadata.Items("ownerReferences")
            .FirstOrDefault(static o => o.Bool("controller") && o.Text("kind") == "Pod");
        string uid = owner.Text("uid");
        return uid.Length > 0 && claim.Status.Items("reservedFor").All(consumer => consumer.Text("uid") == uid)
            ? (owner.Text("name"), uid) : null;
    }
}
