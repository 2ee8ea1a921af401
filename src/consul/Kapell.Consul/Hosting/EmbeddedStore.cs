using System.Net;
using System.Net.Sockets;
using Kapell.Consul.Cluster;
using Kapell.Consul.Settings;
using Kapell.Etcd.Client;
using Kapell.Etcd.Server;
using Kapell.Storage;
using Microsoft.Extensions.Logging;

namespace Kapell.Consul.Hosting;

/// <summary>A server's member of the store. Its client port is on loopback, and takes only the certificate in the data folder.</summary>
internal sealed class EmbeddedStore
{
    private const int VotersDefault = 5;
    private readonly string[] _args;

    public EmbeddedStore(AgentSettings settings, string folder, StorePlan plan, string member, string peerUrl)
    {
        (string authority, string certificate,
            string key) = StoreAuthority.Issue(plan.Authority, [settings.Advertise.ToString(), "127.0.0.1"]);
        (string caFile, string certFile, string keyFile) =
            (Path.Combine(folder, "store-ca.crt"), Path.Combine(folder, "store.crt"), Path.Combine(folder, "store.key"));
        Array.ForEach([(caFile, authority), (certFile, certificate), (keyFile, key)], static f => DurableFile.WriteText(f.Item1, f.Item2));
        string url = $"https://127.0.0.1:{FreePort()}";
        Client = new EtcdClientOptions
        {
            Endpoints = [url],
            CaFile = caFile,
            CertFile = certFile,
            KeyFile = keyFile,
            CallTimeout = TimeSpan.FromSeconds(10)
        };
        string[] tls = [$"cert-file={certFile}", $"key-file={keyFile}", $"trusted-ca-file={caFile}", "client-cert-auth"];

        // The member's own entry has its current address, which may differ from the one that it joined with.
        IEnumerable<string> members = plan.Members.Split(',')
            .Select(m => m.StartsWith(member + "=", StringComparison.Ordinal) ? $"{member}={peerUrl}" : m);
        _args =
        [
            $"--name={member}", $"--data-dir={DataDirectory(folder)}", $"--listen-client-urls={url}", $"--advertise-client-urls={url}",
            $"--listen-peer-urls={new Uri(peerUrl).Scheme}://{new IPEndPoint(settings.Bind, settings.StorePort)}",
            $"--initial-advertise-peer-urls={peerUrl}",
            $"--initial-cluster={string.Join(',', members)}", $"--initial-cluster-state={(plan.IsFounder ? "new" : "existing")}",
            $"--initial-cluster-token={plan.Id}", $"--keep-voters={Math.Max(VotersDefault, settings.Expect | 1)}", "--max-learners=16",
            "--max-txn-ops=10000000", $"--max-request-bytes={64 << 20}", $"--quota-backend-bytes={8L << 30}",
            .. tls.Select(static flag => "--" + flag),
            .. settings.Security.EncryptsAgents ? tls.Append("skip-client-san-verification").Select(static flag => "--peer-" + flag) : [],
            .. settings.IsDev && settings.DataDirectory.Length == 0 ? (string[])["--unsafe-no-fsync"] : [],
        ];
    }

    public EtcdClientOptions Client { get; }

    public static string DataDirectory(string folder) => Path.Combine(folder, "store");

    /// <summary>
    /// Runs the member until it is stopped, or until it cannot be a member any more: it was removed, or its log is outdated.
    /// </summary>
    /// <exception cref="IOException">The member has failed.</exception>
    public async Task RunAsync(TimeProvider time, ulong seed, ILoggerFactory logs, CancellationToken stopping)
    {
        using StringWriter said = new();
        if (await EtcdCommand.RunAsync(_args, time, seed, logs, said, stopping) is not (0 or EtcdCommand.LogIsOutdated))
        {
            throw new IOException($"the server's store has ended: {said.ToString().Trim()}");
        }
    }

    private static int FreePort()
    {
        using Socket socket = new(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp);
        socket.Bind(new IPEndPoint(IPAddress.Loopback, 0));
        return ((IPEndPoint)socket.LocalEndPoint!).Port;
    }
}
