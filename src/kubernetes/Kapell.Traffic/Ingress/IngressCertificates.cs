using System.Collections.Concurrent;
using System.Net.Security;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text.Json;
using Kapell.Machinery;
using Kapell.Traffic.Gateways;

namespace Kapell.Traffic.Ingress;

/// <summary>
/// Selects the TLS certificate for a host from the Secrets that Ingresses name. Other hosts get a self-signed default certificate, as with
/// ingress-nginx.
/// </summary>
internal sealed class IngressCertificates(TimeProvider time) : IDisposable
{
    private readonly ConcurrentDictionary<string, SecretCertificate?> _read = []; // key: Secret uid and version
    private readonly Lazy<SecretCertificate> _other = new(() => Make(time.GetUtcNow()));
    private volatile Dictionary<string, (SecretCertificate Certificate, KubeObject Ingress)> _hosts = [], _subjects = [];

    /// <param name="ingresses">The Ingresses, oldest first. If several name a host, the oldest one's certificate is served.</param>
    /// <param name="plan">Says which hosts of the Ingresses are refused.</param>
    /// <param name="isValid">Replaces <see cref="SecretCertificate.IsValid"/>, which loads each key.</param>
    /// <returns>Ingresses whose certificate for a host is not served, with the reason.</returns>
    public IReadOnlyList<(KubeObject Ingress, string Message)> Take(
        IEnumerable<KubeObject> ingresses, Func<ObjectKey, KubeObject?> secrets, GatewayPlan? plan = null,
        Predicate<SecretCertificate>? isValid = null)
    {
        isValid ??= SecretCertificate.IsValid;
        Dictionary<string, (SecretCertificate Certificate, KubeObject Ingress)> hosts = new(StringComparer.OrdinalIgnoreCase);
        List<(SecretCertificate Certificate, KubeObject Ingress)> all = [];
        List<(KubeObject, string)> refused = [];
        HashSet<string> named = new(StringComparer.Ordinal);
        foreach (KubeObject ingress in ingresses)
        {
            foreach (JsonElement tls in ingress.Spec.Items("tls"))
            {
                if (secrets(new ObjectKey(ingress.Namespace, tls.Text("secretName"))) is not { } secret)
                {
                    continue;
                }

                if (Read(secret, named) is not { } certificate || !isValid(certificate))
                {
                    refused.Add((ingress, $"the Secret {secret.Name} cannot be served, so its hosts get the default certificate: tls.crt "
                        + "and tls.key must be a pair for signatures, of ECDSA or of RSA up to 8,192 bits"));
                }
                else
                {
                    all.Add((certificate, ingress));
                    foreach (string host in tls.Items("hosts").Select(static h => h.ToString())
                        .Where(h => plan?.RefusedHosts.ContainsKey((ingress, h)) != true))
                    {
                        if (!hosts.TryAdd(host, (certificate, ingress)) && hosts[host].Certificate != certificate)
                        {
                            refused.Add((ingress, $"the certificate for {host} comes from the older ingress {hosts[host].Ingress.Key}"));
                        }
                    }
                }
            }
        }

        (_hosts, _subjects) = (hosts, BySubject(all));
        foreach (string unused in _read.Keys.Except(named))
        {
            // A handshake may still use the certificate, so the garbage collector releases it.
            _read.TryRemove(unused, out _);
        }

        return refused;
    }

    /// <param name="otherwise">Replaces the default certificate.</param>
    /// <param name="plan">Keeps a wildcard's certificate from the hosts of other tenants' Gateways.</param>
    public SecretCertificate For(string host, SecretCertificate? otherwise = null, GatewayPlan? plan = null)
    {
        List<string> names = Hostnames.Covering(host);
        var (hosts, subjects) = (_hosts, _subjects);
        bool Admits(KubeObject ingress) => plan?.Admits(ingress.Namespace, names) != false;
        if (hosts.TryGetValue(host, out var found) || (hosts.TryGetValue(names[1], out found) && Admits(found.Ingress)))
        {
            return found.Certificate;
        }

        bool isSubject = subjects.TryGetValue(host, out found) || subjects.TryGetValue(names[1], out found);
        return otherwise ?? (isSubject && Admits(found.Ingress) ? found.Certificate : _other.Value);
    }

    /// <summary>Loads a certificate for a handshake. If that fails, the default one is served.</summary>
    public async ValueTask<SslStreamCertificateContext> LoadAsync(SecretCertificate certificate) =>
        await certificate.LoadAsync() ?? (await _other.Value.LoadAsync())!;

    public void Dispose()
    {
        foreach (SecretCertificate? certificate in _read.Values)
        {
            certificate?.TargetCertificate.Dispose();
        }

        if (_other.IsValueCreated)
        {
            _other.Value.TargetCertificate.Dispose();
        }
    }

    /// <summary>Indexes certificates by the names in them, for hosts that no <c>tls.hosts</c> lists. A host's own Ingress wins.</summary>
    private static Dictionary<string, (SecretCertificate, KubeObject)> BySubject(
        List<(SecretCertificate Certificate, KubeObject Ingress)> all)
    {
        Dictionary<string, (SecretCertificate, KubeObject)> subjects = new(StringComparer.OrdinalIgnoreCase);
        var named = all.Distinct().SelectMany(static c => NamesIn(c.Certificate.TargetCertificate), static (c, name) => (Name: name, Of: c))
            .ToList();
        foreach (var ingress in named.Index().GroupBy(static n => n.Item.Of.Ingress))
        {
            var own = ingress.DistinctBy(static n => n.Item.Name, subjects.Comparer).ToLookup(static n => n.Item.Name, subjects.Comparer);
            foreach (string host in ingress.Key.Spec.Items("rules").Select(static rule => rule.Text("host")))
            {
                foreach (var fitting in Hostnames.Covering(host).Take(2).SelectMany(name => own[name]).OrderBy(static n => n.Index))
                {
                    subjects.TryAdd(host, fitting.Item.Of);
                }
            }
        }

        named.ForEach(n => subjects.TryAdd(n.Name, n.Of));
        return subjects;
    }

    private static string[] NamesIn(X509Certificate2 certificate)
    {
        try
        {
            return [.. certificate.Extensions.OfType<X509SubjectAlternativeNameExtension>().SelectMany(static e => e.EnumerateDnsNames())
                .Where(static name => name.Length > 0)];
        }
        catch (CryptographicException)
        {
            return []; // A certificate with a malformed extension serves only the hosts that its Ingress lists.
        }
    }

    private SecretCertificate? Read(KubeObject secret, HashSet<string> named)
    {
        string key = secret.Uid + " " + secret.ResourceVersion;
        named.Add(key);
        return _read.GetOrAdd(key, _ => SecretCertificate.Read(secret));
    }

    private static SecretCertificate Make(DateTimeOffset now)
    {
        using ECDsa key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        CertificateRequest request = new("CN=Kapell Ingress Default Certificate", key, HashAlgorithmName.SHA256);
        X509Certificate2 certificate = request.CreateSelfSigned(now.AddDays(-1), now.AddYears(10));
        return new SecretCertificate(certificate, () => SslStreamCertificateContext.Create(certificate, null, offline: true));
    }
}
