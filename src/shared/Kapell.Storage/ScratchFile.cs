namespace Kapell.Storage;

/// <summary>Creates files without a name, which vanish when they are closed or the process ends.</summary>
internal static class ScratchFile
{
    /// <param name="directory">The preferred place. If it is read-only, the system's directory for large temporary files is used.</param>
    public static IDiskFile Create(IDisk disk, string directory)
    {
        try
        {
            disk.CreateDirectory(directory);
            return CreateIn(disk, directory);
        }
        catch (Exception e) when (e is UnauthorizedAccessException or DiskFailedException)
        {
            // /tmp is often in memory.
            bool hasVarTmp = Environment.GetEnvironmentVariable("TMPDIR") is null && Directory.Exists("/var/tmp");
            string own = Path.Combine(hasVarTmp ? "/var/tmp" : Path.GetTempPath(), "kapell-" + Path.GetRandomFileName());
            disk.CreateDirectory(own); // only for the owner, so that no other user opens the file before its mode is set
            try
            {
                return CreateIn(disk, own);
            }
            finally
            {
                Directory.Delete(own);
            }
        }
    }

    public static IDiskFile CreateIn(IDisk disk, string directory)
    {
        string path = Path.Combine(directory, ".kapell-" + Path.GetRandomFileName());
        IDiskFile file = disk.Open(path, DiskOpen.Create);
        disk.Delete(path);
        return file;
    }
}
