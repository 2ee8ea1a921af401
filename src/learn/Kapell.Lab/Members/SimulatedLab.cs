using System.Collections.Concurrent;
using System.Diagnostics;
using Kapell.Etcd.Client;
using Kapell.Lab.Facts;
using Kapell.Lab.Faults;
using Kapell.Lab.Processes;

namespace Kapell.Lab.Members;

/// <summary>
/// A cluster lab that needs no privileges: one server with simulated nodes on loopback, and three processes that compete for running
/// the controllers of Deployments and ReplicaSets.
/// </summary>
public sealed class SimulatedLab(LabPlan plan, TimeProvider time) : ILab
{
    /// <summary>The hidden subcommand that runs the server: <c>kapell lab serve FOLDER FIRST-PORT</c>.</summary>
    public const string ServeVerb = "serve";

    /// <summary>The name of the server, and of its first node.</summary>
    public const string Server = "server1";

    /// <summary>The file in its data folder that the server writes once it is ready.</summary>
    public const string ReadyFile = "lab-ready";

    private const int PortCount = 5; // the API server, the store's two, and two kubelets
    private static readonly string[] Machines = [Server, "controllers1", "controllers2", "controllers3"];
    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(100), StatusTimeout = TimeSpan.FromSeconds(10);
    private readonly ConcurrentDictionary<string, LabProcess> _processes = new(StringComparer.Ordinal);
    private int _firstPort;

    private string Data => Path.Combine(plan.Folder, Server);

    /// <summary>A folder in which the program has the name <c>kapell</c>, whatever its own file is called.</summary>
    private string Programs => Path.Combine(plan.Folder, "bin");

    private string Api => $"https://127.0.0.1:{_firstPort}";

    private EtcdClientOptions Store => new()
    {
        Endpoints = [$"https://127.0.0.1:{_firstPort + 1}"],
        CallTimeout = StatusTimeout,
        CaFile = Pki("etcd-ca.crt"),
        CertFile = Pki("apiserver-etcd-client.crt"),
        KeyFile = Pki("apiserver-etcd-client.key"),
    };

    /// <inheritdoc/>
    public async Task StartAsync(IProgress<string> progress, CancellationToken cancellation)
    {
        File.CreateSymbolicLink(Path.Combine(Directory.CreateDirectory(Programs).FullName, "kapell"), plan.Executable);
        _firstPort = MemberPorts.FindRange(PortCount);
        progress.Report($"the nodes {Server} and node1 are simulated: pods are scheduled and seem to run, but no container starts");
        foreach (string name in Machines)
        {
            await StartAsync(name, cancellation);
        }
    }

    /// <inheritdoc/>
    public async Task<LabFacts> FactsAsync(CancellationToken cancellation)
    {
        EtcdStatus? status = StateOf(Server) == "running" ? await EtcdStatus.ReadAsync(Store, time, cancellation) : null;
        MemberFacts? member = status is null ? null : StoreView.FactsOf(status, new Dictionary<string, EtcdStatus> { [Server] = status });
        return new LabFacts
        {
            Name = plan.Name,
            Kind = "cluster",
            Store = status is null ? null : StoreView.QuorumOf([(Server, status)], 1, new LinkFaults()),
            Machines = [.. Machines.Select(name => new MachineFacts
            {
                Name = name, State = StateOf(name), Address = name == Server ? Api : "", IsWorker = name != Server,
                Member = name == Server ? member : null,
                Reason = _processes.GetValueOrDefault(name) is { HasEnded: true } ended ? ended.LastWords : "",
            })],
            Faults = [.. Machines.Except(_processes.Keys).Select(static name => new FaultFacts("kill", [name], $"{name} is killed"))],
        };
    }

    /// <inheritdoc/>
    public async Task<string> KillAsync(string name, CancellationToken cancellation)
    {
        if (_processes.TryRemove(Known(name), out LabProcess? process))
        {
            await process.KillAsync();
            process.Dispose();
        }

        return $"{name} is killed";
    }

