using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using Kapell.Base;
using Kapell.Machinery;

namespace Kapell.Cluster.Objects;

/// <summary>The certificates that Ingresses and Gateways name. One expires unnoticed if its ACME client has stopped renewing it.</summary>
internal sealed class SiteCertificates(IEnumerable<KubeObject> ingresses, IEnumerable<KubeObject> gateways)
{
    public const string SecretsPath = "/api/v1/secrets?fieldSelector=type%3Dkubernetes.io%2Ftls";

    /// <summary>ACME clients renew when a third of a certificate's life is left, so less than this share is overdue.</summary>
    private const double OverdueShare = 0.15;

    private readonly HashSet<ObjectKey> _named =
    [
        .. from site in ingresses
           from tls in site.Spec.Items("tls")
           select new ObjectKey(site.Namespace, tls.Text("secretName")),
        .. from gateway in gateways
           from listener in gateway.Spec.Items("listeners")
           from secret in listener.Get("tls").Items("certificateRefs")
           select new ObjectKey(secret.Has("namespace") ? secret.Text("namespace") : gateway.Namespace, secret.Text("name")),
    ];

    public bool NeedsSecrets => _named.Count > 0;

    /// <summary>Describes each certificate that has expired, or is about to.</summary>
    public IEnumerable<(ProblemException Problem, bool HasExpired)> FindEnding(IEnumerable<KubeObject> secrets, DateTimeOffset now)
    {
        foreach (KubeObject secret in secrets.Where(secret => _named.Contains(secret.Key)))
        {
            if (LifeOf(secret) is var (begin, end) && end - now < (end - begin) * OverdueShare)
            {
                string state = end < now ? "has expired" : "expires";
                yield return (new ProblemException(
                    VisibleText.Line($"a site's certificate in the Secret {secret.Key} {state} at {KubeTime.Format(end)}"),
                    "renew it; if cert-manager or another ACME client should have, its log says why it has not"), end < now);
            }
        }
    }

    /// <returns>Null if the Secret has no certificate, for which the site's controller gives an event.</returns>
    private static (DateTimeOffset Begin, DateTimeOffset End)? LifeOf(KubeObject secret)
    {
        try
        {
            string pem = Encoding.ASCII.GetString(GoBase64.Decode(secret.Root.Get("data").Text("tls.crt")));
            using X509Certificate2 certificate = X509Certificate2.CreateFromPem(pem);
            return (certificate.NotBefore.ToUniversalTime(), certificate.NotAfter.ToUniversalTime());
        }
        catch (CryptographicException)
        {
            return null;
        }
    }
}
