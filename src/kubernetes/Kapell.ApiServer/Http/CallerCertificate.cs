using System.Security.Cryptography.X509Certificates;
using Kapell.Base;

namespace Kapell.ApiServer.Http;

/// <summary>A connection's client certificate, with the results of verifying it against the client CA and the front proxy CA.</summary>
/// <remarks>Neither result covers the validity period, which each request checks.</remarks>
/// <param name="Fault">Why it is not a valid user certificate; null if it is.</param>
/// <param name="ProxyFault">Why it is not a valid front proxy certificate; null if it is.</param>
internal sealed record CallerCertificate(X509Certificate2 Certificate, string? Fault, string? ProxyFault)
{
    public DateTimeOffset NotAfter { get; } = Certificate.NotAfter.ToUniversalTime();

    public CertificateSubject Subject => field ??= CertificateSubject.Of(Certificate);
}
