using System.Globalization;
using Grpc.Net.Client;
using Kapell.Base;
using Kapell.Etcd.Protocol;
using Kapell.TestKit;
using Xunit;

namespace Kapell.Conformance.Etcd;

/// <summary>Joins two members to a running etcd (member 0) by its log. <c>KAPELL_SEED</c> chooses another history.</summary>
[Trait("Members", "own")]
public sealed class LiveTakeoverTests : IAsyncDisposable
{
    private static readonly string Etcd35 = Checkout.PathOf("artifacts/etcd-3.5/usr/bin/etcd");
    private readonly TestFolder _folder = new();
    private readonly int _ports = Ports.Consecutive(6);
    private readonly List<TestProcess> _processes = [];
    private readonly List<GrpcChannel> _members = [];

    /// <summary>Only the soak installs etcd 3.5.</summary>
    public static TheoryData<string> Versions => File.Exists(Etcd35) ? ["3.4", "3.5"] : ["3.4"];

    [Theory]
    [MemberData(nameof(Versions))]
    public async Task All_members_are_equal_after_a_generated_history_of_users_roles_and_leases(string version)
    {
        ulong seed = ulong.Parse(Environment.GetEnvironmentVariable("KAPELL_SEED") ?? "1", CultureInfo.InvariantCulture);
        AuthHistory history = await StartAsync(version == "3.5" ? Etcd35 : Programs.Upstream("etcd"), seed);
        await history.RunAsync(400, _members[0]);
        Assert.Matches("joined", await JoinAsync());
        for (int round = 0; round < 8; round++)
        {
            await history.RunAsync(50, [.. _members]);
            Assert.Equal(await history.ReadAsync(_members[0]), await history.ReadAsync(_members[1 + (round % 2)]));
        }

        Assert.Matches("joined", await JoinAsync());
    }

    [Fact]
    public async Task The_join_is_undone_if_only_the_roles_differ()
    {
        // With many permissions on one key, Go's unstable sort decides which of them etcd replaces.
        AuthHistory history = await StartAsync(Programs.Upstream("etcd"), seed: 1);
        Auth.AuthClient auth = new(_members[0]);
        for (int i = 0; i < 120; i++)
        {
            Permission permission = new()
            {
                PermType = (Permission.Types.Type)(i / 40),
                Key = StoreClient.Bytes($"k{i % 2}"),
                RangeEnd = StoreClient.Bytes($"l{i % 40}"),
            };
            await auth.RoleGrantPermissionAsync(
                new() { Name = "dev", Perm = permission }, history.Root, cancellationToken: TestContext.Current.CancellationToken);
        }

        Assert.Matches("failed: only .* has role dev with", await JoinAsync());
        MemberListResponse left = await new Kapell.Etcd.Protocol.Cluster.ClusterClient(_members[0])
            .MemberListAsync(new(), history.Root, cancellationToken: TestContext.Current.CancellationToken);
        Assert.Equal("m0", Assert.Single(left.Members).Name);
    }

    public async ValueTask DisposeAsync()
    {
        _members.ForEach(static member => member.Dispose());
        foreach (TestProcess process in _processes)
        {
            await process.DisposeAsync();
        }

        _folder.Dispose();
    }

    private string ClientUrl(int member) => $"http://127.0.0.1:{_ports + member}";

    private string PeerUrl(int member) => $"http://127.0.0.1:{_ports + 3 + member}";

    private async Task<AuthHistory> StartAsync(string etcd, ulong seed)
    {
        Start(0, etcd, $"--initial-cluster=m0={PeerUrl(0)}", "--strict-reconfig-check=false", "--logger=zap");
        Start(1, Programs.Kapell, "etcd", $"--follow-etcd={PeerUrl(0)}");
        Start(2, Programs.Kapell, "etcd", $"--follow-etcd={PeerUrl(0)}");
        await _processes[0].UntilAsync(() => Task.FromResult(_processes[0].Output.Contains("serving client", StringComparison.Ordinal)));
        AuthHistory history = new(new Prng(seed), _members[0]);
        await history.BeginAsync();
        return history;
    }

    private void Start(int member, string program, params string[] flags)
    {
        // The long election timeout keeps etcd the leader on a busy machine.
        _processes.Add(TestProcess.Start(program,
        [
            .. flags, $"--name=m{member}", $"--data-dir={_folder.PathOf($"m{member}")}", "--bcrypt-cost=4", "--election-timeout=5000",
            $"--listen-client-urls={ClientUrl(member)}", $"--advertise-client-urls={ClientUrl(member)}",
            $"--listen-peer-urls={PeerUrl(member)}", $"--initial-advertise-peer-urls={PeerUrl(member)}",
        ]));
        _members.Add(GrpcChannel.ForAddress(ClientUrl(member),
            new GrpcChannelOptions { HttpHandler = new SocketsHttpHandler { UseProxy = false }, DisposeHttpClient = true }));
    }

    private async Task<string> JoinAsync()
    {
        TestProcess.Outcome outcome = await TestProcess.CaptureAsync(Programs.Kapell,
        [
            "member", "take-over", "--only-join", $"--user=root:{AuthHistory.Password}", $"--endpoints={ClientUrl(0)}",
            $"--peer-urls={PeerUrl(1)},{PeerUrl(2)}",
        ]);
        TestContext.Current.TestOutputHelper?.WriteLine(outcome.ToString());
        return outcome.Output;
    }
}
