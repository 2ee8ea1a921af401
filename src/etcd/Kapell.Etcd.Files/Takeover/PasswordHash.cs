using System.Buffers.Binary;
using System.Security.Cryptography;
using System.Text;

namespace Kapell.Etcd.Files.Takeover;

/// <summary>
/// Deterministic bcrypt for the plaintext passwords that etcd up to 3.4 keeps in its log. All converted members must hold the same hash, so
/// the salt, which is not secret, is derived from the cluster ID and the log index.
/// </summary>
internal static class PasswordHash
{
    private const int Cost = 10;
    private const int SaltBytes = 16;
    private const int SaltLetters = 22;
    private const string Base64 = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
    private const string BcryptBase64 = "./ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789";

    /// <summary>Returns the bcrypt hash in base64, as requests carry it.</summary>
    public static string Of(string password, ulong cluster, ulong index)
    {
        byte[] place = new byte[16];
        BinaryPrimitives.WriteUInt64BigEndian(place, cluster);
        BinaryPrimitives.WriteUInt64BigEndian(place.AsSpan(8), index);
        string salt = Convert.ToBase64String(SHA256.HashData(place).AsSpan(0, SaltBytes))[..SaltLetters];
        string letters = string.Concat(salt.Select(static c => BcryptBase64[Base64.IndexOf(c, StringComparison.Ordinal)]));
        string hash = BCrypt.Net.BCrypt.HashPassword(password, $"$2a${Cost}${letters}");
        return Convert.ToBase64String(Encoding.ASCII.GetBytes(hash));
    }
}
