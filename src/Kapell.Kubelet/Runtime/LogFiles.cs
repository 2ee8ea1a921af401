namespace Kapell.Kubelet.Runtime;

/// <summary>Removes a container's log file together with its rotated files.</summary>
internal static class LogFiles
{
    public static void Remove(string path)
    {
        string? folder = Path.GetDirectoryName(path);
        if (folder is null || !Directory.Exists(folder))
        {
            return;
        }

        foreach (string file in Directory.EnumerateFiles(folder, Path.GetFileName(path) + "*"))
        {
            File.Delete(file);
        }
    }
}
