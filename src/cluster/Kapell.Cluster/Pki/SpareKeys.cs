using System.Security.Cryptography;
using Kapell.Cluster.DataFolder;

namespace Kapell.Cluster.Pki;

/// <summary>
/// Keeps a second copy of the two keys whose damage nothing else notices: the recovery phrase, and the key of the store's Secrets. A copy,
/// <c>NAME.spare</c>, is the content's SHA-256 followed by the content.
/// </summary>
internal static class SpareKeys
{
    /// <summary>A file that differs from its copy in so few bytes is damaged. A new key changes dozens.</summary>
    private const int DamagedBytesMax = 4;

    /// <summary>Repairs a damaged file from its copy, and otherwise brings the copy up to date.</summary>
    /// <returns>The names of the repaired files. Each damaged one stays as <c>NAME.damaged</c>.</returns>
    public static List<string> Check(ClusterLayout layout, bool durable = true)
    {
        List<string> repaired = [];
        foreach (string file in new[] { ClusterPki.EncryptionFile, ClusterLayout.PhraseName }.Select(layout.PkiFile).Where(File.Exists))
        {
            byte[] present = File.ReadAllBytes(file);
            byte[]? spare = ReadSpare(file + ".spare");
            if (present.AsSpan().SequenceEqual(spare))
            {
                continue;
            }

            if (spare is not null && IsDamaged(present, spare))
            {
                PrivateFile.Write(file + ".damaged", present, durable);
                PrivateFile.Write(file, spare, durable);
                repaired.Add(Path.GetFileName(file));
            }
            else if (!IsBlank(present))
            {
                PrivateFile.Write(file + ".spare", [.. SHA256.HashData(present), .. present], durable);
            }
        }

        return repaired;
    }

    private static bool IsBlank(byte[] content) => !content.AsSpan().ContainsAnyExcept((byte)0);

    private static bool IsDamaged(byte[] present, byte[] spare)
    {
        bool hasOwnersSettings = spare.AsSpan().IndexOf("kms:"u8) >= 0; // An edit of a KMS provider may change one digit.
        return IsBlank(present) || (!hasOwnersSettings && present.Length == spare.Length
            && present.Zip(spare).Count(static pair => pair.First != pair.Second) <= DamagedBytesMax);
    }

    /// <returns>Null if the copy is missing, or is itself damaged.</returns>
    private static byte[]? ReadSpare(string path)
    {
        byte[] stored = File.Exists(path) ? File.ReadAllBytes(path) : [];
        byte[] content = [.. stored.Skip(SHA256.HashSizeInBytes)];
        return stored.AsSpan().StartsWith(SHA256.HashData(content)) ? content : null;
    }
}
