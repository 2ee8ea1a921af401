using System.Text;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Joining;

namespace Kapell.Cluster.Servers;

/// <summary>
/// A file outside the data folder that marks this machine as one of several servers, so that it does not bootstrap a second cluster when
/// its disk is empty or not mounted.
/// </summary>
/// <param name="folder">The folder with the marks of all data folders on this machine.</param>
internal sealed class MachineMark(ClusterLayout layout, string folder)
{
    public string File => Path.Combine(folder, layout.Id);

    /// <summary>The content of the mark; null if the file does not exist.</summary>
    public string? Text => System.IO.File.Exists(File) ? System.IO.File.ReadAllText(File).Trim() : null;

    /// <summary>Returns the mark of a data folder; null for test clusters, and unless the process runs as root on Linux.</summary>
    public static MachineMark? Of(ClusterLayout layout, bool isDurable) =>
        isDurable && Environment.IsPrivilegedProcess && Base.Platform.IsLinux ? new MachineMark(layout, "/etc/kapell/servers") : null;

    /// <summary>Writes the server's name and the cluster's id, which is the hash of its CA.</summary>
    /// <returns>A warning when the file cannot be written, as on a read-only <c>/etc</c>; the server works without it.</returns>
    public string? TryWrite(string server)
    {
        try
        {
            string text = $"{server}; {AuthorityHash.Of(JoinedFile.Authorities(System.IO.File.ReadAllText(layout.PkiFile("ca.crt")))[0])}";
            if (Text != text)
            {
                Directory.CreateDirectory(folder);
                PrivateFile.WritePublic(File, Encoding.UTF8.GetBytes(text + "\n"));
            }

            return null;
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            return $"{File} cannot be written, so kapell up with an empty data folder would create a second cluster here: {e.Message}";
        }
    }
}
