using System.Globalization;

namespace Kapell.Kubelet.Runtime;

/// <summary>A container's log files: <c>ATTEMPT.log</c> and its rotated files.</summary>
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

    /// <summary>The restart count for a container that the runtime has forgotten, as some runtimes do in a reboot.</summary>
    public static int NextAttempt(string folder)
    {
        int next = 0;
        foreach (string file in Directory.Exists(folder) ? Directory.GetFiles(folder, "*.log*") : [])
        {
            if (int.TryParse(Path.GetFileName(file).Split('.')[0], NumberStyles.None, CultureInfo.InvariantCulture, out int attempt))
            {
                next = Math.Max(next, attempt + 1);
            }
        }

        return next;
    }
}
