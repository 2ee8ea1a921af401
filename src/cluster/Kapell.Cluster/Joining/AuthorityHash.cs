using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;

namespace Kapell.Cluster.Joining;

/// <summary>Identifies a CA by the hash of its public key, <c>sha256:HEX</c>, as kubeadm does.</summary>
/// <remarks>Kubernetes: cmd/kubeadm/app/util/pubkeypin</remarks>
internal static class AuthorityHash
{
    private const string Prefix = "sha256:";

    public static string Of(X509Certificate2 authority) =>
        Prefix + Convert.ToHexStringLower(SHA256.HashData(authority.PublicKey.ExportSubjectPublicKeyInfo()));

    public static bool IsWellFormed(string hash) =>
        hash.StartsWith(Prefix, StringComparison.Ordinal) && hash.Length == Prefix.Length + (2 * SHA256.HashSizeInBytes)
            && hash[Prefix.Length..].All(char.IsAsciiHexDigit);

    public static bool Names(string hash, X509Certificate2 authority) => hash.Equals(Of(authority), StringComparison.OrdinalIgnoreCase);
}
