using System.Text;
using System.Text.Json.Nodes;
using Kapell.Etcd.Client;
using Kapell.Etcd.Files.Snapshots;
using Kapell.Hosting;
using Kapell.Lifecycle;
using Kapell.Machinery;
using Kapell.Storage;

namespace Kapell.Cluster.Backups;

/// <summary>Removes from a copy's snapshot all that would make it act on the original's nodes, disks or buckets.</summary>
internal static class CopyObjects
{
    /// <summary>The prefixes of the keys with the original's servers, leaders, invitations, CAs and attached disks.</summary>
    private static readonly string[] Dropped =
    [
        Notes.Prefix, "/registry/masterleases/", "/registry/leases/kube-system/", "/registry/leases/kube-node-lease/",
        "/registry/secrets/kube-system/bootstrap-token-", "/registry/certificatesigningrequests/", "/registry/volumeattachments/",
        "/registry/configmaps/kube-public/cluster-info", "/registry/configmaps/kube-system/extension-apiserver-authentication",
    ];

    /// <param name="node">The name of the copy's own node.</param>
    /// <returns>A warning for each object that could not be edited because it is not stored as JSON.</returns>
    public static IReadOnlyList<string> Detach(string snapshot, string node)
    {
        List<string> warnings = [];
        using SnapshotEditor store = new(new FileDisk(), snapshot);
        foreach ((byte[] key, _) in Dropped.SelectMany(prefix => Under(store, prefix)))
        {
            store.Set(key, null);
        }

        // With the original's Nodes, the copy would route its pods' traffic to the original's pods.
        Edit(store, warnings, "/registry/minions/", json =>
        {
            if (json.Object("metadata", "labels")?["kapell.io/simulated"] is not null)
            {
                return json;
            }

            json.Remove("status");
            return json["metadata"].Text("name") == node ? json : null;
        });
        Edit(store, warnings, "/registry/persistentvolumes/", static json =>
        {
            if (!VolumeRelocation.IsLocalPath(new KubeObject(JsonBytes.Of(json))))
            {
                json.ObjectOrNew("spec")["persistentVolumeReclaimPolicy"] = "Retain";
            }

            return json;
        });
        Edit(store, warnings, "/registry/kapell.io/clusters/", static json =>
        {
            DetachClusterSpec(json.ObjectOrNew("spec"));
            return json;
        });
        CloseEgress(store, warnings);
        store.Save();
        return warnings;
    }

    /// <summary>Takes the live pods off their nodes, and adds the <see cref="PodHold"/> that keeps them off.</summary>
    /// <inheritdoc cref="Detach"/>
    public static IReadOnlyList<string> HoldPods(string snapshot, DateTimeOffset now)
    {
        List<string> warnings = [];
        using SnapshotEditor store = new(new FileDisk(), snapshot);
        Edit(store, warnings, "/registry/pods/", PodHold.Unbind);
        foreach ((string resource, JsonObject json) in PodHold.Objects(now))
        {
            store.Set(Encoding.ASCII.GetBytes($"/registry/{resource}/{PodHold.Name}"), JsonBytes.Of(json));
        }

        store.Save();
        return warnings;
    }

    /// <summary>Removes the original's bucket and provider of nodes from a hosted cluster's spec.</summary>
    public static void DetachClusterSpec(JsonObject spec)
    {
        spec.Object("backup")?.Remove("bucket");
        spec.Object("backup")?.Remove("secret");
        spec.Remove("nodeProvider");
    }

    /// <summary>Withdraws the servers that hosted clusters may reach. An unreadable namespace stays, because its objects need it.</summary>
    private static void CloseEgress(SnapshotEditor store, List<string> warnings)
    {
        byte[] annotation = Encoding.ASCII.GetBytes(EgressRelay.Annotation);
        foreach ((byte[] key, byte[] value) in Under(store, "/registry/namespaces/"))
        {
            if (value.AsSpan().IndexOf(annotation) < 0 && !value.AsSpan().StartsWith("k8s:enc:"u8))
            {
                continue;
            }

            if (value is not [(byte)'{', ..])
            {
                warnings.Add($"unchanged: {Encoding.UTF8.GetString(key)}, which is encrypted or protobuf; "
                    + $"remove its annotation {EgressRelay.Annotation}, if it has one");
                continue;
            }

            JsonObject space = JsonBytes.ParseObject(value);
            space.Object("metadata", "annotations")?.Remove(EgressRelay.Annotation);
            store.Set(key, JsonBytes.Of(space));
        }
    }

    private static IReadOnlyList<(byte[] Key, byte[] Value)> Under(SnapshotEditor store, string prefix)
    {
        byte[] start = Encoding.ASCII.GetBytes(prefix);
        return store.Range(start, EtcdRange.EndOfPrefix(start));
    }

    /// <param name="edit">Returns the changed object, or null to delete it. An object that is not stored as JSON is deleted too.</param>
    private static void Edit(SnapshotEditor store, List<string> warnings, string prefix, Func<JsonObject, JsonObject?> edit)
    {
        foreach ((byte[] key, byte[] value) in Under(store, prefix))
        {
            bool isJson = value is [(byte)'{', ..];
            if (!isJson)
            {
                warnings.Add($"left out: {Encoding.UTF8.GetString(key)}, which is encrypted or protobuf, and cannot be detached");
            }

            JsonObject? edited = isJson ? edit(JsonBytes.ParseObject(value)) : null;
            store.Set(key, edited is null ? null : JsonBytes.Of(edited));
        }
    }
}
