using System.Net;
using System.Net.Security;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using Kapell.Base;

namespace Kapell.Component.Ports;

/// <summary>The serving certificates of an HTTPS port, selected by the server name that the client sends (SNI).</summary>
/// <remarks>Kubernetes: k8s.io/apiserver/pkg/server/dynamiccertificates/named_certificates.go</remarks>
public sealed class ServingCertificates
{
    private readonly SslStreamCertificateContext _default;
    private readonly Dictionary<string, SslStreamCertificateContext> _byName = new(StringComparer.OrdinalIgnoreCase);

    /// <summary>Loads the SNI certificates. Explicitly listed names take precedence over the names in certificates.</summary>
    /// <exception cref="FlagException">The files of a named certificate cannot be used.</exception>
    public ServingCertificates(SslStreamCertificateContext usual, IReadOnlyList<NamedCertificate> named)
    {
        _default = usual;
        foreach (NamedCertificate entry in named.OrderBy(static n => n.Names.Count == 0))
        {
            SslStreamCertificateContext certificate = Load("--tls-sni-cert-key", entry.CertFile, entry.KeyFile);
            foreach (string name in entry.Names.Count > 0 ? entry.Names : NamesOf(certificate.TargetCertificate))
            {
                _byName.TryAdd(name, certificate);
            }
        }
    }

    /// <summary>Reads a certificate with its key and the intermediates that follow it in the file.</summary>
    /// <param name="flag">The flag to name in an error message.</param>
    /// <exception cref="FlagException">A file is unreadable, or the key does not match the certificate.</exception>
    public static SslStreamCertificateContext Load(string flag, string certFile, string keyFile)
    {
        try
        {
            X509Certificate2Collection chain = [];
            chain.ImportFromPemFile(certFile);
            return SslStreamCertificateContext.Create(TlsCertificate.FromPemFile(certFile, keyFile), chain, offline: true);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException or CryptographicException or ArgumentException)
        {
            throw new FlagException($"{flag}: {certFile} with the key {keyFile}: {e.Message.TrimEnd('.')}; name a PEM pair that matches");
        }
    }

    /// <summary>Selects the certificate for a connection: by exact name, then by wildcard, otherwise the default.</summary>
    /// <param name="name">The SNI name. It is empty if the client connected by IP address; the local address is then used instead.</param>
    public SslStreamCertificateContext For(string name, EndPoint? local)
    {
        if (_byName.Count == 0)
        {
            return _default;
        }

        if (name.Length == 0 && local is IPEndPoint { Address: { } address })
        {
            return _byName.GetValueOrDefault((address.IsIPv4MappedToIPv6 ? address.MapToIPv4() : address).ToString(), _default);
        }

        int dot = name.IndexOf('.', StringComparison.Ordinal);
        return _byName.GetValueOrDefault(name) ?? (dot < 0 ? null : _byName.GetValueOrDefault("*" + name[dot..])) ?? _default;
    }

    // The IP addresses in a certificate are not used for selection; they must be listed in the flag.
    private static IEnumerable<string> NamesOf(X509Certificate2 certificate) =>
        certificate.Extensions.OfType<X509SubjectAlternativeNameExtension>().SelectMany(static e => e.EnumerateDnsNames())
            .Append(CertificateSubject.Of(certificate).CommonName).Where(static n => n.Length > 0 && !IPAddress.TryParse(n, out _));
}
