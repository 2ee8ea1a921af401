using Kapell.Etcd.Replica.Host;
using Kapell.Etcd.Rpc;
using Kapell.Raft;
using Microsoft.Extensions.Logging;

namespace Kapell.Etcd.Server.Peers;

/// <summary>The identity, HTTP client and callbacks that all connections to other members share.</summary>
internal sealed class PeerContext(
    ulong clusterId, ulong self, IReadOnlyList<string> ownUrls, HttpClient client, IPeerEvents events, TimeProvider time, ILogger logger)
{
    public ulong ClusterId => clusterId;

    public ulong Self => self;

    public HttpClient Client => client;

    public IPeerEvents Events => events;

    public TimeProvider Time => time;

    /// <summary>Extra URLs to try for members that are unreachable at their own; null without --peer-addresses-file.</summary>
    public PeerAddressFile? OtherAddresses { get; init; }

    /// <summary>Gets the name and known URLs of a member, and returns those to try.</summary>
    public Func<string, IEnumerable<string>, IEnumerable<string>> Redirect { get; init; } = static (_, urls) => urls;

    /// <summary>Null without --follow-etcd.</summary>
    public EtcdPeers? Etcd { get; init; }

    public ILogger Logger => logger;

    public HttpRequestMessage Request(HttpMethod method, string url, string path, MemberId to)
    {
        HttpRequestMessage request = PeerAddress.Request(method, url, path);
        request.Version = System.Net.HttpVersion.Version11;
        request.Headers.Add(PeerProtocol.ClusterHeader, HexId.Of(clusterId));
        request.Headers.Add(PeerProtocol.FromHeader, HexId.Of(self));
        request.Headers.Add(PeerProtocol.ToHeader, HexId.Of(to.Value));
        request.Headers.Add(PeerProtocol.UrlsHeader, string.Join(',', ownUrls));
        return request;
    }

    /// <summary>Reads the text of an error response, truncated to 200 characters.</summary>
    public async Task<string> ReasonAsync(HttpResponseMessage response, CancellationToken cancellation)
    {
        string text = await response.Content.ReadAsStringAsync(cancellation);
        return text.Length > 200 ? text[..200] : text.Trim();
    }
}
