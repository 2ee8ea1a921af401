using System.Net;

namespace Kapell.Network.ApiServers;

/// <summary>
/// The API servers that a node knows, from a file with one <c>ADDRESS:PORT</c> per line. Another component updates the file.
/// </summary>
internal sealed class ServerList(string file)
{
    private DateTime _readAt;
    private IReadOnlyList<IPEndPoint> _servers = [];

    /// <summary>Returns the servers, and rereads the file if it has changed. Invalid lines are ignored.</summary>
    public IReadOnlyList<IPEndPoint> Read()
    {
        DateTime changed = File.GetLastWriteTimeUtc(file);
        if (changed != _readAt)
        {
            IPEndPoint[] servers = [.. File.ReadAllLines(file)
                .Select(static l => IPEndPoint.TryParse(l.Trim(), out IPEndPoint? server) ? server : null).OfType<IPEndPoint>().Distinct()];
            (_readAt, _servers) = (changed, servers.Length > 0 ? servers : _servers);
        }

        return _servers;
    }
}
