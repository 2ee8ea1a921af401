using System.Net.Security;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using Kapell.Base;
using Microsoft.AspNetCore.Server.Kestrel.Https;

namespace Kapell.Transport.Tls;

/// <summary>The server's certificate, and the authorities that may sign clients' certificates.</summary>
internal sealed class TlsSettings
{
    /// <summary>
    /// The TLS handshake timeout. etcd has none; five minutes outlast a busy client and free the connection of a dead one.
    /// </summary>
    private static readonly TimeSpan HandshakeMax = TimeSpan.FromMinutes(5);

    private readonly ServerTls _files;
    private readonly CertificateFile _shown;
    private readonly CertificateFile _calling;
    private readonly X509Certificate2Collection _authorities = [];
    private readonly bool _demandsClient;
    private readonly RevocationList? _revoked;

    private TlsSettings(ServerTls files)
    {
        _files = files;
        _shown = new CertificateFile(files.CertFile, files.KeyFile);
        _calling = files.ClientCertFile.Length > 0 ? new CertificateFile(files.ClientCertFile, files.ClientKeyFile) : _shown;
        _demandsClient = files.ClientCertAuth || files.TrustedCaFile.Length > 0;
        _revoked = files.CrlFile.Length > 0 ? new RevocationList(files.CrlFile) : null;
    }

    /// <summary>Called with the subject and the reason for each rejected certificate.</summary>
    public Action<string, string>? Refused { get; set; }

    /// <summary>Called with the file name and the reason when one of the member's own certificates cannot be reloaded.</summary>
    public Action<string, string>? Unreadable
    {
        set => _shown.Unreadable = _calling.Unreadable = value;
    }

    /// <summary>Loads the configured files; returns null if no certificate is configured.</summary>
    /// <exception cref="FlagException">A file is missing or invalid, or the settings are inconsistent.</exception>
    public static TlsSettings? Load(ServerTls files)
    {
        if (files.CertFile.Length == 0 && files.KeyFile.Length == 0)
        {
            return null;
        }

        CheckPairs(files);
        string reading = files.CertFile;
        try
        {
            TlsSettings settings = new(files);
            settings._shown.Read();
            reading = files.ClientCertFile;
            settings._calling.Read();
            if (files.TrustedCaFile.Length > 0)
            {
                reading = files.TrustedCaFile;
                settings._authorities.ImportFromPemFile(files.TrustedCaFile);
            }

            reading = files.CrlFile;
            settings._revoked?.Read();
            return settings;
        }
        catch (Exception e) when (e is FileNotFoundException or DirectoryNotFoundException)
        {
            string[] all = [files.CertFile, files.KeyFile, files.TrustedCaFile, files.CrlFile, files.ClientCertFile, files.ClientKeyFile];
            string missing = all.First(static f => f.Length > 0 && !File.Exists(f));
            throw new FlagException($"open {missing}: no such file or directory");
        }
        catch (CryptographicException e)
        {
            throw new FlagException($"cannot read the certificate or key in {reading}: {e.Message}");
        }
    }

    private static void CheckPairs(ServerTls files)
    {
        if (files.CertFile.Length == 0 || files.KeyFile.Length == 0)
        {
            throw new FlagException("KeyFile and CertFile must both be present[key: " + files.KeyFile + ", cert: " + files.CertFile + "]");
        }

        if (files.ClientCertFile.Length == 0 != (files.ClientKeyFile.Length == 0))
        {
            throw new FlagException(
                "ClientKeyFile and ClientCertFile must both be present or both absent: key: " + files.ClientKeyFile + ", cert: "
                    + files.ClientCertFile + "]");
        }

        if (files.ClientCertAuth && files.TrustedCaFile.Length == 0)
        {
            throw new FlagException("--client-cert-auth needs --trusted-ca-file: it names the CA that signs client certificates");
        }

        if (files.AllowedCommonNames.Count > 0 && files.AllowedHostNames.Count > 0)
        {
            throw new FlagException("AllowedCN and AllowedHostname are mutually exclusive");
        }
    }

    public void Configure(HttpsConnectionAdapterOptions https)
    {
        https.ServerCertificateSelector = (_, _) => _shown.Current;
        https.SslProtocols = _files.Rules.Protocols;
        https.HandshakeTimeout = HandshakeMax;
        https.OnAuthenticate = (_, options) =>
        {
            options.CipherSuitesPolicy = _files.Rules.Policy();

            // The selector above sends only the leaf certificate, but clients that trust just the root need the intermediates.
            options.ServerCertificateSelectionCallback = null;
            options.ServerCertificateContext = _shown.Chain;
        };
        https.ClientCertificateMode = _demandsClient ? ClientCertificateMode.RequireCertificate : ClientCertificateMode.NoCertificate;
        https.ClientCertificateValidation = (certificate, sent, errors) => IsTrusted(certificate, sent, errors);
    }

    /// <summary>The client certificate for calls to other members; a new object after its file changes.</summary>
    public SslStreamCertificateContext ClientCertificate => _calling.Chain;

    /// <summary>Verifies the server certificate of another member. Without a configured CA, the system's trust store decides.</summary>
    public bool IsTrustedServer(X509Certificate2 certificate, X509Chain? sent, SslPolicyErrors errors)
    {
        if (_files.IsSelfSigned)
        {
            return true; // With --auto-tls no member's certificate can be verified.
        }

        if (errors.HasFlag(SslPolicyErrors.RemoteCertificateNameMismatch) || _authorities.Count == 0)
        {
            return Told(certificate, errors == SslPolicyErrors.None ? null : errors.ToString()) && HasAllowedName(certificate);
        }

        return IsTrusted(certificate, sent, errors, TrustAnchors.ServerUsage);
    }

    /// <param name="sent">The chain with the intermediates that the peer sent.</param>
    private bool IsTrusted(X509Certificate2 certificate, X509Chain? sent, SslPolicyErrors errors, string usage = TrustAnchors.ClientUsage)
    {
        if (errors.HasFlag(SslPolicyErrors.RemoteCertificateNotAvailable))
        {
            return false;
        }

        X509Certificate2Collection between = sent?.ChainPolicy.ExtraStore ?? [];
        if (_revoked?.Objection([certificate, .. between]) is { } objection)
        {
            return Told(certificate, objection);
        }

        X509ChainStatusFlags faults = new TrustAnchors(_authorities).Verify(certificate, between, usage);
        return Told(certificate, faults == X509ChainStatusFlags.NoError ? null : faults.ToString()) && HasAllowedName(certificate);
    }

    // The allowed names apply to client and server certificates alike.
    // etcd: client/pkg/transport/listener.go baseConfig
    private bool HasAllowedName(X509Certificate2 certificate)
    {
        if (_files.AllowedCommonNames.Count > 0)
        {
            string name = CertificateSubject.Of(certificate).CommonName;
            return Told(certificate, _files.AllowedCommonNames.Contains(name) ? null : $"CommonName \"{name}\" is not in the allowed list");
        }

        return _files.AllowedHostNames.Count == 0
            || Told(certificate, _files.AllowedHostNames.Any(host => certificate.MatchesHostname(host)) ? null
                : "it matches none of the allowed host names");
    }

    private bool Told(X509Certificate2 certificate, string? reason)
    {
        if (reason is not null)
        {
            Refused?.Invoke(certificate.Subject, reason);
        }

        return reason is null;
    }
}
