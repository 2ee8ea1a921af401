using System.Runtime.Versioning;
using Kapell.Base;
using Kapell.Etcd.Client;
using Kapell.Lab.Facts;
using Kapell.Lab.Faults;
using Kapell.Lab.Links;
using Kapell.Lab.Members;
using Kapell.Machines;

namespace Kapell.Lab.Machines;

/// <summary>
/// A lab with a whole cluster: machines in Linux namespaces, set up with the real <c>kapell up</c>, <c>invite</c> and <c>join</c>. The
/// keeper is PID 1 in its own PID and mount namespaces, so no process or mount outlives it.
/// </summary>
[SupportedOSPlatform("linux")]
public sealed class ClusterLab : ILab
{
    private readonly TimeProvider _time;
    private readonly LabPlan _plan;
    private readonly LinkFaults _links = new();
    private readonly NetworkSpace _space = new("switch");
    private readonly NetworkSwitch _switch;
    private readonly Machine[] _servers;
    private readonly Machine[] _nodes;
    private readonly ClusterAccess _access;
    private readonly Prng _prng;
    private readonly SemaphoreSlim _opening = new(1, 1); // Servers start in parallel and share the client credential files.
    private int _lastAddress;

    /// <summary>Plans the machines without starting them. <paramref name="prng"/> supplies the jitter of network delays.</summary>
    public ClusterLab(LabPlan plan, Prng prng, TimeProvider time)
    {
        (_plan, _time, _switch) = (plan, time, new NetworkSwitch(_space));
        _prng = prng;
        _servers = [.. plan.ServerNames().Select(Plan)];
        _nodes = [.. plan.NodeNames().Select(Plan)];
        _access = new ClusterAccess(plan.Folder, plan.Executable, time);
    }

    private IEnumerable<Machine> All => _servers.Concat(_nodes);

    private bool HasIpv6 => _plan.IpFamilies.Contains("ipv6", StringComparison.Ordinal);

    /// <inheritdoc/>
    public async Task StartAsync(IProgress<string> progress, CancellationToken cancellation)
    {
        NetworkSpace.HideNames();
        _space.Create();
        _switch.Make();
        if (HasIpv6)
        {
            _switch.AddIpv6();
        }

        _switch.Apply(_links.Stops);
        Task[] booting = [.. All.Select(m => Task.Run(async () =>
        {
            m.Disk.Make();
            await m.BootAsync(cancellation);
        }, cancellation))];
        try
        {
            await booting[0];
            progress.Report($"{_servers[0].Name}: kapell up");
            await BeginServerAsync(_servers[0], cancellation);
        }
        finally
        {
            await Task.WhenAll(booting);
        }

        if (_servers.Length > 1)
        {
            progress.Report($"{Names.Join([.. _servers.Skip(1).Select(static s => s.Name)])}: kapell join --control-plane");
            await Task.WhenAll(_servers.Skip(1).Select(server => Task.Run(() => BeginServerAsync(server, cancellation), cancellation)));
        }

        if (_nodes.Length > 0)
        {
            string[] invitation = Invite();
            progress.Report($"{Names.Join([.. _nodes.Select(static n => n.Name)])}: kapell join");
            await Task.WhenAll(_nodes.Select(node => Task.Run(() => Join(node, invitation), cancellation)));
        }
    }

    /// <inheritdoc/>
    public async Task<LabFacts> FactsAsync(CancellationToken cancellation)
    {
        // The status timeout is longer while no fault is injected, so that a server on a busy host is not reported as down.
        FaultFacts[] Faults() => [.. _links.Describe(), .. All.SelectMany(static m => m.Faults())];
        TimeSpan patience = TimeSpan.FromSeconds(Faults() is [] && All.All(static m => m.State == "running") ? 15 : 2);
        Task<Dictionary<string, bool>> nodes = _access.NodesAsync(patience, cancellation);
        (Machine Machine, EtcdStatus? Status)[] members = await Task.WhenAll(
            _servers.Select(async s => (s, s.State == "running" ? await _access.MemberAsync(s.Name, patience, cancellation) : null)));
        Dictionary<string, EtcdStatus> alive = members.Where(static m => m.Status is not null).ToDictionary(static m => m.Machine.Name,
            static m => m.Status!);
        IReadOnlyDictionary<string, bool> ready = await nodes;
        return new LabFacts
        {
            Name = _plan.Name,
            Kind = "cluster",
            Machines = [.. All.Select(m => new MachineFacts
            {
                Name = m.Name, State = m.State, Address = m.Address, IsWorker = !_servers.Contains(m),
                Member = alive.TryGetValue(m.Name, out EtcdStatus? status) ? StoreView.FactsOf(status, alive) : null,
                NodeReady = ready.TryGetValue(m.Name, out bool isReady) ? isReady : null, Reason = m.State == "ended" ? m.LastWords : "",
            })],
            Store = StoreView.QuorumOf([.. alive.Where(static m => !m.Value.IsLearner).Select(static m => (m.Key, m.Value))], Voters,
                _links),
            Faults = Faults(),
        };
    }

