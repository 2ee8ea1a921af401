using System.Globalization;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using Kapell.Base;
using Kapell.Kubelet.Files;
using Kapell.Storage;

namespace Kapell.Kubelet.Certificates;

/// <summary>
/// Stores a certificate and its key in upstream's layout, which kubeadm expects: a dated file, and the symlink <c>PREFIX-current.pem</c>.
/// </summary>
/// <param name="prefix"><c>kubelet-client</c> or <c>kubelet-server</c>.</param>
internal sealed class CertificateStore(string folder, string prefix)
{
    public string CurrentFile => Path.Combine(folder, prefix + "-current.pem");

    /// <returns>The current certificate, or null if none is stored.</returns>
    /// <exception cref="KubeletStartException">The file is damaged.</exception>
    public X509Certificate2? Load()
    {
        try
        {
            return TlsCertificate.FromPemFile(CurrentFile, CurrentFile);
        }
        catch (Exception e) when (e is FileNotFoundException or DirectoryNotFoundException)
        {
            return null;
        }
        catch (Exception e) when (e is CryptographicException or ArgumentException)
        {
            throw new KubeletStartException(
                $"{CurrentFile} holds no certificate with its key ({e.Message}): remove it to request a new one");
        }
    }

    /// <exception cref="CryptographicException">The certificate does not match the key.</exception>
    public X509Certificate2 Save(string certificatePem, string keyPem, DateTimeOffset now)
    {
        X509Certificate2 certificate = TlsCertificate.FromPem(certificatePem, keyPem);
        string file = Path.Combine(folder, $"{prefix}-{now.UtcDateTime.ToString("yyyy-MM-dd-HH-mm-ss", CultureInfo.InvariantCulture)}.pem");
        AtomicFile.Write(file, Encoding.ASCII.GetBytes($"{certificatePem.TrimEnd()}\n{keyPem}\n"));
        string link = Path.Combine(folder, prefix + "-updated.pem");
        File.Delete(link);
        File.CreateSymbolicLink(link, file);
        DurableFile.Rename(link, CurrentFile);
        return certificate;
    }
}
