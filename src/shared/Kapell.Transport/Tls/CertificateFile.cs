using System.Net.Security;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using Kapell.Base;

namespace Kapell.Transport.Tls;

/// <summary>
/// A certificate, the intermediates that follow it in its file, and its key. They are reloaded when the files change, because certificates
/// are renewed while a server runs.
/// </summary>
internal sealed class CertificateFile(string certFile, string keyFile)
{
    private readonly Lock _gate = new();
    private (DateTime Cert, DateTime Key) _stamp;
    private (DateTime Cert, DateTime Key) _told;
    private SslStreamCertificateContext? _current;

    /// <summary>Called with the file name and the reason, once per change, when changed files cannot be loaded.</summary>
    public Action<string, string>? Unreadable { get; set; }

    /// <summary>The most recent certificate that loaded successfully.</summary>
    public X509Certificate2 Current => Chain.TargetCertificate;

    /// <summary>The certificate with its intermediates, as sent in a handshake. A new object after the files change.</summary>
    public SslStreamCertificateContext Chain
    {
        get
        {
            lock (_gate)
            {
                try
                {
                    Read();
                }
                catch (Exception e) when (e is IOException or UnauthorizedAccessException or CryptographicException or ArgumentException
                    && _current is not null)
                {
                    // The files may be half written: keep the previous certificate and retry on the next connection.
                    (DateTime, DateTime) stamp = Stamp();
                    if (stamp != _told)
                    {
                        _told = stamp;
                        Unreadable?.Invoke(certFile, e.Message);
                    }
                }

                return _current!;
            }
        }
    }

    /// <summary>Loads the files if they have changed.</summary>
    /// <exception cref="CryptographicException">The certificate or the key is invalid, or they do not match.</exception>
    /// <exception cref="IOException">A file is missing.</exception>
    public void Read()
    {
        (DateTime, DateTime) stamp = Stamp();
        if (_current is null || stamp != _stamp)
        {
            _current = Load(certFile, keyFile);
            _stamp = stamp;
        }
    }

    /// <summary>Loads a certificate with its key and intermediates once, without reloading.</summary>
    public static SslStreamCertificateContext Load(string certFile, string keyFile)
    {
        X509Certificate2Collection all = [];
        all.ImportFromPemFile(certFile);
        return SslStreamCertificateContext.Create(TlsCertificate.FromPemFile(certFile, keyFile), all, offline: true);
    }

    private (DateTime Cert, DateTime Key) Stamp() => (WrittenAt(certFile), WrittenAt(keyFile));

    // A mounted Secret's files are links that never change, and the time of a path is that of its link.
    private static DateTime WrittenAt(string path)
    {
        try
        {
            using FileStream file = new(path, FileMode.Open, FileAccess.Read, FileShare.ReadWrite | FileShare.Delete);
            return File.GetLastWriteTimeUtc(file.SafeFileHandle);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException or ArgumentException)
        {
            return default; // Loading the file gives the reason.
        }
    }
}
