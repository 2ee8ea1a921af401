using Kapell.Base;

namespace Kapell.Kubelet.Files;

/// <summary>Writes files that only their owner may read, and that are never seen half written, also after a loss of power.</summary>
internal static class WholeFile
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
