using System.Security.Cryptography.X509Certificates;

namespace Kapell.Component.Access;

/// <summary>The client certificate of a connection, with the result of its verification.</summary>
/// <param name="Fault">Why the certificate failed verification; null if it is valid.</param>
public sealed record CallerCertificate(X509Certificate2 Certificate, string? Fault);
