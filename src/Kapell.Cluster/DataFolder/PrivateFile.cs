using Kapell.Base;

namespace Kapell.Cluster.DataFolder;

/// <summary>Writes small files of the data folder atomically. Secrets have mode 0600 from the first byte.</summary>
internal static class PrivateFile
{
    private const UnixFileMode Owner = UnixFileMode.UserRead | UnixFileMode.UserWrite;
    private const UnixFileMode Everybody = Owner | UnixFileMode.GroupRead | UnixFileMode.OtherRead;

    /// <param name="durable">False skips fsync, so a crash of the machine may lose the file.</param>
    public static void Write(string path, ReadOnlySpan<byte> content, bool durable = true) => Write(path, content, Owner, durable);

    /// <summary>Writes a world-readable file, such as a certificate.</summary>
    public static void WritePublic(string path, ReadOnlySpan<byte> content, bool durable = true) =>
        Write(path, content, Everybody, durable);

    public static void Publish(string path) => SetMode(path, Everybody);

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
        string partial = path + ".partial";
        File.Delete(partial);
        using (FileStream file = new(partial,
            OwnerOnly.Create(new FileStreamOptions { Mode = FileMode.CreateNew, Access = FileAccess.Write })))
        {
            file.Write(content);
            file.Flush(flushToDisk: durable);
        }

        SetMode(partial, mode); // the umask may have cleared bits
        File.Move(partial, path, overwrite: true);
    }
}
