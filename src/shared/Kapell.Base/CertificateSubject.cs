using System.Formats.Asn1;
using System.Security.Cryptography.X509Certificates;

namespace Kapell.Base;

/// <summary>
/// The common name and organizations of a certificate's subject. .NET's GetNameInfo is not used, because without a common name it falls
/// back to another attribute, such as the organizational unit, which must not become a user name.
/// </summary>
/// <remarks>Go: crypto/x509/pkix Name.FillFromRDNSequence</remarks>
/// <param name="CommonName">The last CN attribute; empty if it is absent or the subject is malformed.</param>
/// <param name="Organizations">All O attributes, in order; empty if the subject is malformed.</param>
[EditorBrowsable(EditorBrowsableState.Never)]
public sealed record CertificateSubject(string CommonName, IReadOnlyList<string> Organizations)
{
    private const string CommonNameOid = "2.5.4.3";
    private const string OrganizationOid = "2.5.4.10";

    /// <summary>Reads the common name and organizations of a subject.</summary>
    public static CertificateSubject Of(X509Certificate2 certificate) => Of(certificate.SubjectName);

    /// <inheritdoc cref="Of(X509Certificate2)"/>
    public static CertificateSubject Of(X500DistinguishedName subject)
    {
        string name = "";
        List<string> organizations = [];
        try
        {
            AsnReader sets = new AsnReader(subject.RawData, AsnEncodingRules.DER).ReadSequence();
            while (sets.HasData)
            {
                AsnReader set = sets.ReadSetOf(skipSortOrderValidation: true);
                while (set.HasData)
                {
                    AsnReader pair = set.ReadSequence();
                    switch (pair.ReadObjectIdentifier())
                    {
                        case CommonNameOid: name = Text(pair); break;
                        case OrganizationOid: organizations.Add(Text(pair)); break;
                        default: break;
                    }
                }
            }
        }
        catch (Exception e) when (e is AsnContentException or ArgumentException)
        {
            // A malformed subject yields no identity.
            return new CertificateSubject("", []);
        }

        return new CertificateSubject(name, organizations);
    }

    private static string Text(AsnReader pair) => pair.ReadCharacterString((UniversalTagNumber)pair.PeekTag().TagValue);
}
