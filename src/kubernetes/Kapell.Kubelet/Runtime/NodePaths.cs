using System.Buffers;

namespace Kapell.Kubelet.Runtime;

/// <summary>Redacts host paths from runtime messages, so that users who can read pods do not learn the node's directory layout.</summary>
internal static class NodePaths
{
    private const string Instead = "(a path of the node)";
    private static readonly SearchValues<char> Ends = SearchValues.Create(" \"':,;)\n\t");

    public static string Hide(string text, KubeletOptions options)
    {
        string socket = options.RuntimeEndpoint.Replace("unix://", "", StringComparison.Ordinal);
        foreach (string folder in (ReadOnlySpan<string>)[options.RootDir, options.PodLogsDir, Path.GetDirectoryName(socket) ?? "",
            "/run/containerd", "/var/lib/containerd"])
        {
            int at = 0;
            while (folder.Length > 1 && (at = text.IndexOf(folder + "/", at, StringComparison.Ordinal)) >= 0)
            {
                int end = text.AsSpan(at).IndexOfAny(Ends) is var length and >= 0 ? at + length : text.Length;
                text = text[..at] + Instead + text[end..];
                at += Instead.Length;
            }
        }

        return text;
    }
}
