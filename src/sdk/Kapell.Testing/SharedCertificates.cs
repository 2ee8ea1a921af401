using Kapell.Cluster.DataFolder;
using Kapell.Storage;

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
                UnsyncedFile.Write(layout.PkiFile(name), content, DurableFile.Private);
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
