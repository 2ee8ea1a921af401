using System.Formats.Asn1;
using System.Net;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using Kapell.Base;

namespace Kapell.Core.Certificates;

/// <summary>
/// A parsed PKCS#10 request from spec.request of a CertificateSigningRequest. Only RSA and ECDSA keys are supported, because .NET cannot
/// verify other signatures.
/// </summary>
public sealed class SigningRequest
{
    private const string Label = "CERTIFICATE REQUEST";
    private const string AlternativeNamesOid = "2.5.29.17";

    private SigningRequest(CertificateRequest request)
    {
        Request = request;
        Subject = CertificateSubject.Of(request.SubjectName);
        if (request.CertificateExtensions.FirstOrDefault(e => e.Oid?.Value == AlternativeNamesOid) is { } names)
        {
            AlternativeNames = names;
            Read(names.RawData);
        }
    }

    /// <summary>The underlying .NET request, with the public key and the requested extensions.</summary>
    public CertificateRequest Request { get; }

    /// <summary>The requested subject.</summary>
    public CertificateSubject Subject { get; }

    /// <summary>The raw subjectAltName extension; null if the request has none.</summary>
    public X509Extension? AlternativeNames { get; }

    /// <summary>The DNS names in the subjectAltName extension.</summary>
    public List<string> DnsNames { get; } = [];

    /// <summary>The IP addresses in the subjectAltName extension.</summary>
    public List<IPAddress> Addresses { get; } = [];

    /// <summary>The email addresses in the subjectAltName extension.</summary>
    public List<string> Emails { get; } = [];

    /// <summary>The URIs in the subjectAltName extension.</summary>
    public List<string> Uris { get; } = [];

    /// <summary>Parses a request and verifies its self-signature, which proves possession of the private key.</summary>
    /// <param name="pem">The PEM text, already decoded from the base64 of the API object.</param>
    public static bool TryRead(string pem, out SigningRequest? request, out string fault)
    {
        request = null;
        if (!PemEncoding.TryFind(pem, out PemFields fields) || !pem.AsSpan()[fields.Label].SequenceEqual(Label))
        {
            fault = "PEM block type must be CERTIFICATE REQUEST";
            return false;
        }

        try
        {
            request = new SigningRequest(CertificateRequest.LoadSigningRequestPem(
                pem.AsSpan()[fields.Location], HashAlgorithmName.SHA256, CertificateRequestLoadOptions.UnsafeLoadCertificateExtensions,
                RSASignaturePadding.Pkcs1));
            fault = "";
            return true;
        }
        catch (Exception e) when (e is CryptographicException or AsnContentException or ArgumentException or NotSupportedException)
        {
            fault = e.Message;
            return false;
        }
    }

    // GeneralNames of RFC 5280, 4.2.1.6: 1 email, 2 DNS, 6 URI, 7 address.
    private void Read(byte[] encoded)
    {
        AsnReader names = new AsnReader(encoded, AsnEncodingRules.DER).ReadSequence();
        while (names.HasData)
        {
            Asn1Tag tag = names.PeekTag();
            switch (tag.TagValue)
            {
                case 1: Emails.Add(names.ReadCharacterString(UniversalTagNumber.IA5String, tag)); break;
                case 2: DnsNames.Add(names.ReadCharacterString(UniversalTagNumber.IA5String, tag)); break;
                case 6: Uris.Add(names.ReadCharacterString(UniversalTagNumber.IA5String, tag)); break;
                case 7: Addresses.Add(new IPAddress(names.ReadOctetString(tag))); break;
                default: names.ReadEncodedValue(); break;
            }
        }
    }
}
