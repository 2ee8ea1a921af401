using System.Collections.Concurrent;
using Kapell.SystemTests.Drills;
using Kapell.SystemTests.Harness;

namespace Kapell.SystemTests.Year.Cluster;

/// <summary>The lab of a year, with the application and its clients.</summary>
internal sealed class YearCluster : IAsyncDisposable
{
    private readonly ConcurrentDictionary<Machine, ServerLink> _links = [];
    private Ledger? _ledger;

    public YearCluster(Shape shape, Journal journal)
    {
        (Shape, Journal, Owner) = (shape, journal, new Owner(this));
        Machines = [.. shape.Machines.Select(name => new Machine(Lab, name, shape.Servers.Contains(name), journal))];
        Servers = Machines[..shape.ServerCount];
    }

    public MachineLab Lab { get; } = new();

    public Shape Shape { get; }

    public Journal Journal { get; }

    public Owner Owner { get; }

    public Machine[] Machines { get; }

    public Machine[] Servers { get; }

    public Ledger Ledger => _ledger!;

    /// <summary>The time by which the year is ahead of the real clock.</summary>
    public TimeSpan Age { get; set; }

    /// <summary>The work that the steps leave for the time after all faults of the episode, in order.</summary>
    public List<Func<Task>> Chores { get; } = [];

    /// <summary>The work that needs every machine back, and so follows all <see cref="Chores"/>.</summary>
    public List<Func<Task>> LastChores { get; } = [];

    public Machine this[string name] => Machines.Single(machine => machine.Name == name);

    public async Task StartAsync()
    {
        string images = await ShopImages.FolderAsync();
        Task starting = Lab.LabAsync("up", $"--servers={Shape.ServerCount}", $"--nodes={Shape.WorkerCount}", "--images", images);
        await Lab.WithWeightAsync(Machines.Length, starting);
        await Task.WhenAll(Servers.Select(ConfigureAsync));
        await Task.WhenAll(Machines.Except(Servers).Select(ConfigureAsync));
        await Servers[0].RunAsync($"kubectl create namespace {Ledger.Namespace} && {Canary.Configure("first")}");
        string application = Shape.HasCopies ? Application.WithCopies : Application.Manifests;
        await Servers[0].RunAsync(Machine.Apply($"{application}\n---\n{Canary.Manifests}"));
        await ReconnectAsync();
        _ledger = new Ledger(this);
        Journal.Write($"the lab {Lab.Name} is up");
    }

    public ServerLink LinkTo(Machine server) => _links[server];

    public async Task ReconnectAsync()
    {
        foreach (Machine server in Servers)
        {
            using ServerLink? former = _links.GetValueOrDefault(server);
            _links[server] = await ServerLink.OpenAsync(server);
        }
    }

    public Task SetClocksAsync() => Task.WhenAll(Machines.Select(machine =>
        Lab.LabAsync("clock", machine.Name, $"{(Age + machine.ClockError).TotalHours:+0;-0}h")));

    /// <summary>Starts each Kapell that has ended, as systemd would.</summary>
    public Task StartEndedAsync() => Task.WhenAll(Machines.Select(static machine =>
        machine.AttemptAsync($"kapell status >/dev/null; [ $? != 3 ] || {machine.Up}", Owner.CommandSeconds)));

    public async Task FinishEpisodeAsync()
    {
        Journal.Write("the faults have ended");
        await StartEndedAsync();
        foreach (Func<Task> chore in Chores.Concat(LastChores))
        {
            await ReconnectAsync();
            await chore();
        }

        Chores.Clear();
        LastChores.Clear();
        await ReconnectAsync();
    }

    /// <summary>Gives a removed machine that is off a new disk, and lets it join.</summary>
    public async Task ReplaceAsync(Machine machine)
    {
        await Lab.LabAsync("wipe", machine.Name);
        await Lab.LabAsync("start", machine.Name);
        await ConfigureAsync(machine);
    }

    /// <summary>Returns the reports of the machines. One that is off has an error instead.</summary>
    public Task<(Machine Machine, ServerStatus Status)[]> StatusAsync() =>
        Task.WhenAll(Machines.Select(static async machine => (machine, new ServerStatus(await machine.TryAsync("kapell status -o json")))));

    public async Task<string> DescribeAsync()
    {
        const string Report = "kubectl get pods -owide && kubectl get events --sort-by=.lastTimestamp | tail -n 12";
        IEnumerable<string> states = (await StatusAsync()).Select(static report => $"{report.Machine.Name}: {report.Status}");
        return string.Join('\n', [.. states, (await Servers[0].TryAsync(Report)).Output]);
    }

    /// <summary>Gives a new machine the shape's settings. Its kubelet's delays are short, because episodes are minutes apart.</summary>
    private async Task ConfigureAsync(Machine machine)
    {
        List<string> settings =
            ["kubelet-arg: {syncFrequency: 5s, evictionPressureTransitionPeriod: 10s, max-container-restart-period: 2s}"];
        if (Servers.Contains(machine))
        {
            bool hasFailover = (await machine.RunAsync("kapell up --help")).Contains("--failover-after", StringComparison.Ordinal);
            settings.Add(hasFailover ? "failover-after: 60s" : "");
            settings.Add(Shape.IsSmall ? "etcd-arg: {values-in-memory-bytes: 1000}" : "");
            settings.Add(Shape.HasConsul && machine == Servers[0] ? "consul: true" : "");
        }

        await machine.RunAsync($"mkdir -p /etc/kapell; cat >/etc/kapell/config.yaml <<END\n{string.Join('\n', settings)}\nEND");
        if (Shape.IsSmall)
        {
            await machine.RunAsync("fallocate --length 4500M /run/lab/disk/small");
        }

        await machine.RunAsync("kapell down --keep-containers --force", Owner.CommandSeconds);
        if (machine.Name == Shape.ServerWithStoreDisk)
        {
            await machine.RunAsync("mv /var/lib/kapell/etcd /run/lab/disk/store && ln -s /run/lab/disk/store /var/lib/kapell/etcd");
        }

        await machine.RunAsync(machine.Up, Owner.CommandSeconds);
    }

    public async ValueTask DisposeAsync()
    {
        if (_ledger is not null)
        {
            await _ledger.DisposeAsync();
        }

        foreach (ServerLink link in _links.Values)
        {
            link.Dispose();
        }

        await Lab.DisposeAsync();
    }
}
