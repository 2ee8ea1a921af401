using Kapell.Base;

namespace Kapell.Kubelet.Files;

/// <summary>
/// Writes owner-only files atomically (temporary file, fsync, rename), so that not even a power loss leaves one half written.
/// </summary>
internal static class AtomicFile
{
    public static void Write(string path, ReadOnlySpan<byte> content)
    {
        Directory.CreateDirectory(Path.GetDirectoryName(Path.GetFullPath(path))!);
        string draft = path + ".tmp";
        File.Delete(draft);
        using (FileStream file = new(draft,
            OwnerOnly.Create(new FileStreamOptions { Mode = FileMode.CreateNew, Access = FileAccess.Write })))
        {
            file.Write(content);
            file.Flush(flushToDisk: true);
        }

        File.Move(draft, path, overwrite: true);
    }
}
