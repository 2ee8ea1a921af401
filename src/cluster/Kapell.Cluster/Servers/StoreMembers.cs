using System.Net.Sockets;
using Google.Protobuf;
using Grpc.Core;
using Kapell.Cluster.DataFolder;
using Kapell.Etcd.Client;
using Kapell.Etcd.Client.Members;
using Kapell.Etcd.Protocol;
using Kapell.Lifecycle;

namespace Kapell.Cluster.Servers;

/// <summary>Asks the etcd members for a <see cref="Survey"/>, and performs the steps that write to the store.</summary>
/// <param name="layout">The data folder with the client certificate.</param>
/// <param name="port">The store's client port, which is the same on all servers.</param>
internal sealed class StoreMembers(ClusterLayout layout, int port, TimeProvider time)
{
    private static readonly TimeSpan CallTimeout = TimeSpan.FromSeconds(3);

    public string LocalUrl { get; } = $"https://127.0.0.1:{port}";

    /// <summary>Null connects for each call.</summary>
    public KeptClient<EtcdClient>? Own { get; init; }

    /// <summary>The clients with which a server asks the other members. Null connects for each call.</summary>
    public KeptMembers? Others { get; init; }

    /// <summary>The client URLs of all members as last seen, this one's included.</summary>
    public IReadOnlyList<string> Known => [.. layout.Record.Read().Servers.Select(static s => s.Url)];

    public EtcdClientOptions Options(IReadOnlyList<string> endpoints) => new()
    {
        Endpoints = endpoints, CallTimeout = CallTimeout, DialTimeout = CallTimeout,
        CaFile = layout.PkiFile("etcd-ca.crt"), CertFile = layout.PkiFile("apiserver-etcd-client.crt"),
        KeyFile = layout.PkiFile("apiserver-etcd-client.key"),
    };

    public EtcdClient ConnectToOwn() => ConnectTo(LocalUrl);

    public EtcdClient ConnectTo(string url) => new(Options([url]) with { SendsPings = false }, time);

    /// <summary>Runs calls on a client of these endpoints.</summary>
    public async Task<T> UseAsync<T>(IReadOnlyList<string> endpoints, Func<EtcdClient, Task<T>> use)
    {
        if (Own is not null && endpoints is [var only] && only == LocalUrl)
        {
            return await Own.UseAsync(use);
        }

        await using EtcdClient store = new(Options(endpoints), time);
        return await use(store);
    }

    /// <returns>Null if the member does not answer.</returns>
    public Task<EtcdStatus?> OwnStatusAsync(CancellationToken stopping) =>
        TryAsync(LocalUrl, async store => EtcdStatus.Of(await StatusAsync(store, stopping)), stopping);

    /// <summary>Asks the given servers, and then those that their answers name.</summary>
    /// <param name="running">This server's name if its member runs; otherwise null.</param>
    public async Task<Survey> SurveyAsync(IEnumerable<KnownServer> servers, string? running, CancellationToken stopping)
    {
        Task<MemberAnswer?> own = running is null ? Task.FromResult<MemberAnswer?>(null) : AskAsync(new(LocalUrl, running), stopping);
        HashSet<string> asked = [];
        Task<MemberAnswer?[]> AskNewAsync(IEnumerable<KnownServer> some) =>
            Task.WhenAll(some.Where(s => s.Name != running && asked.Add(s.Url)).Select(s => AskAsync(s, stopping)).ToArray());

        MemberAnswer?[] answers = await AskNewAsync(servers);
        Survey survey = new(await own, []);
        do
        {
            survey = answers.OfType<MemberAnswer>().Aggregate(survey, static (all, answer) => all.With(answer));
            answers = await AskNewAsync(survey.Named(port));
        }
        while (answers.Length > 0);
        Others?.KeepOnly(asked);
        return survey;
    }

    /// <returns>Null if the member does not answer.</returns>
    public Task<MemberAnswer?> AskAsync(KnownServer server, CancellationToken stopping) =>
        TryAsync(server.Url, store => ReadAnswerAsync(store, server, stopping), stopping);

    /// <summary>Returns the servers whose etcd client port accepts a TCP connection.</summary>
    public async Task<IReadOnlyList<KnownServer>> ListeningAsync(IEnumerable<KnownServer> servers, CancellationToken stopping) =>
    [
        .. (await Task.WhenAll(servers.Select(async server =>
        {
            using TcpClient probe = new();
            using CancellationTokenSource late = new(CallTimeout, time);
            try
            {
                await probe.ConnectAsync(new Uri(server.Url).Host, new Uri(server.Url).Port, late.Token).AsTask().WaitAsync(stopping);
                return server;
            }
            catch (Exception e) when (e is SocketException || (e is OperationCanceledException && !stopping.IsCancellationRequested))
            {
                return null;
            }
        }))).OfType<KnownServer>(),
    ];