    /// <summary>The number of voters that <c>kapell up</c> maintains: one, or three once there are three servers.</summary>
    private int Voters => _servers.Length < 3 ? 1 : 3;

    /// <inheritdoc/>
    public async Task<string> KillAsync(string name, CancellationToken cancellation)
    {
        await Find(name, "running", "frozen", "ended").KillAsync(cancellation);
        return $"{name} is killed";
    }

    /// <inheritdoc/>
    public async Task<string> StartAsync(string name, CancellationToken cancellation)
    {
        Machine machine = Find(name, "killed", "ended");
        await machine.KillAsync(cancellation);
        await machine.BootAsync(cancellation);
        ApplyLinks();
        if (_servers.Contains(machine))
        {
            await BeginServerAsync(machine, cancellation);
        }
        else if (machine.HasJoined)
        {
            await Task.Run(() => Join(machine, null), cancellation);
        }
        else
        {
            RefreshCredentials();
            await _access.ForgetNodeAsync(name, cancellation);
            await Task.Run(() => Join(machine, Invite()), cancellation);
        }

        return $"{name} is back";
    }

    /// <inheritdoc/>
    public async Task<string> FreezeAsync(string name, CancellationToken cancellation)
    {
        await Find(name, "running").FreezeAsync(true, cancellation);
        return $"{name} is frozen: its connections stay open, but it does not respond";
    }

    /// <inheritdoc/>
    public async Task<string> WakeAsync(string name, CancellationToken cancellation)
    {
        await Find(name, "frozen").FreezeAsync(false, cancellation);
        return $"{name} goes on";
    }

    /// <inheritdoc/>
    public Task<string> CutAsync(IReadOnlyList<string> names, bool oneWay, CancellationToken cancellation)
    {
        foreach (string name in names)
        {
            Find(name);
        }

        _links.Add(new Cut(names, oneWay));
        ApplyLinks();
        return Task.FromResult(_links.Describe().Last(static f => f.Kind == "cut").Text);
    }

    /// <inheritdoc/>
    public Task<string> DelayAsync(string name, TimeSpan delay, CancellationToken cancellation)
    {
        Find(name, "running", "frozen");
        _links.SetDelay(name, delay);
        ApplyLinks();
        return Task.FromResult(_links.Describe().FirstOrDefault(f => f.Kind == "delay" && f.Machines[0] == name)?.Text
            ?? $"{name} has no delay any more");
    }

    /// <inheritdoc/>
    public Task<string> HealAsync(CancellationToken cancellation)
    {
        _links.Clear();
        ApplyLinks();
        foreach (Machine machine in All)
        {
            machine.SetClock(TimeSpan.Zero);
            machine.Disk.Free();
        }

        string[] killed = [.. All.Where(static m => m.State == "killed").Select(static m => m.Name)];
        return Task.FromResult("all machines reach each other"
            + (killed.Length == 0 ? "" : $"; {Names.Join(killed)} must be started: kapell lab start {killed[0]}"));
    }

    /// <inheritdoc/>
    public Task<string> WipeAsync(string name, CancellationToken cancellation)
    {
        Machine machine = Find(name, "killed");
        machine.Disk.Unmount();
        machine.Disk.Make();
        return Task.FromResult($"{name} has a new, empty disk"
            + (_nodes.Contains(machine) ? $"; kapell lab start {name} makes it a new node" : _servers.Length > 1
                ? $"; kapell lab start {name} lets it join the others again" : $"; kapell lab start {name} begins an empty cluster"));
    }

    /// <inheritdoc/>
    public async Task<string> ReaddressAsync(string name, CancellationToken cancellation)
    {
        Machine machine = Find(name, "running", "killed");
        bool ran = machine.State == "running";
        await machine.KillAsync(cancellation);
        machine.Addresses = NextAddresses();
        if (ran)
        {
            await StartAsync(name, cancellation);
        }

        return $"{name} has the address {machine.Address}";
    }

    /// <inheritdoc/>
    public Task<string> SetClockAsync(string name, TimeSpan offset, CancellationToken cancellation)
    {
        Machine machine = Find(name);
        machine.SetClock(offset);
        return Task.FromResult(FaultTexts.Clock(name, offset) ?? $"the clock of {name} is right again");
    }

