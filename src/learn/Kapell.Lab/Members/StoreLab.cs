using System.Collections.Concurrent;
using System.Net.Sockets;
using Kapell.Base;
using Kapell.Etcd.Client;
using Kapell.Lab.Facts;
using Kapell.Lab.Faults;

namespace Kapell.Lab.Members;

/// <summary>
/// A lab with only a store, or with Consul servers: processes on loopback, each behind a relay. Needs no privileges, and runs on every OS.
/// </summary>
public sealed class StoreLab : ILab
{
    /// <summary>The maximum number of members in a store lab.</summary>
    public const int MembersMax = 7;
    private const string OwnDiskHint = "kapell lab up --nodes 2 makes machines with disks of their own (Linux, root)";

    // A member's exit is detected at once, so this timeout matters only on an overloaded host.
    private static readonly TimeSpan StartTimeout = TimeSpan.FromSeconds(120);
    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(100);
    private readonly LabPlan _plan;
    private readonly TimeProvider _time;
    private readonly LinkFaults _links = new();
    private readonly StoreMember[] _members;
    private readonly ConcurrentDictionary<string, Relay[]> _relays = new(StringComparer.Ordinal);
    private bool _hasStarted;

    /// <summary>Plans the members, named a, b, c and so on, without starting them.</summary>
    public StoreLab(LabPlan plan, TimeProvider time)
    {
        (_plan, _time) = (plan, time);
        _members = [.. Enumerable.Range(0, plan.Members)
            .Select(i => new StoreMember(((char)('a' + i)).ToString(), plan.Folder, plan.Executable, plan.Name))];
    }

    /// <inheritdoc/>
    public async Task StartAsync(IProgress<string> progress, CancellationToken cancellation)
    {
        // The client ports come first, so that they are consecutive.
        int first = MemberPorts.FindRange(PortsEach * _members.Length);
        for (int i = 0; i < _members.Length; i++)
        {
            Place(_members[i], first + i, _members.Length);
        }

        foreach (StoreMember member in _members)
        {
            member.Start(_members);
        }

        progress.Report($"{CountedNoun.Of(_members.Length, "member")} {CountedNoun.Form(_members.Length, "is", "are")} starting");
        long began = _time.GetTimestamp();
        while ((await FactsAsync(cancellation)).Store is not { Leader.Length: > 0 } store || store.MayFail != store.Members - store.Quorum)
        {
            if (_members.FirstOrDefault(static m => m.State == "ended") is { } ended)
            {
                throw new LabException($"member {ended.Name} ended while it started: {ended.LastWords}",
                    "is there room on the disk, and are the ports free?");
            }

            if (_time.GetElapsedTime(began) > StartTimeout)
            {
                throw new LabException($"the members did not elect a leader in {StartTimeout.TotalSeconds:0} s",
                    $"is this machine very busy? Their logs: {_plan.Folder}");
            }

            await Task.Delay(Pause, _time, cancellation);
        }

        _hasStarted = true;
    }

    /// <inheritdoc/>
    public async Task<LabFacts> FactsAsync(CancellationToken cancellation)
    {
        (StoreMember Member, EtcdStatus? Status)[] all =
            await Task.WhenAll(_members.Select(async m => (m, await AskAsync(m, cancellation))));
        return StoreView.Of(_plan.Name, all, _links) with { Kind = _plan.IsConsul ? "consul" : "store" };
    }

    /// <inheritdoc/>
    public async Task<string> KillAsync(string name, CancellationToken cancellation)
    {
        StoreMember member = Find(name, "running", "frozen", "ended");
        await member.KillAsync();
        return $"{name} is killed";
    }

