using System.Text.Json.Nodes;
using Kapell.Machinery;

namespace Kapell.Client.Operators;

/// <summary>Sets owner references, by which the garbage collector deletes an object after its owner.</summary>
public static class OwnerReferences
{
    /// <summary>
    /// Makes <paramref name="owner"/> the controlling owner of <paramref name="child"/>, and returns the changed child. A child without a
    /// namespace gets its owner's.
    /// </summary>
    /// <exception cref="ArgumentException">The child is in another namespace than its owner, or has another controller.</exception>
    public static JsonObject OwnedBy(this JsonObject child, KubeObject owner)
    {
        ArgumentNullException.ThrowIfNull(child);
        ArgumentNullException.ThrowIfNull(owner);
        JsonNode metadata = child["metadata"] ??= new JsonObject();
        if (owner.Namespace.Length > 0 && (string?)(metadata["namespace"] ??= owner.Namespace) != owner.Namespace)
        {
            throw new ArgumentException(
                $"{owner.Kind} {owner.Key} cannot own an object in the namespace {metadata["namespace"]}; delete that one in a finalizer",
                nameof(child));
        }

        JsonArray owners = (metadata["ownerReferences"] ??= new JsonArray()).AsArray();
        if (owners.FirstOrDefault(o => (bool?)o?["controller"] == true && (string?)o["uid"] != owner.Uid) is { } other)
        {
            throw new ArgumentException($"the object is controlled by {other["kind"]} {other["name"]}, and can have only one controller",
                nameof(child));
        }

        owners.RemoveAll(o => (string?)o?["uid"] == owner.Uid);
        owners.Add((JsonNode)new JsonObject
        {
            ["apiVersion"] = owner.ApiVersion, ["kind"] = owner.Kind, ["name"] = owner.Name, ["uid"] = owner.Uid, ["controller"] = true,
            ["blockOwnerDeletion"] = true,
        });
        return child;
    }
}
