using System.Net;
using Kapell.Consul.Cluster;
using Kapell.Consul.Settings;
using Kapell.Consul.Tables;
using Kapell.Etcd.Client;
using Kapell.Etcd.Server;
using Kapell.Etcd.Server.Embedded;
using Kapell.Storage;
using Kapell.Transport.Sockets;
using Microsoft.Extensions.Logging;

namespace Kapell.Consul.Hosting;

/// <summary>A server's member of the store. Its client port is on loopback, and takes only the certificate in the data folder.</summary>
internal sealed class EmbeddedStore
{
    private readonly IdentityFile _identity;
    private readonly string[] _args, _schemes;
    private readonly TaskCompletionSource<EmbeddedMember> _started = new(TaskCreationOptions.RunContinuationsAsynchronously);

    /// <param name="goesOnAlone">True removes all other members, for a recovery.</param>
    public EmbeddedStore(AgentSettings settings, string folder, StorePlan plan, IdentityFile identity, AgentTls agents, bool goesOnAlone)
    {
        (_identity, _schemes) = (identity, agents.StoreSchemes);
        (string authority, string certificate,
            string key) = StoreAuthority.Issue(plan.Authority, [settings.Advertise.ToString(), "127.0.0.1"]);
        (string caFile, string certFile, string keyFile) =
            (Path.Combine(folder, "store-ca.crt"), Path.Combine(folder, "store.crt"), Path.Combine(folder, "store.key"));
        Array.ForEach([(caFile, authority), (certFile, certificate), (keyFile, key)], static f => DurableFile.WriteText(f.Item1, f.Item2));
        string url = $"https://127.0.0.1:{EphemeralPorts.Reserve()}";
        Client = new EtcdClientOptions
        {
            Endpoints = [url],
            CaFile = caFile,
            CertFile = certFile,
            KeyFile = keyFile,
            CallTimeout = TimeSpan.FromSeconds(10)
        };
        string[] tls = [$"cert-file={certFile}", $"key-file={keyFile}", $"trusted-ca-file={caFile}", "client-cert-auth"];

        // At its first start a member is recognized by its URL in the plan. Later the plan's addresses do not matter.
        string member = identity.Self.StoreMember;
        string peerUrl = plan.UrlOf(member) ?? throw new InvalidDataException("the plan in agent.json does not list this server");
        string members = plan.Members;
        if (identity.Current.HasStore)
        {
            peerUrl = $"{_schemes[0]}://{identity.Self.StoreEndpoint}";
            members = $"{member}={peerUrl}";
        }
        else if (!plan.IsFounder)
        {
            IEnumerable<string> others = plan.Members.Split(',').Select(static entry => entry.Split('=')[1]).Where(u => u != peerUrl);
            members = string.Join(',', InOwnSchemes(others).Select(static u => "other=" + u).Append($"{member}={peerUrl}"));
        }

        IPEndPoint listener = new(settings.Bind, settings.StorePort);
        _args =
        [
            $"--name={member}", $"--data-dir={DataDirectory(folder)}", $"--listen-client-urls={url}", $"--advertise-client-urls={url}",
            $"--listen-peer-urls=https://{listener}" + (agents.AcceptsPlain ? $",http://{listener}" : ""),
            $"--initial-advertise-peer-urls={peerUrl}",
            $"--initial-cluster={members}", $"--initial-cluster-state={(plan.IsFounder ? "new" : "existing")}",
            $"--initial-cluster-token={plan.Id}", "--max-learners=16", $"--force-new-cluster={(goesOnAlone ? "true" : "false")}",
            "--snapshot-count=64", // An entry holds up to a megabyte of writes, so the log's size decides when a checkpoint is due.
            "--max-txn-ops=10000000", $"--max-request-bytes={64 << 20}", $"--quota-backend-bytes={8L << 30}",
            .. tls.Select(static flag => "--" + flag),
            .. tls.Append("skip-client-san-verification").Select(static flag => "--peer-" + flag),
            .. settings.IsDev && settings.DataDirectory.Length == 0 ? (string[])["--unsafe-no-fsync"] : [],
        ];
    }

    public EtcdClientOptions Client { get; }

    /// <summary>Returns the state while the member knows a leader; else null.</summary>
    public required Func<State?> CurrentState { get; init; }

    public Task<EmbeddedMember> Started => _started.Task;

    public static string DataDirectory(string folder) => Path.Combine(folder, "store");

    /// <summary>
    /// Runs the member until it is stopped, or until it cannot be a member any more: it was removed, or its log is outdated.
    /// </summary>
    /// <exception cref="IOException">The member has failed.</exception>
    public async Task RunAsync(TimeProvider time, ulong seed, ILoggerFactory logs, CancellationToken stopping)
    {
        using StringWriter said = new();
        Embedding embedding = new(PeerUrls, _started.SetResult);
        int code = await EtcdCommand.RunEmbeddedAsync(_args, embedding, time, seed, logs, said, stopping);
        if (code is not (0 or EtcdCommand.LogIsOutdated))
        {
            string ending = $"the server's store has ended: {said.ToString().Trim()}";
            throw code == EtcdCommand.DataIsDamaged ? new DamagedStoreException(ending) : new IOException(ending);
        }
    }

    /// <summary>Adds the address that a member's server has told in a greeting, so that moved members meet without a leader.</summary>
    private IEnumerable<string> PeerUrls(string name, IEnumerable<string> known)
    {
        Member[] servers = _identity.Current.Servers;
        IEnumerable<string> all = servers.Select(static server => server.StoreEndpoint);
        if (Array.Find(servers, server => server.StoreMember == name) is { } told)
        {
            return InOwnSchemes(known.Append(told.StoreEndpoint));
        }

        // Without a leader, this member may be the one that was removed. Any current server tells it so.
        if (CurrentState() is not { } state)
        {
            return InOwnSchemes(known.Concat(all));
        }

        // The server that has taken the address of a dropped one would log each call for it.
        bool hasLeft = state.Members().Any(agent => agent is { StorePort: > 0, Status: MemberStatus.Left } && agent.StoreMember == name);
        return hasLeft ? InOwnSchemes(known).Except(InOwnSchemes(all)) : InOwnSchemes(known);
    }

    private IEnumerable<string> InOwnSchemes(IEnumerable<string> urls) => urls
        .Select(static url => url.Split("://")[^1]).Distinct()
        .Where(endpoint => endpoint != _identity.Self.StoreEndpoint && !endpoint.Contains(".invalid:", StringComparison.Ordinal))
        .SelectMany(endpoint => _schemes.Select(scheme => $"{scheme}://{endpoint}"));
}