    /// <exception cref="RpcException">The store refuses the step, or has no quorum.</exception>
    public async Task PerformAsync(StoreStep step, CancellationToken stopping)
    {
        using ClusterAccess store = new(Options([step.Via]), time);
        await (step switch
        {
            WriteNotes write => WriteAsync(write, stopping),
            AddLearner add => store.AddLearnerAsync([add.PeerUrl], add.Replaces, stopping),
            MoveMember move => store.UpdateAsync(move.Id, [move.PeerUrl], stopping),
            PromoteMember promote => store.PromoteAsync(promote.Id, stopping),
            RemoveMember remove => store.RemoveAsync(remove.Id, stopping),
            _ => throw new ArgumentOutOfRangeException(nameof(step), step, "the store cannot perform this step"),
        });
    }

    /// <exception cref="RpcException">The member at this URL does not lead, or the target does not take over.</exception>
    public Task MoveLeaderAsync(string leaderUrl, ulong target, CancellationToken stopping) => UseAsync([leaderUrl], async store =>
        await new Maintenance.MaintenanceClient(store.Connection.Channel)
            .MoveLeaderAsync(new MoveLeaderRequest { TargetID = target }, Call(stopping)));

    private static ByteString KeyOf(string note) => ByteString.CopyFromUtf8(Notes.Prefix + note);

    private async Task<T?> TryAsync<T>(string url, Func<EtcdClient, Task<T>> ask, CancellationToken stopping) where T : class
    {
        try
        {
            return Others is null || url == LocalUrl ? await UseAsync([url], ask) : await Others.ReadAsync(url, ask, stopping);
        }
        catch (RpcException) when (!stopping.IsCancellationRequested)
        {
            return null;
        }
    }

    internal static async Task<StatusResponse> StatusAsync(EtcdClient store, CancellationToken stopping) =>
        await new Maintenance.MaintenanceClient(store.Connection.Channel).StatusAsync(new StatusRequest(), Call(stopping));

    private static async Task<MemberAnswer> ReadAnswerAsync(EtcdClient store, KnownServer server, CancellationToken stopping)
    {
        Etcd.Protocol.Cluster.ClusterClient cluster = new(store.Connection.Channel);
        async Task<MemberListResponse?> ListAsync(bool isLinearizable)
        {
            try
            {
                return await cluster.MemberListAsync(new MemberListRequest { Linearizable = isLinearizable }, Call(stopping));
            }
            catch (RpcException) when (isLinearizable && !stopping.IsCancellationRequested)
            {
                return null; // the member has no quorum, or does not follow its leader
            }
        }

        StatusResponse status = await StatusAsync(store, stopping);
        MemberListResponse? current = status.IsLearner || status.Leader == 0 ? null : await ListAsync(isLinearizable: true);
        MemberListResponse? list = current ?? (status.IsLearner ? null : await ListAsync(isLinearizable: false));

        // After the linearizable read, the member's own copy of the notes is current too.
        RangeResponse notes = await store.Connection.Kv.RangeAsync(new RangeRequest
        {
            Key = KeyOf(""), RangeEnd = ByteString.CopyFrom(EtcdRange.Prefix(KeyOf("").Memory).End.Span), Serializable = true,
        }, Call(stopping));
        return new MemberAnswer(server.Url, server.Name, status.Header.ClusterId, status.Header.MemberId)
        {
            IsLearner = status.IsLearner, Leads = status.Leader == status.Header.MemberId, HasQuorum = current is not null,
            Term = status.RaftTerm, Revision = notes.Header.Revision,
            Members = [.. list?.Members.Select(static m =>
                new StoreMember(m.ID, m.Name, m.IsLearner, m.PeerURLs.FirstOrDefault() ?? "", m.ClientURLs.FirstOrDefault() ?? ""))
                ?? []],
            Notes = notes.Kvs.ToDictionary(static kv => kv.Key.ToStringUtf8()[Notes.Prefix.Length..],
                static kv => new StoreNote(kv.Value.ToStringUtf8(), kv.ModRevision)),
        };
    }

    private async Task WriteAsync(WriteNotes write, CancellationToken stopping)
    {
        await using EtcdClient store = new(Options([write.Via]), time);
        EtcdTxn txn = new([.. write.Unchanged.Select(
            static n => new EtcdCompare(EtcdCompareTarget.ModRevision, KeyOf(n.Name).Memory, n.Revision))],
            [.. write.Values.Select(static n => n.Text is null ? (EtcdOp)new EtcdDelete(KeyOf(n.Name).Memory)
                : new EtcdPut(KeyOf(n.Name).Memory, ByteString.CopyFromUtf8(n.Text).Memory))], []);
        if (!(await store.TxnAsync(txn, stopping)).Succeeded)
        {
            throw new RpcException(new Status(StatusCode.Aborted, $"another command has changed the note {write.Unchanged[0].Name}"));
        }
    }

    private static CallOptions Call(CancellationToken stopping) => CallDeadline.After(CallTimeout, stopping);
}
