using Kapell.Client;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Joining;
using Kapell.Cluster.Objects;
using Kapell.Cluster.Servers;
using Kapell.Machinery;

namespace Kapell.Cluster;

/// <summary>Keeps a worker's list of <see cref="ApiServers"/> current: from DNS, from the cluster, or by broadcast.</summary>
internal sealed class ServerTracker(ClusterLayout layout, TimeProvider time)
{
    private static readonly TimeSpan SeekEvery = TimeSpan.FromSeconds(5);
    private long? _soughtAt;

    public async Task LookUpAsync(Uri server, CancellationToken stopping) => new ApiServers(layout).Write(
        [.. (await System.Net.Dns.GetHostAddressesAsync(server.IdnHost, stopping)).Select(a => DualStack.WithPort($"{a}", server.Port))]);

    /// <summary>Saves the endpoints of the Service <c>kubernetes</c>.</summary>
    public async Task LearnAsync(KubeClient own, CancellationToken stopping)
    {
        KubeObject slice = await own.GetAsync(Resources.EndpointSlices, new ObjectKey("default", "kubernetes"), stopping);
        long port = slice.Root.Items("ports").FirstOrDefault().Long("port");
        new ApiServers(layout).Write(
            [.. slice.Root.Items("endpoints").SelectMany(static e => e.Items("addresses")).Select(a => DualStack.WithPort($"{a}", port))]);
    }

    /// <summary>Discovers the servers by broadcast if none answers at its known address.</summary>
    /// <returns>The first server's new address, and a text that names all; null if none has moved.</returns>
    public async Task<(string ApiServer, string All)?> SeekAsync(ClusterFacts cluster, CancellationToken stopping)
    {
        if (_soughtAt is { } at && time.GetElapsedTime(at) < SeekEvery)
        {
            return null;
        }

        _soughtAt = time.GetTimestamp();
        if (new Uri(cluster.Server) is { HostNameType: UriHostNameType.Dns } named)
        {
            await LookUpAsync(named, stopping).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing); // the known addresses stay
        }

        ApiServers servers = new(layout);
        ServerSearch search = new(new Uri(cluster.Server).Port, HostFacts.BroadcastAddresses, time);
        if (cluster.ServerName.Length > 0 || await search.AnyAcceptsAsync(servers.Known, stopping)
            || await search.AskAsync(JoinedFile.Authorities(cluster.AuthorityPem), stopping) is not [var first, ..] found)
        {
            return null;
        }

        servers.Write([.. found.Select(static s => s.ApiServer)]);
        return (first.ApiServer, string.Join(", ", found.Select(static s => $"{s.Name} {s.ApiServer}")));
    }
}
