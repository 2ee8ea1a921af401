using System.Net;

namespace Kapell.Hosting;

/// <summary>The manager's settings.</summary>
/// <param name="Endpoint">The router's URL for clients and nodes, <c>https://HOST:PORT</c>.</param>
/// <param name="Repository">The node image's name without its tag.</param>
/// <param name="Version">The tag for Clusters that name none.</param>
internal sealed record HostingSettings(string Endpoint, string Repository, string Version)
{
    /// <summary>The machine's folder of image archives that node pods serve; empty for none.</summary>
    public string NodeImages { get; init; } = "";

    /// <summary>True if node pods pull only from <see cref="NodeImages"/>.</summary>
    public bool Offline { get; init; }

    /// <summary>Maps a pod's IP and port to the address that is dialled.</summary>
    public Func<IPAddress, int, IPEndPoint> Reach { get; init; } = static (pod, port) => new(pod, port);
}
