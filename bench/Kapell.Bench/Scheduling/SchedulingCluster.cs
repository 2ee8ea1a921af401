using System.Diagnostics;
using System.Security.Cryptography;
using Kapell.Bench.Measuring;
using Kapell.Client;
using Kapell.Machinery;

namespace Kapell.Bench.Scheduling;

/// <summary>A store, an API server and one scheduler as processes on loopback, started with empty data.</summary>
internal sealed class SchedulingCluster : IAsyncDisposable
{
    private const string Bench = "bench";
    private const string Scheduler = "scheduler";
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(60);
    private readonly SuiteCluster _store;
    private readonly Child _server;
    private readonly string _directory;
    private readonly List<(string Name, Child Process)> _others = [];
    private Child? _scheduler;

    private SchedulingCluster(SuiteCluster store, Child server, string directory, string kubeconfig)
    {
        (_store, _server, _directory) = (store, server, directory);
        Client = new KubeClient(Kubeconfig.LoadRestConfig(kubeconfig).WithUserAgent("kapell-bench"), TimeProvider.System);
    }

    public KubeClient Client { get; }

    public int SchedulerPid => _scheduler!.Id;

    /// <summary>The process IDs of the store, the API server and the scheduler.</summary>
    public IReadOnlyList<int> Pids => [.. _store.Pids, _server.Id, _scheduler!.Id];

    /// <param name="kapell">The program that has the store and the API server.</param>
    /// <param name="directory">The directory for all of the cluster's files, deleted on disposal.</param>
    public static async Task<SchedulingCluster> StartAsync(string kapell, string directory, CancellationToken cancellation)
    {
        string File(string name) => Path.Combine(directory, name);
        SuiteCluster store = await SuiteCluster.StartAsync("store", kapell + " etcd", [], 1, File("store"), cancellation);
        int port = SuiteCluster.FreePorts(1)[0];
        using (RSA key = RSA.Create(2048))
        {
            await System.IO.File.WriteAllTextAsync(File("tokens.key"), key.ExportRSAPrivateKeyPem(), cancellation);
        }

        // Each component has its own user, as in a real cluster, because API Priority and Fairness classifies requests by user.
        await System.IO.File.WriteAllTextAsync(File("tokens.csv"), $"""
            {Bench},{Bench},{Bench},system:masters
            {Scheduler},system:kube-scheduler,{Scheduler},
            controllers,system:kube-controller-manager,controllers,
            simulated nodes,system:node:simulated,nodes,system:nodes

            """, cancellation);

        // Admission plugins that mutate pods or nodes are disabled, as in upstream's scheduler_perf.
        Child server = Child.Start(kapell + " kube-apiserver",
        [
            "--etcd-servers", store.Url, "--bind-address", "127.0.0.1", "--secure-port", $"{port}", "--cert-dir", File("certificates"),
            "--token-auth-file", File("tokens.csv"),
            "--service-account-issuer", "https://bench", "--service-account-key-file", File("tokens.key"),
            "--service-account-signing-key-file", File("tokens.key"),
            "--disable-admission-plugins", "ServiceAccount,TaintNodesByCondition,Priority",
        ], File("server.log"));
        foreach (string user in (string[])[Bench, Scheduler, "controllers", "simulated nodes"])
        {
            await System.IO.File.WriteAllTextAsync(File(user + ".kubeconfig"), $$"""
                {"apiVersion":"v1","kind":"Config","current-context":"a","contexts":[{"name":"a","context":{"cluster":"a","user":"a"} }],
                 "clusters":[{"name":"a","cluster":{"server":"https://127.0.0.1:{{port}}","insecure-skip-tls-verify":true} }],"users":[{"name":"a","user":{"token":"{{user}}"} }]}
                """, cancellation);
        }

        // Raise the client's rate limit, or the benchmark would only measure upstream's default of 50 QPS.
        await System.IO.File.WriteAllTextAsync(File("scheduler.yaml"), $$"""
            {"apiVersion":"kubescheduler.config.k8s.io/v1","kind":"KubeSchedulerConfiguration","leaderElection":{"leaderElect":false},
             "clientConnection":{"kubeconfig":"{{File(Scheduler + ".kubeconfig")}}","qps":5000,"burst":5000} }
            """, cancellation);
        SchedulingCluster cluster = new(store, server, directory, File(Bench + ".kubeconfig"));
        try
        {
            await cluster.WaitAsync(cancellation);
            return cluster;
        }
        catch
        {
            await cluster.DisposeAsync();
            throw;
        }
    }

    /// <param name="command">Any program that accepts kube-scheduler's flags.</param>
    public void StartScheduler(string command) =>
        _scheduler = Child.Start(command, ["--config", Path.Combine(_directory, "scheduler.yaml"), "--secure-port", "0"],
            Path.Combine(_directory, "scheduler.log"));

    /// <summary>Starts an additional component as a child process.</summary>
    /// <param name="name">"controllers" or "simulated nodes": selects the component's kubeconfig and user.</param>
    /// <param name="command">The program and any leading arguments.</param>
    /// <param name="flags">The component's flags other than --kubeconfig.</param>
    public void Start(string name, string command, params string[] flags) =>
        _others.Add((name, Child.Start(command, [$"--kubeconfig={Path.Combine(_directory, name + ".kubeconfig")}", .. flags],
            Path.Combine(_directory, name + ".log"))));

    /// <summary>Returns the CPU time and memory of each component, by name.</summary>
    public Dictionary<string, ServerUsage> Usage()
    {
        (string Name, int Process)[] all = [("store", _store.Pids[0]), ("API server", _server.Id), ("scheduler", _scheduler!.Id),
            .. _others.Select(static o => (o.Name, o.Process.Id))];
        return all.ToDictionary(static c => c.Name, static c => ServerProcess.Sample(c.Process)!.Value);
    }

    /// <exception cref="IOException">A component has exited. The message has the last lines of its log.</exception>
    public void ThrowIfSchedulerEnded()
    {
        _scheduler?.ThrowIfEnded();
        _others.ForEach(static o => o.Process.ThrowIfEnded());
    }

    public async ValueTask DisposeAsync()
    {
        Client.Dispose();
        foreach ((_, Child other) in _others)
        {
            await other.DisposeAsync();
        }

        if (_scheduler is not null)
        {
            await _scheduler.DisposeAsync();
        }

        await _server.DisposeAsync();
        await _store.DisposeAsync();
        Directory.Delete(_directory, recursive: true);
    }

    private async Task WaitAsync(CancellationToken cancellation)
    {
        long began = Stopwatch.GetTimestamp();
        while (true)
        {
            _server.ThrowIfEnded();
            try
            {
                await Client.GetAsync(Resources.Namespaces, new ObjectKey("", "default"), cancellation);
                return;
            }
            catch (Exception e) when (e is HttpRequestException or StatusException)
            {
                if (Stopwatch.GetElapsedTime(began) > Patience)
                {
                    throw new IOException($"the API server does not answer after {Patience.TotalSeconds} s: {e.Message}");
                }

                await Task.Delay(100, cancellation); // The API server is not ready yet.
            }
        }
    }
}
