using System.Text;
using Kapell.Cluster.DataFolder;

namespace Kapell.Cluster.Servers;

/// <summary>The API servers that this machine knows of, in a file that its balancer reads.</summary>
internal sealed class ApiServers(ClusterLayout layout)
{
    private const int EarlierMax = 16;

    public IReadOnlyList<string> Known => File.Exists(layout.ApiServersFile)
        ? [.. File.ReadAllLines(layout.ApiServersFile).Where(static l => l.Length > 0)] : [];

    /// <summary>
    /// Saves the current API servers, followed by earlier ones: a server that is down drops out of the endpoints, but may come back.
    /// </summary>
    /// <param name="present">Each as <c>ADDRESS:PORT</c>.</param>
    public void Write(IReadOnlyList<string> present)
    {
        string[] all = [.. present.Order(StringComparer.Ordinal).Union(Known).Take(present.Count + EarlierMax)];
        if (present.Count > 0 && !all.SequenceEqual(Known))
        {
            Directory.CreateDirectory(layout.Conf);
            PrivateFile.WritePublic(layout.ApiServersFile, Encoding.ASCII.GetBytes(string.Concat(all.Select(static s => s + "\n"))));
        }
    }
}
