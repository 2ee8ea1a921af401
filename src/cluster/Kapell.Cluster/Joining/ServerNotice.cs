using System.Buffers.Text;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using Kapell.Base;

namespace Kapell.Cluster.Joining;

/// <summary>
/// A server's answer to a discovery broadcast: one UDP packet, signed with the key of its API server's serving certificate.
/// </summary>
/// <param name="Name">The server's node name.</param>
/// <param name="ApiServer">The API server's <c>ADDRESS:PORT</c>.</param>
/// <param name="PeerUrl">The peer URL of its etcd member.</param>
internal sealed record ServerNotice(string Name, string ApiServer, string PeerUrl)
{
    private const string Kind = "kapell-server 1";
    private const string SignerName = "kube-apiserver"; // nodes have certificates of the same CA, and must not pose as servers
    private const int Lines = 7;

    /// <param name="nonce">The nonce of the query, which prevents replay of the answer.</param>
    /// <param name="certificate">The signing certificate, with its private key.</param>
    public byte[] Seal(string nonce, X509Certificate2 certificate)
    {
        using ECDsa key = certificate.GetECDsaPrivateKey() ?? throw new CryptographicException("the certificate has no ECDSA key");
        string text = string.Join('\n', Kind, nonce, Name, ApiServer, PeerUrl, Convert.ToBase64String(certificate.RawData));
        byte[] signature = key.SignData(Encoding.UTF8.GetBytes(text), HashAlgorithmName.SHA256);
        return Encoding.UTF8.GetBytes($"{text}\n{Convert.ToBase64String(signature)}");
    }

    /// <returns>Null unless the packet answers this query and is signed by one of this cluster's API servers.</returns>
    public static ServerNotice? Open(ReadOnlySpan<byte> packet, string nonce, X509Certificate2Collection authorities, DateTimeOffset now)
    {
        string text = Encoding.UTF8.GetString(packet);
        string[] lines = text.Split('\n');
        if (lines.Length != Lines || lines[0] != Kind || lines[1] != nonce || !Base64.IsValid(lines[5]) || !Base64.IsValid(lines[6]))
        {
            return null;
        }

        try
        {
            using X509Certificate2 signer = X509CertificateLoader.LoadCertificate(GoBase64.Decode(lines[5]));
            using ECDsa? key = signer.GetECDsaPublicKey();
            bool isServer = signer.GetNameInfo(X509NameType.SimpleName, forIssuer: false) == SignerName
                && IsTrusted(signer, authorities, now);
            return isServer && key is not null
                && key.VerifyData(Encoding.UTF8.GetBytes(text[..text.LastIndexOf('\n')]), GoBase64.Decode(lines[6]),
                    HashAlgorithmName.SHA256)
                ? new ServerNotice(lines[2], lines[3], lines[4]) : null;
        }
        catch (CryptographicException)
        {
            return null; // malformed certificate or signature
        }
    }

    private static bool IsTrusted(X509Certificate2 signer, X509Certificate2Collection authorities, DateTimeOffset now) =>
        new TrustAnchors(authorities).Verify(signer, null, "", now.UtcDateTime) == X509ChainStatusFlags.NoError;
}