    /// <inheritdoc/>
    public async Task<string> StartAsync(string name, CancellationToken cancellation)
    {
        StoreMember member = Find(name, "killed", "ended");
        member.Start(_members);
        long began = _time.GetTimestamp();
        while (await AskAsync(member, cancellation) is null)
        {
            if (member.State == "ended")
            {
                throw new LabException($"{name} ended while it started: {member.LastWords}",
                    $"fix that error, then: kapell lab start {name}");
            }

            if (_time.GetElapsedTime(began) > StartTimeout)
            {
                throw new LabException($"{name} runs, but does not answer after {StartTimeout.TotalSeconds:0} s",
                    $"see {Path.Combine(_plan.Folder, name + ".log")}");
            }

            await Task.Delay(Pause, _time, cancellation);
        }

        return $"{name} is back";
    }

    /// <inheritdoc/>
    public Task<string> FreezeAsync(string name, CancellationToken cancellation)
    {
        Find(name, "running").Freeze(true);
        return Task.FromResult($"{name} is frozen: its connections stay open, but it does not respond");
    }

    /// <inheritdoc/>
    public Task<string> WakeAsync(string name, CancellationToken cancellation)
    {
        Find(name, "frozen").Freeze(false);
        return Task.FromResult($"{name} goes on");
    }

    /// <inheritdoc/>
    public Task<string> CutAsync(IReadOnlyList<string> names, bool oneWay, CancellationToken cancellation)
    {
        foreach (string name in names)
        {
            Find(name);
        }

        _links.Add(new Cut(names, oneWay));
        foreach (Relay relay in _relays.Values.SelectMany(static r => r))
        {
            relay.BreakStopped();
        }

        return Task.FromResult(_links.Describe().Last(static f => f.Kind == "cut").Text);
    }

    /// <inheritdoc/>
    public Task<string> DelayAsync(string name, TimeSpan delay, CancellationToken cancellation)
    {
        Find(name);
        _links.SetDelay(name, delay);
        return Task.FromResult(_links.Describe().FirstOrDefault(f => f.Kind == "delay" && f.Machines[0] == name)?.Text
            ?? $"{name} has no delay any more");
    }

    /// <inheritdoc/>
    public Task<string> HealAsync(CancellationToken cancellation)
    {
        _links.Clear();
        foreach (StoreMember member in _members)
        {
            member.SetClock(TimeSpan.Zero);
        }

        string[] killed = [.. _members.Where(static m => m.State == "killed").Select(static m => m.Name)];
        return Task.FromResult("all members reach each other"
            + (killed.Length == 0 ? "" : $"; {Names.Join(killed)} must be started: kapell lab start {killed[0]}"));
    }

    /// <inheritdoc/>
    public Task<string> WipeAsync(string name, CancellationToken cancellation)
    {
        StoreMember member = Find(name, "killed", "ended");
        member.Wipe();
        return Task.FromResult(_plan.IsConsul ? $"{name} has lost its data, and joins as a new member: kapell lab start {name}"
            : $"{name} has lost its data, and its votes with it. It may only come back as a new member:\n"
            + $"  etcdctl member remove {member.Id}\n  etcdctl member add {name} --peer-urls={member.PeerUrl}\n  kapell lab start {name}");
    }

    /// <inheritdoc/>
    public async Task<string> ReaddressAsync(string name, CancellationToken cancellation)
    {
        StoreMember member = Find(name, "running", "killed", "ended");
        bool ran = member.State == "running";
        await member.KillAsync();
        await Task.WhenAll(_relays[name].Select(static r => r.DisposeAsync().AsTask()));
        Place(member, MemberPorts.FindRange(PortsEach), 1);
        if (ran)
        {
            await StartAsync(name, cancellation);
        }

        return _plan.IsConsul ? $"{name} has new addresses, {member.ClientUrl} for clients, and tells the leader by itself"
            : $"{name} has new addresses: {member.ClientUrl} for clients, {member.PeerUrl} for members, who call the old one until they "
            + $"are told:\n"
            + $"  etcdctl member update {member.Id} --peer-urls={member.PeerUrl}";
    }

