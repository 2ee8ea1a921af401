using System.Net;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;

namespace Kapell.Base;

/// <summary>The part that the self-signed certificates of the store and of Kubernetes' components have in common.</summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public static class ServingCertificate
{
    /// <summary>Creates the request for a certificate. The caller adds the key usages, and signs it.</summary>
    /// <param name="subject">The distinguished name, such as <c>CN=localhost</c>.</param>
    /// <param name="names">The server's DNS names and IP addresses, for the subject alternative names.</param>
    /// <param name="isAuthority">True if the certificate is its own CA, so that clients can use its file as their trust root.</param>
    public static CertificateRequest Request(string subject, IEnumerable<string> names, ECDsa key, bool isAuthority)
    {
        SubjectAlternativeNameBuilder alternatives = new();
        foreach (string name in names)
        {
            if (IPAddress.TryParse(name, out IPAddress? address))
            {
                alternatives.AddIpAddress(address);
            }
            else
            {
                alternatives.AddDnsName(name);
            }
        }

        CertificateRequest request = new(subject, key, HashAlgorithmName.SHA256);
        request.CertificateExtensions.Add(alternatives.Build());
        if (isAuthority)
        {
            request.CertificateExtensions.Add(new X509BasicConstraintsExtension(certificateAuthority: true, false, 0, critical: true));
        }

        return request;
    }
}
