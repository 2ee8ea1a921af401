using System.Text;
using Kapell.Cluster.DataFolder;

namespace Kapell.Cluster.Pki;

/// <summary>
/// Replaces a certificate and its key atomically: <c>NAME.key</c> gets both in one rename, and the public <c>NAME.crt</c> follows.
/// <see cref="Base.TlsCertificate.FromPemFile"/> reads such a pair at any moment, also after a crash in between.
/// </summary>
internal static class KeyPairFiles
{
    public static void Write(ClusterLayout layout, string name, string certificate, string key, bool durable)
    {
        PrivateFile.Write(layout.PkiFile(name + ".key"), Encoding.ASCII.GetBytes(key + certificate), durable);
        PrivateFile.WritePublic(layout.PkiFile(name + ".crt"), Encoding.ASCII.GetBytes(certificate), durable);
    }

    /// <summary>Reads a pair as PEM. The key files of older releases hold no certificate.</summary>
    public static (string Certificate, string Key) Read(ClusterLayout layout, string name)
    {
        string certificate = File.ReadAllText(layout.PkiFile(name + ".crt"));
        string both = File.ReadAllText(layout.PkiFile(name + ".key"));
        int split = both.IndexOf("-----BEGIN CERTIFICATE-----", StringComparison.Ordinal);
        return split > 0 ? (both[split..], both[..split]) : (certificate, both);
    }
}
