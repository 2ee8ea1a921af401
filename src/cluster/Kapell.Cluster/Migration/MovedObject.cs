using System.Text.Json.Nodes;
using Kapell.Cluster.Backups;
using Kapell.Cluster.Restoring;
using Kapell.Core.Volumes;
using Kapell.Machinery;

namespace Kapell.Cluster.Migration;

/// <summary>Converts an object of the source for the target, and compares that with what the target holds. Pure.</summary>
/// <param name="node">This server's node, which gets the copied volumes.</param>
/// <param name="copies">The new folder of each copied volume.</param>
internal sealed class MovedObject(string node, IReadOnlyDictionary<string, string> copies, bool keepsAddresses)
{
    public JsonObject Of(BackupObject item)
    {
        JsonObject json = item.Value.ToNode();
        (json["apiVersion"], json["kind"]) = (item.Resource.Id.ApiVersion, item.Resource.Kind);
        ObjectRestore.Fresh(json, item.Resource.IsBuiltIn);
        switch (item.Resource.BuiltIn)
        {
            case "persistentvolumes":
                PlaceVolume(item.Value, json);
                break;
            case "persistentvolumeclaims":
                ClaimRestore.Unbind(json);
                break;
            case "storageclasses" when json.Text("provisioner") == "rancher.io/local-path":
                json["provisioner"] = VolumeRelocation.Provisioner;
                break;
            case "jobs":
                json.ObjectOrNew("spec")["suspend"] = true;
                break;
            case "clusterroles" when json.Has("aggregationRule"):
                json.Remove("rules");
                break;
            case "secrets" when json.Text("type") == "kubernetes.io/service-account-token":
                json.Object("data")?.Remove("ca.crt");
                break;
            case "services":
                json.Object("metadata")?.Remove("finalizers"); // of the old cluster's load balancer
                if (!keepsAddresses && json["spec"].Text("clusterIP") != "None")
                {
                    json.ObjectOrNew("spec").Remove("clusterIP");
                    json.ObjectOrNew("spec").Remove("clusterIPs");
                }

                break;
        }

        return json;
    }

    /// <summary>Finds a label or field that the target lacks or has changed. The target may add defaults.</summary>
    /// <returns>The field's path, without values, which may be secret; null if there is none.</returns>
    public string? Difference(BackupObject item, KubeObject live)
    {
        JsonObject wanted = Of(item);
        wanted.Remove("status");
        wanted["metadata"] = new JsonObject { ["labels"] = wanted.Object("metadata", "labels")?.DeepClone() };
        return FirstMissing(wanted, live.ToNode())?.GetPath();
    }

    private static JsonNode? FirstMissing(JsonNode? wanted, JsonNode? live) => wanted switch
    {
        JsonObject fields => fields.Select(f => FirstMissing(f.Value, (live as JsonObject)?[f.Key])).FirstOrDefault(n => n is not null),
        JsonArray items when items.Count != ((live as JsonArray)?.Count ?? 0) => wanted,
        JsonArray items => items.Select((item, i) => FirstMissing(item, live![i])).FirstOrDefault(n => n is not null),
        _ => wanted.SameAs(live) ? null : wanted,
    };

    private void PlaceVolume(KubeObject volume, JsonObject json)
    {
        JsonObject spec = json.ObjectOrNew("spec"), metadata = json.ObjectOrNew("metadata");
        spec.Object("claimRef")?.Remove("uid");
        spec.Object("claimRef")?.Remove("resourceVersion");
        metadata.Remove("finalizers"); // of the old cluster's provisioner and attacher
        bool isCopied = copies.TryGetValue(volume.Name, out string? path);

        // A hostPath volume stays one: in a local one, fsGroup would make a database's files group-writable, which it refuses.
        string type = spec.Has("local") ? "local" : "hostPath";
        if (isCopied && type == "local" && volume.Name.StartsWith("pvc-", StringComparison.Ordinal))
        {
            metadata.ObjectOrNew("annotations")[VolumeAnnotations.ProvisionedBy] = VolumeRelocation.Provisioner;
        }
        else
        {
            spec["persistentVolumeReclaimPolicy"] = "Retain"; // The storage is still the source's, or no provisioner here knows it.
        }

        if (isCopied)
        {
            JsonObject here = new() { ["key"] = "kubernetes.io/hostname", ["operator"] = "In", ["values"] = new JsonArray(node) };
            spec[type] = type == "local" ? new JsonObject { ["path"] = path }
                : new JsonObject { ["path"] = path, ["type"] = "Directory" }; // a missing folder must not be created empty
            spec.ObjectOrNew("nodeAffinity").ObjectOrNew("required")["nodeSelectorTerms"] =
                new JsonArray(new JsonObject { ["matchExpressions"] = new JsonArray(here) });
        }
    }
}
