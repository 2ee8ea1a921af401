using Kapell.Storage;

namespace Kapell.Kubelet.Files;

/// <summary>Writes an owner-only <see cref="DurableFile"/>, and creates its directory if that is missing.</summary>
internal static class AtomicFile
{
    public static void Write(string path, ReadOnlySpan<byte> content)
    {
        Directory.CreateDirectory(Path.GetDirectoryName(Path.GetFullPath(path))!);
        DurableFile.Write(path, content);
    }
}
