using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text;

namespace Kapell.Cluster.Tests.Specs;

/// <summary>Builds CertificateSigningRequests as kubelets send them.</summary>
internal static class SigningRequest
{
    public static string Yaml(string name, string signer, string subject)
    {
        using ECDsa key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        string pem = new CertificateRequest(subject, key, HashAlgorithmName.SHA256).CreateSigningRequestPem();
        return $$"""
            apiVersion: certificates.k8s.io/v1
            kind: CertificateSigningRequest
            metadata: {name: {{name}} }
            spec: {signerName: {{signer}}, request: {{Convert.ToBase64String(Encoding.ASCII.GetBytes(pem))}}, usages: [digital signature, client auth]}
            """;
    }
}