    /// <inheritdoc/>
    public Task<string> FillAsync(string name, CancellationToken cancellation)
    {
        Machine machine = Find(name, "running");
        machine.Disk.Fill();
        return Task.FromResult($"the disk of {name} is full");
    }

    /// <inheritdoc/>
    public LabShell ShellOf(string? name)
    {
        if (name is null)
        {
            RefreshCredentials();
        }

        return name is null ? new LabShell([], _access.Environment)
            : new LabShell(Find(name, "running").Prefix, _access.EnvironmentInside(_servers.Any(s => s.Name == name)));
    }

    /// <inheritdoc/>
    public async ValueTask DisposeAsync()
    {
        await _access.DisposeAsync();
        _opening.Dispose();
        foreach (Machine machine in All)
        {
            await machine.KillAsync(CancellationToken.None);
            if (Directory.Exists(machine.Disk.Path))
            {
                machine.Disk.Unmount();
            }
        }

        _switch.Dispose();
        await ControlGroup.DeleteAsync(_plan.Name, _time, CancellationToken.None);
    }

    private Machine Plan(string name) => new(name, NextAddresses(), _plan, _switch, _time);

    private string NextAddresses() => PerFamily(NetworkSwitch.AddressOf(++_lastAddress), NetworkSwitch.Ipv6AddressOf(_lastAddress));

    private string PerFamily(string ipv4, string ipv6) =>
        string.Join(',', _plan.IpFamilies.Split(',').Select(family => family == "ipv6" ? ipv6 : ipv4));

    /// <summary>
    /// Starts a server from its disk. With an empty disk it joins a running server, or starts a new cluster if no server runs.
    /// </summary>
    private async Task BeginServerAsync(Machine server, CancellationToken cancellation)
    {
        Machine? other = server.HasStore ? null : _servers.FirstOrDefault(s => s != server && s.State == "running" && s.HasStore);
        string[] ranges = HasIpv6 ? ["--cluster-cidr", PerFamily("10.244.0.0/16", "fd00:10:244::/56")] : [];
        string[] command = other is null ? ["up", .. ranges] : ["join", .. Invite(other, "--control-plane")];
        Kapell(server, [.. command, .. Flags(server)]);
        await _opening.WaitAsync(cancellation);
        try
        {
            _access.Open(_space, server, _servers);
        }
        finally
        {
            _opening.Release();
        }
    }

    /// <summary>Runs <c>kapell invite</c> on a server, and returns the arguments for <c>kapell join</c>.</summary>
    private static string[] Invite(Machine server, params string[] flags) =>
        [.. Kapell(server, ["invite", .. flags]).Split('\n').First(static l => l.Contains(" --token ", StringComparison.Ordinal)).Split(' ')
            .SkipWhile(static w => w != "join").Skip(1)];

    /// <summary>Returns join arguments from a running server. They are valid for any number of worker nodes.</summary>
    private string[] Invite() => Invite(_servers.FirstOrDefault(static s => s.State == "running")
        ?? throw new LabException("no server runs, so none can invite a node", $"kapell lab start {_servers[0].Name}"));

    /// <param name="invitation">The join arguments, or null if the machine has joined before.</param>
    private static void Join(Machine node, string[]? invitation) => Kapell(node, ["join", .. invitation ?? [], .. Flags(node)]);

    private static string[] Flags(Machine machine) =>
        ["--detach", "--offline", "--install=false", "--images", NamespaceMachine.Images, "--node-name", machine.Name, "--node-ip",
            machine.Addresses];

    private static string Kapell(Machine machine, IReadOnlyList<string> arguments)
    {
        (int code, string said) = machine.Kapell(arguments);
        return code == 0 ? said : throw new LabException($"kapell {arguments[0]} failed on {machine.Name}: {said}",
            $"kapell lab exec {machine.Name} sh, to look around");
    }

    private void ApplyLinks()
    {
        foreach (Machine machine in All.Where(static m => m.State is "running" or "frozen"))
        {
            _switch.Delay(machine.Name, _links.DelayOf(machine.Name), _prng);
        }

        _switch.Apply(_links.Stops);
    }

    private Machine Find(string name, params string[] states)
    {
        Machine machine = All.FirstOrDefault(m => m.Name == name)
            ?? throw new LabException($"the lab has no machine \"{name}\"",
                $"it is one of {string.Join(", ", All.Select(static m => m.Name))}");
        return states.Length == 0 || states.Contains(machine.State) ? machine
            : throw new LabException($"{name} is {machine.State}, not {string.Join(" or ", states)}", "kapell lab status");
    }

    private void RefreshCredentials()
    {
        if (_servers.FirstOrDefault(static s => s.State == "running" && s.HasStore) is { } server)
        {
            _access.CopyFiles(server);
        }
    }
}
