using System.Security.Cryptography.X509Certificates;
using Kapell.Base;
using Kapell.Client;
using Microsoft.Extensions.Logging;

namespace Kapell.Kubelet.Certificates;

/// <summary>
/// Requests a certificate if the store has none, and renews it at a random point between 70 and 90 % of its lifetime, so that the nodes of
/// a cluster do not all renew at once.
/// </summary>
/// <remarks>Kubernetes: staging/src/k8s.io/client-go/util/certificate/certificate_manager.go</remarks>
internal sealed class CertificateRotation(CertificateStore store, TimeProvider time, Prng random, ILogger log)
{
    private static readonly TimeSpan RetryMin = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan RetryMax = TimeSpan.FromSeconds(16);

    // Timers pause while the machine is suspended but certificates keep ageing, so the wall clock is rechecked at this interval.
    private static readonly TimeSpan LookEvery = TimeSpan.FromMinutes(5);

    private volatile X509Certificate2? _current = store.Load();

    public X509Certificate2? Current => _current;

    /// <summary>How many requests have failed.</summary>
    public int Failures { get; private set; }

    /// <param name="request">Returns a new certificate and its key as PEM.</param>
    /// <param name="use">Called with each new certificate after it is stored.</param>
    /// <param name="once">Return after the first new certificate.</param>
    public async Task RunAsync(
        Func<CancellationToken, Task<(string Certificate, string Key)>> request, Action<X509Certificate2> use, bool once,
        CancellationToken cancellation)
    {
        DateTimeOffset due = _current is null || once ? time.GetUtcNow() : DueOf(_current);
        TimeSpan retry = RetryMin;
        while (true)
        {
            for (TimeSpan left; (left = due - time.GetUtcNow()) > TimeSpan.Zero;)
            {
                await time.DelayAsync(left < LookEvery ? left : LookEvery, cancellation);
            }

            try
            {
                (string certificate, string key) = await request(cancellation);
                X509Certificate2 renewed = store.Save(certificate, key, time.GetUtcNow());
                use(renewed);
                _current = renewed;
                Log.CertificateRenewed(log, store.CurrentFile, renewed.NotAfter.ToUniversalTime());
                if (once)
                {
                    return;
                }

                // A signer whose own certificate expires soon issues certificates that are due for renewal at once: do not loop on them.
                DateTimeOffset earliest = time.GetUtcNow() + RetryMax;
                (due, retry) = (DueOf(renewed) is var next && next > earliest ? next : earliest, RetryMin);
            }
            catch (Exception e) when (!cancellation.IsCancellationRequested)
            {
                Failures++;
                Log.TaskFailed(log, "requesting a certificate for " + store.CurrentFile, e.Message);
                due = time.GetUtcNow() + retry;
                retry = retry * 2 < RetryMax ? retry * 2 : RetryMax;
            }
        }
    }

    private DateTimeOffset DueOf(X509Certificate2 certificate) => certificate.NotBefore.ToUniversalTime()
        + ((certificate.NotAfter.ToUniversalTime() - certificate.NotBefore.ToUniversalTime()) * (0.7 + (0.2 * random.NextDouble())));
}
