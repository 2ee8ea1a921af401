using System.Net;
using System.Net.Sockets;
using System.Text;
using System.Threading.Channels;
using Kapell.Client;
using Kapell.Cluster.Backups;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Joining;
using Kapell.Cluster.Servers;

namespace Kapell.Cluster;

/// <summary>
/// A server's background tasks: announces its address to the etcd members, answers discovery broadcasts, admits invited servers, and makes
/// backups.
/// </summary>
internal sealed class ServerDuties : IAsyncDisposable
{
    private static readonly TimeSpan Settled = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan Unsettled = TimeSpan.FromMilliseconds(500);
    private static readonly TimeSpan LostAfter = TimeSpan.FromSeconds(5);

    /// <summary>How long a machine that got the keys may take to become a member (see <see cref="ServerJoin"/>).</summary>
    private static readonly TimeSpan JoinsWithin = TimeSpan.FromMinutes(1);
    private readonly CancellationTokenSource _ending = new();
    private readonly Task _running;

    /// <summary>Signals that a joining server has just received the keys.</summary>
    private readonly Channel<bool> _admitted = Channel.CreateUnbounded<bool>();

    public ServerDuties(ClusterLayout layout, ClusterOptions options, Func<string> peerUrl, Func<string, Task> say, TimeProvider time)
    {
        // Only a socket on the wildcard address receives broadcasts. A server bound to one address cannot move, so it needs no discovery.
        bool answersBroadcasts = options.Durable && options.BindAddress == IPAddress.Any.ToString();
        async Task MarkMachineAsync()
        {
            if (MachineMark.Of(layout, options.Durable)?.TryWrite(options.NodeName) is { } warning)
            {
                await say(warning);
            }
        }

        _running = Task.WhenAll(
            new MemberFiles(layout).Known.Count > 1 ? MarkMachineAsync() : Task.CompletedTask,
            AnnounceAsync(layout, options, peerUrl, say, time, _ending.Token),
            answersBroadcasts ? new ServerAnswers(layout, options.SecurePort, () => new ServerNotice(options.NodeName,
                $"{new Uri(peerUrl()).Host}:{options.SecurePort}", peerUrl()), time).RunAsync(say, _ending.Token) : Task.CompletedTask,
            new ServerAdmission(layout, () => Connect(layout, options.SecurePort, time), time, say, async () =>
            {
                await MarkMachineAsync();
                await _admitted.Writer.WriteAsync(true);
            }).RunAsync(_ending.Token),
            options.Durable ? new BackupKeeper(layout, options.NodeName, options.EtcdPort, say, time)
                { WithVolumes = options.BackupVolumes, OpenBucket = options.OpenBucket }.RunAsync(_ending.Token) : Task.CompletedTask);
    }

    /// <summary>Connects to this server's own API server as administrator.</summary>
    public static KubeClient Connect(ClusterLayout layout, int port, TimeProvider time) => new(new RestConfig
    {
        Server = new UriBuilder(Uri.UriSchemeHttps, "127.0.0.1", port).Uri,
        Authorities = JoinedFile.Authorities(File.ReadAllText(layout.PkiFile("ca.crt"))),
        ClientCertificate = Base.TlsCertificate.FromPemFile(layout.PkiFile("super-admin.crt"), layout.PkiFile("super-admin.key")),
        UserAgent = "kapell-up",
        Timeout = TimeSpan.FromSeconds(10), // ample for the loopback
    }, time);

    public async ValueTask DisposeAsync()
    {
        await _ending.CancelAsync();
        await _running.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        _ending.Dispose();
    }

    private async Task AnnounceAsync(ClusterLayout layout, ClusterOptions options, Func<string> peerUrl, Func<string, Task> say,
        TimeProvider time, CancellationToken stopping)
    {
        StoreMembers members = new(layout, options.EtcdPort, time);
        ApiServers servers = new(layout);
        ServerSearch search = new(options.SecurePort, HostFacts.BroadcastAddresses, time);
        Task<bool> admitted = _admitted.Reader.ReadAsync(stopping).AsTask();
        long? admittedAt = null;
        for (long lastKnown = time.GetTimestamp(); ;)
        {
            bool isKnown = false;
            try
            {
                isKnown = await members.AnnounceAsync(peerUrl(), stopping);
                // Each etcd member has an API server.
                servers.Write([.. members.Known.Select(u => $"{new Uri(u).Host}:{options.SecurePort}")]);
                if (isKnown)
                {
                    lastKnown = time.GetTimestamp();
                }
                else if (members.Known.Count > 1 && time.GetElapsedTime(lastKnown) > LostAfter)
                {
                    await FindPeersAsync(search, layout, peerUrl(), stopping);
                }
            }
            catch (Exception e) when (e is IOException or UnauthorizedAccessException or SocketException)
            {
                await say($"the addresses of the other servers cannot be discovered or saved, and it is tried again: {e.Message}");
                isKnown = true; // retry at the slower interval
            }

            bool awaitsMember = admittedAt is { } at && time.GetElapsedTime(at) < JoinsWithin;
            await await Task.WhenAny(time.DelayAsync(isKnown && !awaitsMember ? Settled : Unsettled, stopping), admitted);
            if (admitted.IsCompleted)
            {
                admittedAt = time.GetTimestamp();
                admitted = _admitted.Reader.ReadAsync(stopping).AsTask();
            }
        }
    }

    /// <summary>
    /// Discovers peers by broadcast and saves their URLs for etcd. Without a quorum, members cannot learn new addresses from the member
    /// list.
    /// </summary>
    private static async Task FindPeersAsync(ServerSearch search, ClusterLayout layout, string own, CancellationToken stopping)
    {
        IReadOnlyList<ServerNotice> found =
            await search.AskAsync(JoinedFile.Authorities(await File.ReadAllTextAsync(layout.PkiFile("ca.crt"), stopping)), stopping);
        string text = string.Concat(found.Where(s => s.PeerUrl != own).Select(static s => s.PeerUrl + "\n"));
        if (text.Length > 0 && !(File.Exists(layout.PeerAddressesFile)
            && await File.ReadAllTextAsync(layout.PeerAddressesFile, stopping) == text))
        {
            PrivateFile.WritePublic(layout.PeerAddressesFile, Encoding.ASCII.GetBytes(text));
        }
    }
}
