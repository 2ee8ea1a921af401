using System.Security.Cryptography.X509Certificates;
using Kapell.Base;
using Kapell.Consul.Replication;
using Kapell.Consul.Tables;
using Microsoft.Extensions.Logging;

namespace Kapell.Consul.Mesh;

/// <summary>
/// Renews the mesh's generated root before it expires. Key and name stay, so the old and the new root verify the same leaves.
/// </summary>
internal static class RootRenewal
{
    private static readonly TimeSpan Interval = TimeSpan.FromSeconds(5), WarningBefore = TimeSpan.FromDays(90);

    public static async Task RunAsync(Replica replica, TimeProvider time, ILogger log, CancellationToken stopping)
    {
        RepeatedFault fault = new(log, "renewing the mesh's root");
        while (true)
        {
            await Task.Delay(Interval, time, stopping);
            if (replica is not { Term: { } term, Holder.Current: { } mirror })
            {
                continue;
            }

            try
            {
                if (IsDue(mirror.State, time.GetUtcNow()) && await term.WriteAsync(RenewIfDue))
                {
                    Log.Notice(log, "renewed the mesh's root");
                }

                fault.Report(null);
            }
            catch (ConsulException e)
            {
                fault.Report(e.Message);
            }
        }
    }

    /// <exception cref="ConsulException">The root ends soon, and only its owner can renew it. The message changes daily.</exception>
    public static void RenewIfDue(Draft draft)
    {
        if (!IsDue(draft.State, draft.Now))
        {
            return;
        }

        Authority authority = CertificateAuthority.Of(draft.State);
        CaRoot active = authority.Roots[^1];
        using X509Certificate2 old = X509Certificate2.CreateFromPem(active.Certificate);
        ConsulException.ThrowIf(!CertificateSigner.IsGenerated(old),
            $"it is imported, and the mesh stops when it expires in {CountedNoun.Of(Math.Max(0, (old.NotAfter - draft.Now).Days), "day")}. "
            + "Import the next one with kapell consul connect ca set-config, or run kapell consul connect ca rotate");

        using CertificateSigner signer = CertificateAuthority.SignerOf(draft.State);
        using X509Certificate2 root = signer.Extend(old, authority.TrustDomain, draft.Now + GoDuration.Parse(authority.RootCertTTL));
        active = active with { ID = CertificateAuthority.IdOf(root), Certificate = root.ExportCertificatePem() + "\n", CrossSigned = null };
        draft.PutRecord(Keys.Authority, authority with { Roots = [.. authority.Roots[..^1], active] });
    }

    private static bool IsDue(State state, DateTimeOffset now)
    {
        if (state.Get<Authority>(Keys.Authority) is not { } authority)
        {
            return false;
        }

        using X509Certificate2 root = X509Certificate2.CreateFromPem(authority.Roots[^1].Certificate);
        TimeSpan margin = CertificateSigner.IsGenerated(root) ? GoDuration.Parse(authority.RootCertTTL) / 3 : WarningBefore;
        return root.NotAfter - now < margin;
    }
}
