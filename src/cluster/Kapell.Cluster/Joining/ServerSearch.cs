using System.Net;
using System.Net.Sockets;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text;

namespace Kapell.Cluster.Joining;

/// <summary>
/// Discovers the cluster's servers by UDP broadcast. This is needed when all of them have new addresses, such as from DHCP after a power
/// failure, so that no saved address works.
/// </summary>
/// <param name="port">The UDP port of <see cref="ServerAnswers"/>, which has the number of the API server's port.</param>
/// <param name="networks">Returns the broadcast addresses.</param>
internal sealed class ServerSearch(int port, Func<IReadOnlyList<IPAddress>> networks, TimeProvider time)
{
    public const string Question = "kapell-where 1";
    private static readonly TimeSpan AnswersWithin = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan ConnectsWithin = TimeSpan.FromSeconds(1);

    /// <summary>Broadcasts a query, and returns the servers that answer within a second.</summary>
    /// <param name="authorities">The cluster's CAs. Answers whose signer does not chain to them are ignored.</param>
    public async Task<IReadOnlyList<ServerNotice>> AskAsync(X509Certificate2Collection authorities, CancellationToken stopping)
    {
        string nonce = RandomNumberGenerator.GetHexString(16, lowercase: true);
        byte[] question = Encoding.ASCII.GetBytes($"{Question}\n{AuthorityHash.Of(authorities[0])}\n{nonce}");
        using Socket socket = new(AddressFamily.InterNetwork, SocketType.Dgram, ProtocolType.Udp) { EnableBroadcast = true };
        socket.Bind(new IPEndPoint(IPAddress.Any, 0));
        foreach (IPAddress network in networks())
        {
            try
            {
                await socket.SendToAsync(question, new IPEndPoint(network, port), stopping);
            }
            catch (SocketException)
            {
                // A send fails if its network is down; try the remaining ones.
            }
        }

        Dictionary<string, ServerNotice> found = new(StringComparer.Ordinal);
        byte[] packet = new byte[ushort.MaxValue];
        using CancellationTokenSource late = new(AnswersWithin, time);
        using CancellationTokenSource either = CancellationTokenSource.CreateLinkedTokenSource(late.Token, stopping);
        try
        {
            while (true)
            {
                SocketReceiveFromResult got = await socket.ReceiveFromAsync(packet, new IPEndPoint(IPAddress.Any, 0), either.Token);
                if (ServerNotice.Open(packet.AsSpan(0, got.ReceivedBytes), nonce, authorities, time.GetUtcNow()) is { } server)
                {
                    found[server.Name] = server;
                }
            }
        }
        catch (OperationCanceledException) when (!stopping.IsCancellationRequested)
        {
            return [.. found.Values.OrderBy(static s => s.Name, StringComparer.Ordinal)];
        }
    }

    /// <summary>True if any of the servers accepts a TCP connection within a second.</summary>
    /// <param name="servers">Each as <c>ADDRESS:PORT</c>.</param>
    public async Task<bool> AnyAcceptsAsync(IReadOnlyList<string> servers, CancellationToken stopping)
    {
        using CancellationTokenSource late = new(ConnectsWithin, time);
        using CancellationTokenSource either = CancellationTokenSource.CreateLinkedTokenSource(late.Token, stopping);
        bool[] accepts = await Task.WhenAll(servers.Select(async server =>
        {
            Uri url = new("https://" + server);
            using Socket socket = new(SocketType.Stream, ProtocolType.Tcp);
            try
            {
                await socket.ConnectAsync(url.DnsSafeHost, url.Port, either.Token);
                await either.CancelAsync(); // no need to wait for dead servers
                return true;
            }
            catch (Exception e) when (e is SocketException || (e is OperationCanceledException && !stopping.IsCancellationRequested))
            {
                return false;
            }
        }));
        return accepts.Contains(true);
    }
}