    /// <inheritdoc/>
    public Task<string> SetClockAsync(string name, TimeSpan offset, CancellationToken cancellation)
    {
        Find(name).SetClock(offset);
        return Task.FromResult(FaultTexts.Clock(name, offset) ?? $"the clock of {name} is right again");
    }

    /// <inheritdoc/>
    public Task<string> FillAsync(string name, CancellationToken cancellation)
    {
        Find(name);
        throw new LabException($"{name} has no disk of its own: members of a store lab share this machine's", OwnDiskHint);
    }

    /// <inheritdoc/>
    public LabShell ShellOf(string? name)
    {
        IEnumerable<StoreMember> wanted = name is null ? _members : [Find(name)];
        if (wanted.First() is { Consul: { } ports } server)
        {
            return new LabShell([], new Dictionary<string, string> { ["CONSUL_HTTP_ADDR"] = server.ClientUrl,
                ["CONSUL_DNS_PORT"] = $"{ports.Dns}" });
        }

        return new LabShell([], new Dictionary<string, string> { ["ETCDCTL_API"] = "3",
            ["ETCDCTL_ENDPOINTS"] = string.Join(',', wanted.Select(static m => m.ClientUrl)) });
    }

    /// <inheritdoc/>
    public async ValueTask DisposeAsync()
    {
        await Task.WhenAll(_members.Select(static m => m.KillAsync()));
        foreach (Relay relay in _relays.Values.SelectMany(static r => r))
        {
            await relay.DisposeAsync();
        }
    }

    private int PortsEach => _plan.IsConsul ? 6 : 3;

    /// <summary>Gives a member its ports, which lie a stride apart, and starts its relays.</summary>
    private void Place(StoreMember member, int first, int stride)
    {
        (member.ClientPort, member.PeerPort, member.ListenPort) = (first, first + stride, first + (2 * stride));
        member.Consul = _plan.IsConsul ? new ConsulPorts(first + (3 * stride), first + (4 * stride), first + (5 * stride)) : null;
        _relays[member.Name] = [StartRelay(member, member.PeerPort, member.ListenPort),
            .. member.Consul is { } ports ? (Relay[])[StartRelay(member, ports.Agent, ports.AgentListen)] : []];
    }

    private Relay StartRelay(StoreMember member, int port, int target)
    {
        Relay relay = new(member.Name, port, target, _links, url => Array.Find(_members, m => m.PeerUrl == url)?.Name, _time);
        try
        {
            relay.Start();
            return relay;
        }
        catch (SocketException e)
        {
            throw new LabException($"port {port} on loopback was taken just now: {e.Message}", "run the command again");
        }
    }

    private StoreMember Find(string name, params string[] states)
    {
        StoreMember member = Array.Find(_members, m => m.Name == name)
            ?? throw new LabException($"the lab has no member \"{name}\"",
                $"it is one of {string.Join(", ", _members.Select(static m => m.Name))}");
        return states.Length == 0 || states.Contains(member.State) ? member
            : throw new LabException($"{name} is {member.State}, not {string.Join(" or ", states)}", "kapell lab status");
    }

    private async Task<EtcdStatus?> AskAsync(StoreMember member, CancellationToken cancellation)
    {
        // The status timeout is longer while no fault is injected, so that a member on a busy host is not reported as down.
        bool isWhole = _hasStarted && _links.Describe().Count == 0 && _members.All(static m => m.State == "running");
        TimeSpan patience = TimeSpan.FromSeconds(isWhole ? 10 : 1);
        EtcdStatus? status = member.State != "running" ? null
            : _plan.IsConsul ? await ConsulServer.StatusAsync(member, patience, _time, cancellation)
            : await EtcdStatus.ReadAsync(new EtcdClientOptions { Endpoints = [member.ClientUrl], CallTimeout = patience }, _time,
                cancellation);
        member.Id = status?.Member.ToString("x") ?? member.Id;
        return status;
    }
}
