using System.Buffers.Text;
using System.Security.Cryptography;
using System.Text;
using Kapell.Machinery;

namespace Kapell.Core.Tokens;

/// <summary>
/// The public ConfigMap <c>cluster-info</c>. It is signed with each bootstrap token, so a joining node can verify it before it trusts any
/// certificate.
/// </summary>
/// <remarks>Kubernetes: staging/src/k8s.io/cluster-bootstrap/token</remarks>
public static class ClusterInfo
{
    /// <summary>The data key of the signed content, a kubeconfig without a user.</summary>
    public const string Content = "kubeconfig";

    /// <summary>The prefix of a signature's data key; the token ID follows it.</summary>
    public const string SignaturePrefix = "jws-kubeconfig-";

    /// <summary>The namespace and name of the ConfigMap.</summary>
    public static readonly ObjectKey Key = new("kube-public", "cluster-info");

    /// <summary>Creates a detached JWS of the content. Joining nodes compare it as text, so the order of header fields matters.</summary>
    public static string Sign(string content, BootstrapToken token)
    {
        string header = Base64Url.EncodeToString(Encoding.UTF8.GetBytes($$"""{"alg":"HS256","kid":"{{token.Id}}"}"""));
        byte[] signed = Encoding.ASCII.GetBytes($"{header}.{Base64Url.EncodeToString(Encoding.UTF8.GetBytes(content))}");
        return $"{header}..{Base64Url.EncodeToString(HMACSHA256.HashData(Encoding.UTF8.GetBytes(token.Secret), signed))}";
    }

    /// <summary>Verifies the token's signature of the ConfigMap.</summary>
    /// <returns>True if the signature is valid; null if the ConfigMap has no signature for this token.</returns>
    public static bool? IsSigned(KubeObject info, BootstrapToken token)
    {
        string signature = info.Root.Get("data").Text(SignaturePrefix + token.Id);
        return signature.Length == 0 ? null : CryptographicOperations.FixedTimeEquals(
            Encoding.UTF8.GetBytes(signature), Encoding.UTF8.GetBytes(Sign(info.Root.Get("data").Text(Content), token)));
    }
}
