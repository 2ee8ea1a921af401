using System.Globalization;
using System.Security.Cryptography;
using Kapell.Client;
using Kapell.Machinery;
using Kapell.Testing;

namespace Kapell.Chaos.World;

/// <summary>
/// The control plane under test: three etcd members, two API servers, two controller managers, two schedulers and simulated nodes, each as
/// a process on loopback.
/// </summary>
internal sealed class ChaosCluster : IAsyncDisposable
{
    private const string Token = "chaos";
    private const int Members = 3, Servers = 2;
    private static readonly TimeSpan WatchPause = TimeSpan.FromMilliseconds(500);
    private readonly List<Part> _parts = [];
    private readonly List<KubeClient> _clients = [];
    private readonly HashSet<string> _down = [];
    private readonly CancellationTokenSource _stop = new();
    private readonly Ports _ports = new((2 * Members) + Servers);
    private Task _watching = Task.CompletedTask;
    private int _next;

    public ChaosCluster(string state, string program, int nodes)
    {
        Nodes = nodes;
        int[] ports = [.. _ports.Numbers];
        string Client(int i) => $"http://127.0.0.1:{ports[2 * i]}";
        string Peer(int i) => $"http://127.0.0.1:{ports[(2 * i) + 1]}";
        string cluster = string.Join(',', Enumerable.Range(0, Members).Select(i => $"store-{i}={Peer(i)}"));
        string[] members = [.. Enumerable.Range(0, Members).Select(Client)];
        Store = new StoreMembers(members);
        for (int i = 0; i < Members; i++)
        {
            Add($"store-{i}", "etcd", $"--name=store-{i}", $"--data-dir={state}/store-{i}", $"--listen-client-urls={Client(i)}",
                $"--advertise-client-urls={Client(i)}",
                $"--listen-peer-urls={Peer(i)}", $"--initial-advertise-peer-urls={Peer(i)}", $"--initial-cluster={cluster}");
        }

        using (RSA key = RSA.Create(2048))
        {
            File.WriteAllText(Path.Combine(state, "sa.key"), key.ExportPkcs8PrivateKeyPem());
            File.WriteAllText(Path.Combine(state, "sa.pub"), key.ExportSubjectPublicKeyInfoPem());
        }

        File.WriteAllText(Path.Combine(state, "tokens"), $"{Token},admin,admin,system:masters\n");
        for (int i = 0; i < Servers; i++)
        {
            int port = ports[(2 * Members) + i];
            Add($"server-{i}", "kube-apiserver", $"--etcd-servers={string.Join(',', members)}", $"--secure-port={port}",
                "--bind-address=127.0.0.1", "--advertise-address=10.200.0.1",
                $"--cert-dir={state}/certificates-{i}", $"--service-account-key-file={state}/sa.pub",
                $"--service-account-signing-key-file={state}/sa.key",
                "--service-account-issuer=https://kubernetes.default.svc", "--authorization-mode=RBAC", $"--token-auth-file={state}/tokens",
                "--service-cluster-ip-range=10.99.0.0/16", "--endpoint-reconciler-type=none");
            string kubeconfig = Path.Combine(state, $"kubeconfig-{i}");
            File.WriteAllText(kubeconfig, $$"""
                apiVersion: v1
                kind: Config
                clusters: [{name: c, cluster: {server: "https://127.0.0.1:{{port}}", insecure-skip-tls-verify: true} }]
                users: [{name: u, user: {token: {{Token}} } }]
                contexts: [{name: c, context: {cluster: c, user: u} }]
                current-context: c

                """);
            _clients.Add(new KubeClient(Kubeconfig.LoadRestConfig(kubeconfig) with { Qps = 0 }, TimeProvider.System));
            // Short leader-election leases speed up failover; with the defaults a run would mostly wait.
            string[] election = ["--leader-elect=true", "--leader-elect-lease-duration=8s", "--leader-elect-renew-deadline=6s",
                "--leader-elect-retry-period=1s"];
            Add($"controllers-{i}", ["kube-controller-manager", .. election, $"--kubeconfig={kubeconfig}", "--secure-port=0",
                $"--service-account-private-key-file={state}/sa.key"]);
            Add($"scheduler-{i}", ["kube-scheduler", .. election, $"--kubeconfig={kubeconfig}", "--secure-port=0"]);
        }

        Add("nodes", "simulated-nodes", $"--kubeconfig={state}/kubeconfig-0", $"--nodes={nodes}");

        void Add(string name, params string[] args) => _parts.Add(new Part(name, program, args, state));
    }

