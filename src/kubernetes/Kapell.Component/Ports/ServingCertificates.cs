using System.Net;
using System.Net.Security;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using Kapell.Base;
using Kapell.Transport.Tls;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;

namespace Kapell.Component.Ports;

/// <summary>The serving certificates of an HTTPS port, selected by the server name that the client sends (SNI).</summary>
/// <remarks>Kubernetes: k8s.io/apiserver/pkg/server/dynamiccertificates/named_certificates.go</remarks>
public sealed partial class ServingCertificates
{
    private readonly Func<SslStreamCertificateContext> _default;
    private readonly (IReadOnlyList<string> Names, Func<SslStreamCertificateContext> Current)[] _named;

    /// <summary>Loads the SNI certificates. Explicitly listed names take precedence over the names in certificates.</summary>
    /// <exception cref="FlagException">The files of a named certificate cannot be used.</exception>
    public ServingCertificates(SslStreamCertificateContext usual, IReadOnlyList<NamedCertificate> named)
        : this(() => usual, named, NullLogger.Instance)
    {
    }

    internal ServingCertificates(Func<SslStreamCertificateContext> usual, IReadOnlyList<NamedCertificate> named, ILogger log)
    {
        _default = usual;
        _named = [.. named.OrderBy(static n => n.Names.Count == 0)
            .Select(entry => (entry.Names, Follow("--tls-sni-cert-key", entry.CertFile, entry.KeyFile, log)))];
    }

    /// <summary>Reads a certificate with its key and the intermediates that follow it in the file.</summary>
    /// <param name="flag">The flag to name in an error message.</param>
    /// <exception cref="FlagException">A file is unreadable, or the key does not match the certificate.</exception>
    public static SslStreamCertificateContext Load(string flag, string certFile, string keyFile) =>
        Follow(flag, certFile, keyFile, NullLogger.Instance)();

    /// <summary>As <see cref="Load"/>, but the result reads the files again whenever they have changed.</summary>
    internal static Func<SslStreamCertificateContext> Follow(string flag, string certFile, string keyFile, ILogger log)
    {
        try
        {
            CertificateFile files = new(certFile, keyFile) { Unreadable = (file, why) => LogNotRenewed(log, file, why) };
            files.Read();
            return () => files.Chain;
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
        if (name.Length == 0 && local is IPEndPoint { Address: { } address })
        {
            return Find((address.IsIPv4MappedToIPv6 ? address.MapToIPv4() : address).ToString()) ?? _default();
        }

        int dot = name.IndexOf('.', StringComparison.Ordinal);
        return Find(name) ?? (dot < 0 ? null : Find("*" + name[dot..])) ?? _default();
    }

    private SslStreamCertificateContext? Find(string name)
    {
        foreach ((IReadOnlyList<string> listed, Func<SslStreamCertificateContext> current) in _named)
        {
            if ((listed.Count > 0 ? listed : NamesOf(current().TargetCertificate)).Contains(name, StringComparer.OrdinalIgnoreCase))
            {
                return current();
            }
        }

        return null;
    }

    [LoggerMessage(70, LogLevel.Warning, "the changed {File} cannot be used, so its former certificate stays: {Why}")]
    private static partial void LogNotRenewed(ILogger log, string file, string why);

    // The IP addresses in a certificate are not used for selection; they must be listed in the flag.
    private static IEnumerable<string> NamesOf(X509Certificate2 certificate) =>
        certificate.Extensions.OfType<X509SubjectAlternativeNameExtension>().SelectMany(static e => e.EnumerateDnsNames())
            .Append(CertificateSubject.Of(certificate).CommonName).Where(static n => n.Length > 0 && !IPAddress.TryParse(n, out _));
}
