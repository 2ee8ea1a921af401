using System.Net;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using Kapell.Etcd.Client;
using Kapell.SystemTests.Harness;
using Kapell.TestKit;

namespace Kapell.SystemTests.Moving;

/// <summary>Replaces three running members of etcd (0 to 2) with Kapell's (3 to 5). They have users, and mutual TLS between them.</summary>
public sealed class LiveEtcdTests : IAsyncDisposable
{
    private static readonly int[] Old = [0, 1, 2], New = [3, 4, 5], All = [.. Old, .. New];
    private readonly TestFolder _folder = new();
    private readonly int _ports = Ports.Consecutive(12);
    private readonly Dictionary<int, TestProcess> _members = [];
    private readonly List<EtcdClient> _clients = [];
    private readonly CancellationTokenSource _stopping = new();
    private readonly RegisterHistory _history = new();
    private readonly List<Task> _load = [];
    private readonly Dictionary<int, long> _leases = [];
    private string _etcd = "";
    private int _snapshotCount;

    private string[] TakeOver => ["member", "take-over", "--user=root:secret", $"--endpoints={string.Join(',', All.Select(ClientUrl))}",
        $"--peer-urls={string.Join(',', New.Select(PeerUrl))}"];

    [Fact(Explicit = true)]
    [Trait(Suite.Name, Suite.Slow)]
    [Trait(Suite.Stage, Suite.Last)]
    public Task Three_members_move_under_writes_watches_and_leases() => MoveAsync("3.4", bySnapshot: true);

    [Theory(Explicit = true)]
    [Trait(Suite.Name, Suite.Soak)]
    [InlineData("3.4", false)]
    [InlineData("3.5", true)]
    public Task Members_also_move_by_the_log_alone_and_from_a_newer_etcd(string version, bool bySnapshot) => MoveAsync(version, bySnapshot);

    private async Task MoveAsync(string version, bool bySnapshot)
    {
        _etcd = version == "3.4" ? Programs.Upstream("etcd") : Checkout.PathOf("artifacts/etcd-3.5/usr/bin/etcd");
        Assert.SkipUnless(File.Exists(_etcd), "needs etcd 3.5: run ./test soak on Debian");
        _snapshotCount = bySnapshot ? 10 : 100_000; // After its first snapshot, etcd sends its database to a new member.
        await StartEtcdAsync();
        _load.Add(_history.WatchAsync(Connect(0), _stopping.Token));
        await AddClientsAsync(Old);

        // The command is killed halfway, and so is a new member.
        await RestartAsync(New);
        await using (TestProcess first = TestProcess.Start(Programs.Kapell, TakeOver))
        {
            await first.UntilAsync(() => Task.FromResult(first.Output.Contains("promoting m4", StringComparison.Ordinal)),
                3 * Wait.Deadline);
        }

        Assert.Equal(bySnapshot, _members[3].Output.Contains("applied snapshot", StringComparison.Ordinal));
        await RestartAsync(3);
        Assert.Contains("joined", await TestProcess.RunAsync(3 * Wait.Deadline, Programs.Kapell, [.. TakeOver, "--only-join"]));
        await AddClientsAsync(New);
        await ControlAsync(3, "granted with TTL.600s", $"lease timetolive {_leases[0]:x}");
        await ControlAsync(3, "keepalived with TTL.600", $"lease keep-alive --once {_leases[0]:x}");
        await ControlAsync(3, "already expired", "lease timetolive 1");
        await new Shell("env").RefusesAsync("Error", $"{Etcdctl(3)} --command-timeout=1s --user=root:secret user add dropped:secret");
        await ControlAsync(0, "", "user add late:secret");

        _history.Pace = TimeSpan.FromMilliseconds(100);
        await AllWriteAsync();
        TimeSpan began = _history.Now;
        string said = await TestProcess.RunAsync(3 * Wait.Deadline, Programs.Kapell, TakeOver);
        Assert.Contains("taken over", said);
        await Wait.UntilAsync(() => Old.All(member => _members[member].HasExited));
        await AllWriteAsync();
        TestContext.Current.TestOutputHelper?.WriteLine(
            $"{said}etcd {version}: writes paused for {_history.LongestPause(began, _ => true)}, "
            + $"and by client for {string.Join(' ', All.Select(n => $"{_history.LongestPause(began, c => c == n).TotalSeconds:0.00}"))} s");

        _history.Pace = TimeSpan.FromSeconds(1);
        await RestartAsync(New);
        await AllWriteAsync();
        Assert.True(await _history.VerifyAsync() > 2 * All.Length);
        Assert.Contains("taken over", await TestProcess.UntilSuccessAsync(Programs.Kapell, TakeOver));
        await ControlAsync(4, "app\nlate\nroot", "user list");
        await ControlAsync(4, "^first$", "get --rev=2 other");
        foreach (int client in All)
        {
            await ControlAsync(5, $"attached keys..app/lease/{client}", $"lease timetolive --keys {_leases[client]:x}");
        }

        await new Shell("env").UntilRefusesAsync("permission denied", $"{Etcdctl(5)} --user=app:secret get other");
    }

