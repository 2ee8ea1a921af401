using System.Runtime.Versioning;
using Kapell.Lab.Facts;
using Kapell.Lab.Faults;
using Kapell.Lab.Links;
using Kapell.Machines;

namespace Kapell.Lab.Machines;

/// <summary>One machine of a cluster lab: a <see cref="NamespaceMachine"/> with a disk, a link to the switch and faults.</summary>
[SupportedOSPlatform("linux")]
internal sealed class Machine
{
    private readonly LabPlan _plan;
    private readonly NetworkSwitch _cables;
    private readonly NamespaceMachine _machine;
    private readonly TimeProvider _time;
    private bool _isBooted;

    public Machine(string name, string addresses, LabPlan plan, NetworkSwitch cables, TimeProvider time)
    {
        (Name, Addresses, _plan, _cables, _time) = (name, addresses, plan, cables, time);
        _machine = new NamespaceMachine(Path.Combine(plan.Folder, "machines", name), $"{plan.Name}/{name}", plan.Executable, time);
        Disk = new MachineDisk(Path.Combine(plan.Folder, name + ".img"), Path.Combine(plan.Folder, name), plan.DiskBytes);
    }

    public string Name { get; }

    /// <summary>One address for each IP family of the lab, with a comma between, the primary first.</summary>
    public string Addresses { get; set; }

    public string Address => Addresses.Split(',')[0];

    public MachineDisk Disk { get; }

    public bool IsFrozen { get; private set; }

    /// <summary>True if the machine's disk shows that it has joined a cluster.</summary>
    public bool HasJoined => File.Exists(Path.Combine(Disk.Path, "data", "conf", "joined.json"));

    /// <summary>True if the machine's disk holds the data of a store member.</summary>
    public bool HasStore => Directory.Exists(Path.Combine(Disk.Path, "data", "etcd", "member"));

    public TimeSpan ClockOffset { get; private set; }

    public string State => !_isBooted ? "killed" : _machine.ProcessId is null ? "ended" : IsFrozen ? "frozen" : "running";

    public string LastWords => _isBooted ? _machine.BootLog.Split('\n')[^1] : "";

    /// <summary>The machine's network namespace.</summary>
    public NetworkSpace Network => new(Name);

    /// <summary>Boots the machine without starting any Kapell component. Its disk must already exist.</summary>
    public async Task BootAsync(CancellationToken cancellation)
    {
        _cables.Attach(Name, Addresses);
        if (_plan.Mtus.TryGetValue(Name, out int mtu))
        {
            Network.Ip($"link set eth0 mtu {mtu}");
        }

        BootSettings boot = new(Name, Address, Disk.Path, Hidden: Path.GetDirectoryName(_plan.Folder)!)
        {
            Network = Network.File,
            Images = _plan.Images,
            MemoryBytes = _plan.MemoryBytes,
            OwnRootShares = UserNamespace.IsEntered ? [] : null,
        };
        try
        {
            await _machine.BootAsync(boot, cancellation);
        }
        finally
        {
            (_isBooted, IsFrozen) = (true, false); // a failed boot needs KillAsync too
        }

        SetClock(ClockOffset);
    }

    /// <summary>Kills all of the machine's processes at once. Unlike after a power cut, unsynced writes survive.</summary>
    public async Task KillAsync(CancellationToken cancellation)
    {
        if (!_isBooted)
        {
            return;
        }

        if (IsFrozen)
        {
            await FreezeAsync(false, cancellation); // A frozen cgroup v1 delays signals, including SIGKILL.
        }

        await _machine.KillAsync(CancellationToken.None);
        _isBooted = false;
        _cables.Detach(Name);
    }

    public async Task FreezeAsync(bool freeze, CancellationToken cancellation)
    {
        if (_machine.Group.Folders.Count == 0)
        {
            Tool.Run([.. Prefix, "sh", "-c", $"kill -{(freeze ? "STOP" : "CONT")} -1"]); // all processes of the machine's PID namespace
        }
        else
        {
            await _machine.Group.FreezeAsync(freeze, _time, cancellation);
        }

        IsFrozen = freeze;
    }

    public void SetClock(TimeSpan offset)
    {
        ClockOffset = offset;
        if (!IsFrozen && _machine.Root is { } root)
        {
            MachineClock.Write(root + NamespaceMachine.ClockFile, offset);
        }
    }

    /// <summary>The command prefix that runs a command on the machine, valid in this process's namespaces.</summary>
    public IReadOnlyList<string> Prefix => _machine.Prefix;

    /// <summary>Runs a <c>kapell</c> command on the machine, and returns its exit code and output.</summary>
    public (int Code, string Said) Kapell(params IEnumerable<string> arguments) =>
        _machine.Run(arguments, $"{MachineClock.Variable}={NamespaceMachine.ClockFile}");

    public IEnumerable<FaultFacts> Faults()
    {
        IEnumerable<FaultFacts> faults = FaultTexts.Of(Name, State, ClockOffset);
        return Disk.IsFull ? faults.Append(new FaultFacts("fill", [Name], $"the disk of {Name} is full")) : faults;
    }
}
