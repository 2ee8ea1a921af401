using System.Globalization;
using System.Security.Cryptography;
using Kapell.Cluster.DataFolder;
using Kapell.Etcd.Server.Commands;

namespace Kapell.Cluster.Servers;

/// <summary>Creates a single-member etcd from a snapshot, with a new cluster id.</summary>
internal static class StoreRestore
{
    /// <summary>Added to the restored revision, so that watchers of the old store get a compaction error and relist.</summary>
    public const long RevisionBump = 1_000_000_000;

    /// <param name="target">The etcd data folder to create.</param>
    /// <param name="peerUrl">The peer URL of the new member.</param>
    /// <exception cref="UpException">The snapshot is damaged, or the disk is full.</exception>
    public static async Task RunAsync(string snapshot, string target, string nodeName, string peerUrl, long bump = RevisionBump)
    {
        StringWriter said = new();
        int code = await new EtcdutlCommand(TextWriter.Null, said).RunAsync(
        [
            "snapshot", "restore", snapshot, "--data-dir", target, "--name", nodeName, "--initial-cluster", $"{nodeName}={peerUrl}",
            "--initial-advertise-peer-urls", peerUrl, "--initial-cluster-token", RandomNumberGenerator.GetHexString(16, lowercase: true),
            "--bump-revision", bump.ToString(CultureInfo.InvariantCulture), "--mark-compacted",
        ]);
        if (code != 0)
        {
            throw new UpException($"the store's content could not be restored: {said.ToString().Trim()}",
                $"is there room under {target}? Nothing else was changed");
        }
    }
}
