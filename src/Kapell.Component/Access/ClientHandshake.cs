using System.Net.Security;
using System.Security.Cryptography.X509Certificates;
using Kapell.Client.Certificates;
using Microsoft.AspNetCore.Connections;

namespace Kapell.Component.Access;

/// <summary>
/// Takes any client certificate in the handshake and notes what is wrong with it. What a bad one means is said to each request, which may
/// have a token too.
/// </summary>
/// <param name="refused">Hears of each certificate that names nobody.</param>
public sealed class ClientHandshake(ClientCertificateCheck check, Action<string> refused)
{
    public void Accept(ConnectionContext connection, SslServerAuthenticationOptions handshake) => Ask(handshake, (shown, chain) =>
    {
        string? fault = check.FaultOf(shown, chain);
        connection.Features.Set(new CallerCertificate(shown, fault));
        if (fault is not null)
        {
            refused(fault);
        }
    });

    /// <summary>Asks the client for a certificate, and lets the handshake succeed with any or none.</summary>
    /// <param name="judge">Gets the certificate, and the intermediates that came with it.</param>
    public static void Ask(SslServerAuthenticationOptions handshake, Action<X509Certificate2, X509Chain?> judge)
    {
        handshake.ClientCertificateRequired = true;
        handshake.CertificateChainPolicy = new X509ChainPolicy
        {
            RevocationMode = X509RevocationMode.NoCheck, DisableCertificateDownloads = true,
            VerificationFlags = X509VerificationFlags.AllFlags,
        };
#pragma warning disable CA5359 // The verdict is used for each request.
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

    /// <summary>The certificate of a request's connection, when it is good now.</summary>
    public X509Certificate2? Good(CallerCertificate? shown) =>
        shown is not null && (shown.Fault ?? check.DateFaultOf(shown.Certificate)) is null ? shown.Certificate : null;
}
