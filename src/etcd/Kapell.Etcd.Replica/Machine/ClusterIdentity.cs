using System.Buffers.Binary;
using System.Security.Cryptography;
using System.Text;

namespace Kapell.Etcd.Replica.Machine;

/// <summary>Derives member and cluster IDs as etcd does, so the same flags give the same IDs.</summary>
/// <remarks>etcd: server/etcdserver/api/membership/member.go, cluster.go genID</remarks>
public static class ClusterIdentity
{
    /// <summary>The ID of a founding member: the first eight bytes of the SHA-1 of its sorted peer URLs and the cluster token.</summary>
    public static ulong MemberId(IEnumerable<string> peerUrls, string clusterToken) =>
        First(Encoding.UTF8.GetBytes(string.Concat(peerUrls.Order(StringComparer.Ordinal)) + clusterToken));

    /// <summary>The ID of a cluster: the first eight bytes of the SHA-1 of its sorted member IDs.</summary>
    public static ulong ClusterId(IEnumerable<ulong> memberIds)
    {
        ulong[] sorted = [.. memberIds.Order()];
        byte[] bytes = new byte[sorted.Length * 8];
        for (int i = 0; i < sorted.Length; i++)
        {
            BinaryPrimitives.WriteUInt64BigEndian(bytes.AsSpan(i * 8), sorted[i]);
        }

        return First(bytes);
    }

#pragma warning disable CA5350 // SHA-1 is not used for security here: the IDs must equal etcd's.
    private static ulong First(byte[] bytes) => BinaryPrimitives.ReadUInt64BigEndian(SHA1.HashData(bytes));
#pragma warning restore CA5350
}