    public static IReadOnlyList<string> PartNames { get; } =
        ["store-0", "store-1", "store-2", "server-0", "server-1", "controllers-0", "controllers-1", "scheduler-0", "scheduler-1", "nodes"];

    /// <summary>The path of the kapell executable that was built with this test.</summary>
    public static string Built =>
        Path.GetFullPath(Path.Combine(AppContext.BaseDirectory, "../../../../../..", "src", "Kapell", "bin", "Release", "net11.0",
            "kapell"));

    public int Nodes { get; }

    public StoreMembers Store { get; }

    /// <summary>A client for the next API server, round robin, so that each server must see writes made through the other.</summary>
    public KubeClient Client => _clients[(Interlocked.Increment(ref _next) & int.MaxValue) % _clients.Count];

    public async Task StartAsync()
    {
        foreach (Part part in _parts)
        {
            part.Start();
        }

        _watching = SuperviseAsync(_stop.Token);
        for (int ready = 0; ready < Nodes; await Task.Delay(WatchPause))
        {
            KubeList nodes = await Patience.UntilAnsweredAsync(() => Client.ListAsync(Resources.Nodes, "", CancellationToken.None));
            ready = nodes.Items.Count(
                static n => n.Status.Items("conditions").Any(static c => c.Text("type") == "Ready" && c.Text("status") == "True"));
        }

        // Wait until the new cluster has finished creating its default roles, flow schemas and service accounts.
        for (int before = -1, now = 0; before != now; await Task.Delay(4 * WatchPause))
        {
            (before, now) = (now, (await Patience.UntilAnsweredAsync(Store.KeysAsync)).Count);
        }
    }

    /// <summary>Kills a component and restarts it after <paramref name="downFor"/>.</summary>
    public async Task KillAsync(string name, TimeSpan downFor)
    {
        Part part = _parts.First(p => p.Name == name);
        lock (_down)
        {
            if (!_down.Add(name))
            {
                return; // still down from the previous kill
            }
        }

        part.Kill();
        await Task.Delay(downFor);
        part.Start();
        lock (_down)
        {
            _down.Remove(name);
        }
    }

    /// <summary>Lists the working set of each process in MiB.</summary>
    public string Memory() => string.Join(", ", _parts.Select(static p =>
    {
        using System.Diagnostics.Process process = System.Diagnostics.Process.GetProcessById(p.Id);
        return string.Create(CultureInfo.InvariantCulture, $"{p.Name} {process.WorkingSet64 >> 20}");
    }));

    public async ValueTask DisposeAsync()
    {
        await _stop.CancelAsync();
        await _watching;
        foreach (Part part in Enumerable.Reverse(_parts))
        {
            part.Dispose();
        }

        _clients.ForEach(static c => c.Dispose());
        Store.Dispose();
        _stop.Dispose();
        _ports.Dispose();
    }

    private async Task SuperviseAsync(CancellationToken stopping)
    {
        while (!stopping.IsCancellationRequested)
        {
            foreach (Part part in _parts)
            {
                bool isOurs;
                lock (_down)
                {
                    isOurs = !_down.Contains(part.Name);
                }

                if (isOurs && part.HasEnded)
                {
                    part.Start();
                }
            }

            await Task.Delay(WatchPause, CancellationToken.None);
        }
    }
}
