using Kapell.Storage;

namespace Kapell.Cluster.DataFolder;

/// <summary>Writes small files of the data folder atomically. Secrets have mode 0600 from the first byte.</summary>
internal static class PrivateFile
{
    /// <param name="durable">False skips fsync, so a crash of the machine may lose the file.</param>
    public static void Write(string path, ReadOnlySpan<byte> content, bool durable = true) =>
        Write(path, content, DurableFile.Private, durable);

    /// <summary>Writes a world-readable file, such as a certificate.</summary>
    public static void WritePublic(string path, ReadOnlySpan<byte> content, bool durable = true) =>
        Write(path, content, DurableFile.Public, durable);

    public static void Publish(string path) => SetMode(path, DurableFile.Public);

    /// <summary>Sets the Unix mode. Does nothing on Windows, where files inherit the ACL of their folder.</summary>
    public static void SetMode(string path, UnixFileMode mode)
    {
        if (!OperatingSystem.IsWindows())
        {
            File.SetUnixFileMode(path, mode);
        }
    }

    private static void Write(string path, ReadOnlySpan<byte> content, UnixFileMode mode, bool durable)
    {
        if (durable)
        {
            DurableFile.Write(path, content, mode);
        }
        else
        {
            UnsyncedFile.Replace(path, content, mode);
        }
    }
}
