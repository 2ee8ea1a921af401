using System.Collections.Concurrent;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text.Json;
using Kapell.Machinery;
using Kapell.Network.Gateways;

namespace Kapell.Network.Ingress;

/// <summary>
/// Selects the TLS certificate for a host from the Secrets that Ingresses name. Other hosts get a self-signed default certificate, as with
/// ingress-nginx.
/// </summary>
internal sealed class IngressCertificates(TimeProvider time) : IDisposable
{
    private readonly ConcurrentDictionary<string, X509Certificate2?> _read = new(StringComparer.Ordinal); // key: Secret uid and version
    private readonly Lazy<X509Certificate2> _other = new(() => Make(time.GetUtcNow()));
    private volatile Dictionary<string, X509Certificate2> _hosts = new(StringComparer.OrdinalIgnoreCase);

    /// <param name="ingresses">The Ingresses, oldest first. If several name a host, the oldest one's certificate is served.</param>
    /// <returns>Ingresses whose certificate for a host is not served, with the reason.</returns>
    public IReadOnlyList<(KubeObject Ingress, string Message)> Take(IEnumerable<KubeObject> ingresses, Func<ObjectKey, KubeObject?> secrets)
    {
        Dictionary<string, X509Certificate2> hosts = new(StringComparer.OrdinalIgnoreCase);
        Dictionary<string, KubeObject> owners = new(StringComparer.OrdinalIgnoreCase);
        List<(KubeObject, string)> refused = [];
        HashSet<string> named = new(StringComparer.Ordinal);
        foreach (KubeObject ingress in ingresses)
        {
            foreach (JsonElement tls in ingress.Spec.Items("tls"))
            {
                if (secrets(new ObjectKey(ingress.Namespace, tls.Text("secretName"))) is { } secret
                    && Read(secret, named) is { } certificate)
                {
                    foreach (string host in tls.Items("hosts").Select(static h => h.GetString() ?? ""))
                    {
                        if (hosts.TryAdd(host, certificate))
                        {
                            owners.Add(host, ingress);
                        }
                        else if (!ReferenceEquals(hosts[host], certificate))
                        {
                            refused.Add((ingress, $"the certificate for {host} comes from the older ingress {owners[host].Key}"));
                        }
                    }
                }
            }
        }

        _hosts = hosts;
        foreach (string unused in _read.Keys.Except(named))
        {
            // A handshake may still use the certificate, so the garbage collector releases it.
            _read.TryRemove(unused, out _);
        }

        return refused;
    }

    /// <param name="otherwise">Replaces the default certificate.</param>
    public X509Certificate2 For(string? host, X509Certificate2? otherwise = null)
    {
        Dictionary<string, X509Certificate2> hosts = _hosts;
        int dot = host?.IndexOf('.', StringComparison.Ordinal) ?? -1;
        return host is not null && (hosts.TryGetValue(host, out X509Certificate2? found)
            || (dot > 0 && hosts.TryGetValue("*" + host[dot..], out found))) ? found : otherwise ?? _other.Value;
    }

    public void Dispose()
    {
        foreach (X509Certificate2? certificate in _read.Values)
        {
            certificate?.Dispose();
        }

        if (_other.IsValueCreated)
        {
            _other.Value.Dispose();
        }
    }

    private X509Certificate2? Read(KubeObject secret, HashSet<string> named)
    {
        string key = secret.Uid + " " + secret.ResourceVersion;
        named.Add(key);
        return _read.GetOrAdd(key, _ => SecretCertificate.Parse(secret));
    }

    private static X509Certificate2 Make(DateTimeOffset now)
    {
        using ECDsa key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        CertificateRequest request = new("CN=Kapell Ingress Default Certificate", key, HashAlgorithmName.SHA256);
        return request.CreateSelfSigned(now.AddDays(-1), now.AddYears(10));
    }
}
