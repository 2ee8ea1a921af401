using System.Net;
using System.Net.Sockets;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text;

namespace Kapell.Cluster.Joining;

/// <summary>
/// Asks the local network where the cluster's servers are, by a UDP broadcast. That helps when all of them have new addresses, such as from
/// a DHCP server after a power failure: then nobody knows an address of anybody.
/// </summary>
/// <param name="port">Where servers listen for the question (<see cref="ServerAnswers"/>): the number of the API server's port.</param>
/// <param name="networks">Where the question goes.</param>
internal sealed class ServerSearch(int port, Func<IReadOnlyList<IPAddress>> networks, TimeProvider time)
{
    public const string Question = "kapell-where 1";
    private static readonly TimeSpan AnswersWithin = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan ConnectsWithin = TimeSpan.FromSeconds(1);

    /// <summary>The servers that answer within a second.</summary>
    /// <param name="authorities">Of the cluster. Answers that they do not vouch for do not count.</param>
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
                // This network is down. Others may lead to a server.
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

    /// <summary>True when one of these takes a connection.</summary>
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
