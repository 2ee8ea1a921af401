using System.Security.Cryptography.X509Certificates;

namespace Kapell.ApiServer.Http;

/// <summary>The certificate that a connection's client has shown, and what our authorities say about it.</summary>
/// <param name="Fault">Why it names no user; null when it does.</param>
/// <param name="ProxyFault">Why it does not name a front proxy; null when it does.</param>
internal sealed record CallerCertificate(X509Certificate2 Certificate, string? Fault, string? ProxyFault)
{
    public DateTimeOffset NotAfter { get; } = Certificate.NotAfter.ToUniversalTime();
}
