using System.Runtime.Versioning;
using System.Text;
using Kapell.Kubelet.Files;

namespace Kapell.Kubelet.Runtime;

/// <summary>Reads the end of a container's log without the CRI prefixes, for termination messages.</summary>
[SupportedOSPlatform("linux")]
internal static class ContainerLogTail
{
    private const int ReadBytesMax = 64 * 1024;

    /// <returns>The last lines of the log; empty if the file does not exist.</returns>
    public static string Read(KubeletOptions options, string path, int lines, int bytes)
    {
        using FileStream? file = RegularFile.Open(options.PodLogsDir, path);
        if (file is null)
        {
            return "";
        }

        long start = Math.Max(0, file.Length - ReadBytesMax);
        file.Position = start;
        byte[] buffer = new byte[Math.Min(file.Length, ReadBytesMax)];
        int read = file.ReadAtLeast(buffer, buffer.Length, throwOnEndOfStream: false);
        string[] all = Encoding.UTF8.GetString(buffer, 0, read).Split('\n');
        IEnumerable<string> whole = start > 0 ? all.Skip(1) : all;
        StringBuilder text = new();
        foreach (string line in whole.Where(l => l.Length > 0).TakeLast(lines))
        {
            // A CRI log line is "time stream tag content"; the tag is F for a full line and P for a partial one.
            string[] parts = line.Split(' ', 4);
            text.Append(parts.Length == 4 ? parts[3] : line);
            text.Append(parts.Length >= 3 && parts[2] == "P" ? "" : "\n");
        }

        return text.Length <= bytes ? text.ToString() : text.ToString(text.Length - bytes, bytes);
    }
}
