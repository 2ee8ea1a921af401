using System.Diagnostics;
using Kapell.Lab.Processes;
using Kapell.Storage;

namespace Kapell.Lab.Members;

/// <summary>One member of a store lab: its process, its data and its ports.</summary>
internal sealed class StoreMember(string name, string folder, string program, string clusterToken) : IDisposable
{
    private LabProcess? _process;
    private bool _wiped;

    public string Name => name;

    /// <summary>The member's id as <c>etcdctl member list</c> shows it; empty until the member has answered.</summary>
    public string Id { get; set; } = "";

    /// <summary>The port that clients connect to directly, without a relay.</summary>
    public int ClientPort { get; set; }

    /// <summary>The relay's port, which the member advertises to its peers.</summary>
    public int PeerPort { get; set; }

    /// <summary>The port on which the member accepts peer connections from its relay.</summary>
    public int ListenPort { get; set; }

    /// <summary>The further ports of a Consul server; null for a member of a bare store.</summary>
    public ConsulPorts? Consul { get; set; }

    public string ClientUrl => $"http://127.0.0.1:{ClientPort}";

    public string PeerUrl => $"http://127.0.0.1:{PeerPort}";

    public bool IsFrozen { get; private set; }

    public TimeSpan ClockOffset { get; private set; }

    /// <summary><c>running</c>, <c>frozen</c>, <c>killed</c> or <c>ended</c>.</summary>
    public string State => _process is null ? "killed" : _process.HasEnded ? "ended" : IsFrozen ? "frozen" : "running";

    public string LastWords => _process?.LastWords ?? "";

    private string Data => Path.Combine(folder, name);

    private string ClockFile => Path.Combine(folder, name + ".clock");

    /// <param name="all">All members of the lab.</param>
    public void Start(IReadOnlyList<StoreMember> all)
    {
        SetClock(ClockOffset);
        ProcessStartInfo start = new(program, Consul is not null ? ConsulServer.Arguments(this, Data, all, mayFound: !_wiped) :
        [
            "etcd", "--name", name, "--data-dir", Data, "--listen-client-urls", ClientUrl, "--advertise-client-urls", ClientUrl,
            "--listen-peer-urls", $"http://127.0.0.1:{ListenPort}", "--initial-advertise-peer-urls", PeerUrl, "--initial-cluster",
            string.Join(',', all.Select(static m => $"{m.Name}={m.PeerUrl}")), "--record-raft-events", "--unsafe-step-raft",
            // A wiped member may only return as a new member. With "existing" it reports an error unless it was added again.
            "--initial-cluster-state", _wiped ? "existing" : "new", "--initial-cluster-token", clusterToken,
        ]);
        start.Environment[EndWithParent.Variable] = "1";
        start.Environment[MachineClock.Variable] = ClockFile;
        // The runtime's diagnostic sockets would stay in the temporary folder after a kill.
        start.Environment["DOTNET_EnableDiagnostics"] = "0";
        _process?.Dispose();
        (_process, IsFrozen) = (new LabProcess(folder, name, start), false);
    }

    public async Task KillAsync()
    {
        if (_process is { } process)
        {
            await process.KillAsync();
            process.Dispose();
            (_process, IsFrozen) = (null, false);
        }
    }

    public void Freeze(bool freeze)
    {
        if (OperatingSystem.IsWindows())
        {
            throw new LabException($"{name} cannot be frozen: Windows has no signal that stops a process", $"kapell lab kill {name}");
        }

        if (!Signals.Send(_process!.Process, freeze ? Signals.Stop : Signals.Continue)) // the caller has checked that it runs
        {
            throw new LabException($"the process of {name} ended just now", "kapell lab status");
        }

        IsFrozen = freeze;
    }

    public void Wipe()
    {
        FolderTree.Delete(Data);
        _wiped = true;
    }

    public void SetClock(TimeSpan offset)
    {
        ClockOffset = offset;
        MachineClock.Write(ClockFile, offset);
    }

    public void Dispose() => _process?.Dispose();
}
