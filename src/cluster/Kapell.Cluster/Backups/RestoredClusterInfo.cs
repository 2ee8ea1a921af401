using System.Text.Json.Nodes;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Keys;
using Kapell.Core.Tokens;
using Kapell.Etcd.Files.Snapshots;
using Kapell.Machinery;
using Kapell.Storage;

namespace Kapell.Cluster.Backups;

/// <summary>Workers trust the CAs in cluster-info. A snapshot from before a rotation must lose its retired ones before it serves.</summary>
internal static class RestoredClusterInfo
{
    private static ReadOnlySpan<byte> Key => "/registry/configmaps/kube-public/cluster-info"u8;

    /// <summary>Writes the folder's CAs into the snapshot, and drops the step of its last rotation.</summary>
    public static void Republish(string snapshot, ClusterLayout layout, Action<string> say)
    {
        using SnapshotEditor store = new(new FileDisk(), snapshot);
        if (store.Range(Key, [.. Key, 0]) is not [var (_, value)])
        {
            return;
        }

        if (value is [(byte)'{', ..])
        {
            JsonObject info = JsonBytes.ParseObject(value);
            JsonObject data = info.ObjectOrNew("data");
            data[ClusterInfo.Content] = KeyUsers.WithAuthorities(data.Text(ClusterInfo.Content), layout);
            data.Remove(KeyUsers.StepKey);
            store.Set(Key, JsonBytes.Of(info));
        }
        else
        {
            store.Set(Key, null);
            say($"warning: the ConfigMap {ClusterInfo.Key} names retired CAs, and is left out because it is encrypted or protobuf. "
                + "After kapell up, run kapell invite, which writes it again");
        }

        store.Save();
    }
}
