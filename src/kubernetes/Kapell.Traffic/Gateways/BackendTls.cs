using System.Formats.Asn1;
using System.Net.Security;
using System.Security.Cryptography.X509Certificates;
using Kapell.Base;

namespace Kapell.Traffic.Gateways;

/// <summary>How a backend's certificate is verified. Equal values can share connections.</summary>
/// <param name="Hostname">The server name in the handshake, which the certificate must have unless there are other names.</param>
/// <param name="Authorities">The trusted certificates as PEM; empty for the system's.</param>
/// <param name="Names">Hostnames and URIs, one in a line, of which the certificate must have one.</param>
internal sealed record BackendTls(string Hostname, string Authorities, string Names)
{
    private static readonly Asn1Tag UriName = new(TagClass.ContextSpecific, 6);

    public SslClientAuthenticationOptions Handshake(bool isHttp2)
    {
        SslClientAuthenticationOptions options = new()
        {
            TargetHost = Hostname,
            AllowTlsResume = false,
            ApplicationProtocols = [isHttp2 ? SslApplicationProtocol.Http2 : SslApplicationProtocol.Http11],
        };
        RemoteCertificateValidationCallback verify = Authorities.Length == 0 ? static (_, _, _, errors) => errors == SslPolicyErrors.None
            : TrustAnchors.FromPem(Authorities).Configure(options).RemoteCertificateValidationCallback!;
        options.RemoteCertificateValidationCallback = Names.Length == 0 ? verify : (sender, shown, chain, errors) =>
            verify(sender, shown, chain, errors & ~SslPolicyErrors.RemoteCertificateNameMismatch)
            && shown is X509Certificate2 leaf && HasName(leaf);
        return options;
    }

    private static IEnumerable<string> UrisOf(X509Certificate2 certificate)
    {
        AsnReader? names = certificate.Extensions["2.5.29.17"] is { } extension
            ? new AsnReader(extension.RawData, AsnEncodingRules.DER).ReadSequence() : null;
        while (names is { HasData: true })
        {
            if (names.PeekTag() == UriName)
            {
                yield return names.ReadCharacterString(UniversalTagNumber.IA5String, UriName);
            }
            else
            {
                names.ReadEncodedValue();
            }
        }
    }

    private bool HasName(X509Certificate2 leaf) => Names.Split('\n').Any(name => Uri.CheckHostName(name) == UriHostNameType.Dns
        ? leaf.MatchesHostname(name, allowCommonName: false)
        : UrisOf(leaf).Concat(leaf.Extensions.OfType<X509SubjectAlternativeNameExtension>().SelectMany(static e => e.EnumerateDnsNames()))
            .Contains(name));
}
