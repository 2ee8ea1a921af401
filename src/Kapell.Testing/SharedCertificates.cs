using Kapell.Cluster.DataFolder;

namespace Kapell.Testing;

/// <summary>
/// Caches the certificates and keys of this process's first cluster for later ones, because key generation dominates the start time.
/// </summary>
internal static class SharedCertificates
{
    private static readonly Lock Gate = new();
    private static Dictionary<string, byte[]>? _files; // guarded by Gate

    public static void CopyTo(ClusterLayout layout)
    {
        lock (Gate)
        {
            Directory.CreateDirectory(layout.Pki);
            foreach ((string name, byte[] content) in _files ?? [])
            {
                File.WriteAllBytes(layout.PkiFile(name), content);
            }
        }
    }

    public static void Keep(ClusterLayout layout)
    {
        lock (Gate)
        {
            _files ??= Directory.GetFiles(layout.Pki).ToDictionary(static f => Path.GetFileName(f), File.ReadAllBytes);
        }
    }
}