    public async ValueTask DisposeAsync()
    {
        await _stopping.CancelAsync();
        await Task.WhenAny(Task.WhenAll(_load)); // AllWriteAsync has reported any failure.
        foreach (IAsyncDisposable part in _clients.Concat<IAsyncDisposable>(_members.Values))
        {
            await part.DisposeAsync();
        }

        _stopping.Dispose();
        _folder.Dispose();
    }

    private string ClientUrl(int member) => $"http://127.0.0.1:{_ports + member}";

    private string PeerUrl(int member) => $"https://127.0.0.1:{_ports + 6 + member}";

    private string Etcdctl(int member) =>
        $"'{Programs.Upstream("etcdctl")}' --endpoints={ClientUrl(member)} --dial-timeout=30s --command-timeout=30s";

    // A repeated command may find that its first attempt was applied.
    private Task ControlAsync(int member, string pattern, string command) => new Shell("env").UntilAsync(pattern,
        $"said=$({Etcdctl(member)} --user=root:secret {command} 2>&1); code=$?; echo \"$said\"; "
        + "case $said in *'already exists'*) ;; *) exit $code;; esac");

    /// <summary>A client that begins at one member, and knows all.</summary>
    private EtcdClient Connect(int member)
    {
        _clients.Add(new EtcdClient(new EtcdClientOptions
        {
            Endpoints = [.. All.Prepend(member).Distinct().Select(ClientUrl)],
            User = "app",
            Password = "secret",
        }, TimeProvider.System));
        return _clients[^1];
    }

    private async Task AddClientsAsync(int[] members)
    {
        foreach (int member in members)
        {
            string granted = await TestProcess.UntilSuccessAsync("sh", "-c", $"{Etcdctl(member)} --user=app:secret lease grant 600");
            _leases[member] = Convert.ToInt64(granted.Split(' ')[1], 16);
            await ControlAsync(member, "OK", $"put --lease={_leases[member]:x} app/lease/{member} held");
            _load.Add(_history.UseAsync(member, Connect(member), _leases[member], _stopping.Token));
        }

        await AllWriteAsync();
    }

    private async Task AllWriteAsync()
    {
        TimeSpan since = _history.Now;
        await Wait.UntilAsync(() => _history.WritersSince(since) == _leases.Count || _load.Exists(static task => task.IsCompleted));
        await Task.WhenAll(_load.Where(static task => task.IsCompleted));
    }

    private async Task StartEtcdAsync()
    {
        using ECDsa key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        CertificateRequest request = new("CN=peer", key, HashAlgorithmName.SHA256);
        SubjectAlternativeNameBuilder names = new();
        names.AddIpAddress(IPAddress.Loopback);
        request.CertificateExtensions.Add(names.Build());
        request.CertificateExtensions.Add(new X509BasicConstraintsExtension(true, false, 0, true));
        using X509Certificate2 certificate = request.CreateSelfSigned(DateTimeOffset.UtcNow.AddDays(-1), DateTimeOffset.UtcNow.AddDays(1));
        _folder.Write("peer.crt", certificate.ExportCertificatePem());
        _folder.Write("peer.key", key.ExportECPrivateKeyPem());

        await RestartAsync(Old);
        foreach (string command in (string[])["put other first", "put other second", "user add root:secret", "user add app:secret",
            "role add app", "role grant-permission app --prefix readwrite app/", "user grant-role app app", "auth enable"])
        {
            await ControlAsync(0, "", command);
        }
    }

    private async Task RestartAsync(params int[] members)
    {
        foreach (int member in members)
        {
            if (_members.Remove(member, out TestProcess? running))
            {
                await running.DisposeAsync();
            }

            string[] flags =
            [
                $"--name=m{member}", $"--data-dir={_folder.PathOf($"m{member}")}", "--bcrypt-cost=4",
                "--heartbeat-interval=500", "--election-timeout=5000",
                $"--listen-client-urls={ClientUrl(member)}", $"--advertise-client-urls={ClientUrl(member)}",
                $"--listen-peer-urls={PeerUrl(member)}", $"--initial-advertise-peer-urls={PeerUrl(member)}", "--peer-client-cert-auth",
                $"--peer-cert-file={_folder.PathOf("peer.crt")}", $"--peer-key-file={_folder.PathOf("peer.key")}",
                $"--peer-trusted-ca-file={_folder.PathOf("peer.crt")}",
            ];
            string founders = string.Join(',', Old.Select(old => $"m{old}={PeerUrl(old)}"));
            string[] command = Old.Contains(member)
                ? [_etcd, .. flags, $"--initial-cluster={founders}", $"--snapshot-count={_snapshotCount}"]
                : [Programs.Kapell, "etcd", .. flags, $"--follow-etcd={string.Join(',', Old.Select(PeerUrl))}"];

            // The kernel shares the CPU between sessions. In that of the tests, six members would starve beside the labs.
            _members[member] = TestProcess.Start("setsid", command);
        }
    }
}
