using System.Text;
using Kapell.Storage;

namespace Kapell.Etcd.Replica.DataDirectory;

/// <summary>
/// Stores the <c>--initial-cluster-token</c> with which a cluster was founded or restored, to detect a data directory of another cluster.
/// The cluster and member IDs are hashes of the token, so it cannot be recovered from them.
/// </summary>
internal static class FoundingToken
{
    /// <summary>The default of <c>--initial-cluster-token</c>.</summary>
    public const string Default = "etcd-cluster";

    private const int BytesMax = 4096;

    public static void Write(IDisk disk, string dataDirectory, string token)
    {
        string path = PathOf(dataDirectory);
        disk.CreateDirectory(Path.GetDirectoryName(path)!);
        using IDiskFile file = disk.Open(path, DiskOpen.Create);
        file.Write(0, Encoding.UTF8.GetBytes(token));
        file.Flush();
    }

    /// <summary>
    /// Refuses a token that differs from the stored one: the operator meant to found another cluster, and etcd would silently run the old
    /// one. Checks nothing for the default token, or if no token is stored (joined members, older versions).
    /// </summary>
    /// <exception cref="InvalidDataException">The tokens differ.</exception>
    public static void Verify(IDisk disk, string dataDirectory, string token)
    {
        string path = PathOf(dataDirectory);
        if (token == Default || !File.Exists(path))
        {
            return;
        }

        using IDiskFile file = disk.Open(path, DiskOpen.Read);
        byte[] bytes = new byte[Math.Min(file.Length, BytesMax)];
        string there = Encoding.UTF8.GetString(bytes, 0, file.Read(0, bytes));
        if (there.Length > 0 && there != token)
        {
            throw new InvalidDataException(
                $"{dataDirectory} holds a member of a cluster that was founded with --initial-cluster-token={there}, not {token}: to found "
                + $"another cluster "
                + "give it another --data-dir; to run the one that is there give its token, or none");
        }
    }

    private static string PathOf(string dataDirectory) => Path.Combine(dataDirectory, "member", "founding-token");
}