    /// <inheritdoc/>
    public async Task<string> StartAsync(string name, CancellationToken cancellation)
    {
        if (StateOf(name) == "running")
        {
            throw new LabException($"{name} is running, not killed or ended", "kapell lab status");
        }

        await KillAsync(name, cancellation);
        ProcessStartInfo start = new(plan.Executable, name == Server ? ["lab", ServeVerb, Data, $"{_firstPort}"] :
        [
            "controller-manager", "--kubeconfig=" + Path.Combine(Data, "conf", "controller-manager.kubeconfig"), "--secure-port=0",
            "--controllers=deployment-controller,replicaset-controller", "--use-service-account-credentials=true",
            "--leader-elect-identity=" + name,
        ]);
        start.Environment[EndWithParent.Variable] = "1";
        start.Environment["DOTNET_EnableDiagnostics"] = "0"; // The diagnostic sockets would outlive a kill.
        LabProcess process = _processes[name] = new LabProcess(plan.Folder, name, start);

        // The server ends by itself if it is not ready in time.
        string ready = Path.Combine(Data, ReadyFile);
        while (name == Server && !(File.Exists(ready) && await File.ReadAllTextAsync(ready, cancellation) == $"{process.Id}"))
        {
            if (process.HasEnded)
            {
                throw new LabException($"{name} ended while it started: {process.Tail()}", "is there room on the disk?");
            }

            await Task.Delay(Pause, time, cancellation);
        }

        return $"{name} is back";
    }

    /// <inheritdoc/>
    public LabShell ShellOf(string? name)
    {
        Dictionary<string, string> variables = new()
        {
            ["KUBECONFIG"] = Path.Combine(Data, "kubeconfig"),
            ["LAB_API"] = Api,
            ["LAB_PKI"] = Pki(""),
            ["ETCDCTL_API"] = "3",
            ["ETCDCTL_ENDPOINTS"] = Store.Endpoints[0],
            ["ETCDCTL_CACERT"] = Store.CaFile,
            ["ETCDCTL_CERT"] = Store.CertFile,
            ["ETCDCTL_KEY"] = Store.KeyFile,
        };
        if (name is not null)
        {
            _ = Known(name);
            variables["PATH"] = Programs;
        }

        return new LabShell([], variables);
    }

    /// <inheritdoc/>
    public async ValueTask DisposeAsync() => await Task.WhenAll(Machines.Select(name => KillAsync(name, CancellationToken.None)));

    Task<string> ILab.FreezeAsync(string name, CancellationToken cancellation) => throw NeedsMachines();

    Task<string> ILab.WakeAsync(string name, CancellationToken cancellation) => throw NeedsMachines();

    Task<string> ILab.CutAsync(IReadOnlyList<string> names, bool oneWay, CancellationToken cancellation) => throw NeedsMachines();

    Task<string> ILab.DelayAsync(string name, TimeSpan delay, CancellationToken cancellation) => throw NeedsMachines();

    Task<string> ILab.HealAsync(CancellationToken cancellation) => throw NeedsMachines();

    Task<string> ILab.WipeAsync(string name, CancellationToken cancellation) => throw NeedsMachines();

    Task<string> ILab.ReaddressAsync(string name, CancellationToken cancellation) => throw NeedsMachines();

    Task<string> ILab.SetClockAsync(string name, TimeSpan offset, CancellationToken cancellation) => throw NeedsMachines();

    Task<string> ILab.FillAsync(string name, CancellationToken cancellation) => throw NeedsMachines();

    private static LabException NeedsMachines() => new("the processes of a simulated lab can only be killed and started",
        "kapell lab up --members 5 has more faults, and sudo kapell lab up --nodes 2 has all");

    private static string Known(string name) => Machines.Contains(name) ? name
        : throw new LabException($"the lab has no machine \"{name}\"", $"it is one of {string.Join(", ", Machines)}");

    private string StateOf(string name) => _processes.GetValueOrDefault(name) switch
    {
        null => "killed",
        { HasEnded: true } => "ended",
        _ => "running",
    };

    private string Pki(string file) => Path.Combine(Data, "pki", file);
}
