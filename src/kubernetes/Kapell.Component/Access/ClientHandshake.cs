using System.Net.Security;
using System.Security.Cryptography.X509Certificates;
using Kapell.Client.Certificates;
using Microsoft.AspNetCore.Connections;

namespace Kapell.Component.Access;

/// <summary>
/// Accepts any client certificate in the TLS handshake and records the result of its verification. Each request is authenticated later,
/// because a client with an invalid certificate may still send a valid token.
/// </summary>
/// <param name="refused">Called with the reason for each certificate that fails verification.</param>
public sealed class ClientHandshake(ClientCertificateCheck check, Action<string> refused)
{
    /// <summary>Requests a client certificate and stores it in the connection's features as a <see cref="CallerCertificate"/>.</summary>
    public void Accept(ConnectionContext connection, SslServerAuthenticationOptions handshake) => Ask(handshake, (shown, chain) =>
    {
        string? fault = check.ChainFaultOf(shown, chain);
        connection.Features.Set(new CallerCertificate(shown, fault));
        if ((check.DateFaultOf(shown) ?? fault) is { } why)
        {
            refused(why);
        }
    });

    /// <summary>Asks the client for a certificate, and lets the handshake succeed with any or none.</summary>
    /// <param name="judge">Called with the client's certificate and the intermediates that it sent.</param>
    public static void Ask(SslServerAuthenticationOptions handshake, Action<X509Certificate2, X509Chain?> judge)
    {
        handshake.ClientCertificateRequired = true;
        handshake.CertificateChainPolicy = new X509ChainPolicy
        {
            RevocationMode = X509RevocationMode.NoCheck, DisableCertificateDownloads = true,
            VerificationFlags = X509VerificationFlags.AllFlags,
        };
#pragma warning disable CA5359 // The verification result is enforced per request.
        handshake.RemoteCertificateValidationCallback = (_, certificate, chain, _) =>
        {
            if (certificate is X509Certificate2 shown)
            {
                judge(shown, chain);
            }

            return true;
        };
#pragma warning restore CA5359
    }

    /// <summary>Returns the connection's certificate if it passed verification and is within its validity period; otherwise null.</summary>
    public X509Certificate2? Good(CallerCertificate? shown) =>
        shown is not null && (shown.Fault ?? check.DateFaultOf(shown.Certificate)) is null ? shown.Certificate : null;
}
