using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using Kapell.Base;
using Kapell.Client;
using Kapell.Client.Informers;
using Kapell.Controllers.Running;
using Kapell.Controllers.Shared;
using Kapell.Machinery;
using Microsoft.Extensions.Logging;

namespace Kapell.Controllers.Certificates;

/// <summary>
/// Deletes CertificateSigningRequests an hour after they were issued, denied or failed, after a day if they are still pending, or when
/// their certificate has expired.
/// </summary>
/// <remarks>Kubernetes: pkg/controller/certificates/cleaner</remarks>
internal sealed class CertificateCleaner(ControllerContext context) : IController
{
    private static readonly TimeSpan Period = TimeSpan.FromHours(1), RetryAfter = TimeSpan.FromMinutes(1);
    private static readonly TimeSpan Decided = TimeSpan.FromHours(1);
    private static readonly TimeSpan Pending = TimeSpan.FromHours(24);
    private readonly KubeClient _client = context.ClientFor("certificate-controller");
    private readonly Informer _requests = context.Informers.For(Resources.CertificateSigningRequests);
    private readonly ILogger _log = context.LogFor("certificatesigningrequest-cleaner-controller");

    public static IController Create(ControllerContext context) => new CertificateCleaner(context);

    public async Task RunAsync(CancellationToken cancellation)
    {
        await _requests.WaitForSyncAsync(cancellation);
        while (true)
        {
            TimeSpan pause = Period;
            foreach (KubeObject csr in _requests.List().Where(r => IsOver(r, context.Time.GetUtcNow())))
            {
                try
                {
                    await _client.DeleteAsync(Resources.CertificateSigningRequests, csr.Key,
                        new DeleteOptions { PreconditionUid = csr.Uid }, cancellation);
                }
                catch (Exception e) when (!cancellation.IsCancellationRequested)
                {
                    pause = RetryAfter; // After a suspend, the token has expired and is renewed in a moment.
                    Log.Trouble(_log, "certificatesigningrequest-cleaner-controller", $"{csr.Name}: {ExceptionText.Of(e)}");
                }
            }

            await context.Time.DelayAsync(pause, cancellation);
        }
    }

    internal static bool IsOver(KubeObject csr, DateTimeOffset now)
    {
        bool isIssued = csr.Certificate().Length > 0;
        if (!csr.Conditions().Any())
        {
            return now - csr.Created() > Pending;
        }

        return csr.Conditions().Any(c => Times.TryParse(c.Text("lastUpdateTime"), out DateTimeOffset at) && now - at > Decided
                && (c.Text("type") is "Denied" or "Failed" || (c.Text("type") == "Approved" && isIssued)))
            || (isIssued && csr.HasCondition("Approved") && IsExpired(CertificateView.Decoded(csr.Certificate()), now));
    }

    private static bool IsExpired(string pem, DateTimeOffset now)
    {
        try
        {
            using X509Certificate2 certificate = X509Certificate2.CreateFromPem(pem);
            return now > certificate.NotAfter;
        }
        catch (CryptographicException)
        {
            // Not a parsable certificate, perhaps a custom signer's format: only the request's age can expire it.
            return false;
        }
    }
}
