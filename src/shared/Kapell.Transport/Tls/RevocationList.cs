using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text;

namespace Kapell.Transport.Tls;

/// <summary>
/// A certificate revocation list (PEM or DER), reloaded when its file changes. While it is unreadable, every certificate is rejected. As in
/// etcd, only serial numbers are compared.
/// </summary>
/// <remarks>etcd: client/pkg/transport/listener_tls.go checkCRL</remarks>
internal sealed class RevocationList(string path)
{
    private readonly Lock _gate = new();
    private (DateTime Written, long Length) _stamp;
    private CertificateRevocationListBuilder? _list;

    /// <summary>Returns why the certificates are rejected; null if the list is readable and revokes none of them.</summary>
    public string? Objection(IEnumerable<X509Certificate2> shown)
    {
        lock (_gate)
        {
            try
            {
                Read();
            }
            catch (Exception e) when (e is IOException or UnauthorizedAccessException or CryptographicException)
            {
                return $"the list of revoked certificates {path} cannot be read: {e.Message}";
            }

            return shown.FirstOrDefault(Holds) is { } revoked ? $"{revoked.Subject} is revoked by {path}" : null;
        }
    }

    /// <summary>Loads the file if it has changed.</summary>
    /// <exception cref="CryptographicException">The file is not a valid CRL.</exception>
    /// <exception cref="IOException">The file is missing.</exception>
    public void Read()
    {
        FileInfo file = new(path);
        (DateTime, long) stamp = (file.LastWriteTimeUtc, file.Exists ? file.Length : -1);
        if (_list is not null && stamp == _stamp)
        {
            return;
        }

        // Fail closed: an unreadable file discards the previous list.
        _list = null;
        byte[] bytes = File.ReadAllBytes(path);
        _list = bytes.AsSpan().IndexOf("-----BEGIN"u8) >= 0
            ? CertificateRevocationListBuilder.LoadPem(Encoding.ASCII.GetString(bytes), out _)
            : CertificateRevocationListBuilder.Load(bytes, out _);
        _stamp = stamp;
    }

    private bool Holds(X509Certificate2 certificate)
    {
        // The builder has no lookup method, so remove the serial number and add it back.
        byte[] serial = certificate.SerialNumberBytes.ToArray();
        bool held = _list!.RemoveEntry(serial);
        if (held)
        {
            _list.AddEntry(serial);
        }

        return held;
    }
}
