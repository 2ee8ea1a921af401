using System.Net;
using System.Security.Cryptography.X509Certificates;

namespace Kapell.Component.Pki;

/// <summary>Writes and reads a certificate's subject alternative names: DNS names and IP addresses.</summary>
internal static class CertificateNames
{
    public static void AddTo(CertificateRequest request, IReadOnlyList<string> all)
    {
        if (all.Count == 0)
        {
            return;
        }

        SubjectAlternativeNameBuilder names = new();
        foreach (string name in all)
        {
            if (IPAddress.TryParse(name, out IPAddress? address))
            {
                names.AddIpAddress(address);
            }
            else
            {
                names.AddDnsName(name);
            }
        }

        request.CertificateExtensions.Add(names.Build());
    }

    public static string[] Of(X509Certificate2 leaf)
    {
        X509SubjectAlternativeNameExtension? names = leaf.Extensions.OfType<X509SubjectAlternativeNameExtension>().FirstOrDefault();
        return [.. names?.EnumerateDnsNames() ?? [], .. (names?.EnumerateIPAddresses() ?? []).Select(a => a.ToString())];
    }
}
