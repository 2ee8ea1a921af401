using System.Diagnostics;
using System.Globalization;
using Grpc.Net.Client;
using Kapell.Etcd.Protocol;

namespace Kapell.Faults.World;

/// <summary>One member, running as a process with its own network namespace and disk, and the gRPC clients for it.</summary>
internal sealed class Member : IDisposable
{
    private readonly string _directory;
    private readonly string _controlGroup;
    private readonly GrpcChannel _channel;
    private readonly Lock _lock = new();
    private Process? _process;
    private StreamWriter? _log;

    public Member(int index, string directory, string controlGroup)
    {
        (Index, _directory, _controlGroup) = (index, directory, controlGroup);
        Directory.CreateDirectory(directory);
        Directory.CreateDirectory(controlGroup);
        Disk = new MemberDisk(Path.Combine(directory, "disk.img"), Path.Combine(directory, "disk"), controlGroup, journal: index % 2 == 0);
        SocketsHttpHandler handler = new()
        {
            UseProxy = false,
            ConnectTimeout = TimeSpan.FromSeconds(1),
            KeepAlivePingDelay = TimeSpan.FromSeconds(1),
            KeepAlivePingTimeout = TimeSpan.FromSeconds(2),
        };
        _channel = GrpcChannel.ForAddress(ClientUrl,
            new GrpcChannelOptions { HttpHandler = handler, DisposeHttpClient = true, MaxReceiveMessageSize = null });
        Kv = new KV.KVClient(_channel);
        Watch = new Watch.WatchClient(_channel);
        Leases = new Lease.LeaseClient(_channel);
        Cluster = new Cluster.ClusterClient(_channel);
        Maintenance = new Maintenance.MaintenanceClient(_channel);
    }

    public int Index { get; }

    public string Name => Network.NameOf(Index);

    public string ClientUrl => $"http://{Network.AddressOf(Index)}:2379";

    public string PeerUrl => $"http://{Network.AddressOf(Index)}:2380";

    public MemberDisk Disk { get; }

    public KV.KVClient Kv { get; }

    public Watch.WatchClient Watch { get; }

    public Lease.LeaseClient Leases { get; }

    public Cluster.ClusterClient Cluster { get; }

    public Maintenance.MaintenanceClient Maintenance { get; }

    public bool Runs => _process is { HasExited: false };

    public bool IsPaused { get; private set; }

    /// <summary>True while a fault may make the process exit; any other exit fails the test.</summary>
    public bool MayEnd { get; set; }

    public int? ExitCode => _process is { HasExited: true } ended ? ended.ExitCode : null;

    /// <summary>The executable to run; tests of older versions set another one.</summary>
    public string Program { get; set; } = Programs.Kapell;

    /// <summary>
    /// The path of libfaketime, which <see cref="SetWallClock"/> needs; takes effect at the next start. Null: no clock jumps.
    /// </summary>
    public string? WallClocks { get; set; }

    /// <summary>True if the member keeps its values in files, from its next start.</summary>
    public bool IsCold { get; set; }

    private string LogPath => Path.Combine(_directory, "log");

    private string ClockPath => Path.Combine(_directory, "clock");

    /// <param name="uptime">The offset of the process's monotonic and boot-time clocks; null for none.</param>
    public void Start(string initialCluster, bool joins, int snapshotCount, TimeSpan? uptime)
    {
        Disk.Mount();
        WallClock.Write(ClockPath, WallClockOffset);
        string clocks = uptime is { } jump ? $" unshare --time --monotonic {(long)jump.TotalSeconds} --boottime {(long)jump.TotalSeconds}"
            : "";
        string wall = WallClocks is null ? "" : $" env {WallClock.Environment(WallClocks, ClockPath)}";
        string command = $"--net=/run/netns/{Name}{clocks}{wall} {Program} etcd --name {Name} --data-dir {Disk.DataDirectory}"
            + $" --listen-client-urls {ClientUrl} --advertise-client-urls {ClientUrl} --listen-peer-urls {PeerUrl} "
            + $"--initial-advertise-peer-urls {PeerUrl}"
            + $" --initial-cluster {initialCluster} --initial-cluster-state {(joins ? "existing" : "new")} --snapshot-count "
            + $"{snapshotCount}{(IsCold ? " --values-in-memory-bytes=1" : "")}";
        ProcessStartInfo info = new("nsenter", command.Split(' ')) { RedirectStandardOutput = true, RedirectStandardError = true };
        lock (_lock)
        {
            _log ??= new StreamWriter(LogPath, append: true) { AutoFlush = true };
            _log.WriteLine($"== {DateTime.UtcNow:HH:mm:ss.fff} start{clocks}");
        }

        Process process = new() { StartInfo = info };
        process.OutputDataReceived += (_, line) => Keep(line.Data);
        process.ErrorDataReceived += (_, line) => Keep(line.Data);
        process.Start();
        process.BeginOutputReadLine();
        process.BeginErrorReadLine();
        File.WriteAllText(Path.Combine(_controlGroup, "cgroup.procs"), process.Id.ToString(CultureInfo.InvariantCulture));
        _process?.Dispose();
        (_process, IsPaused, MayEnd) = (process, false, false);
    }

    /// <summary>Sends SIGKILL and waits for the process to exit.</summary>
    public void Kill()
    {
        MayEnd = true;
        Note("kill -9");
        if (Runs)
        {
            Native.Signal(_process!.Id, Native.SignalKill);
        }

        WaitForEnd();
    }

    /// <summary>Sends SIGTERM and waits for the process to exit.</summary>
    public void Terminate()
    {
        MayEnd = true;
        Note("terminate");
        if (Runs)
        {
            Native.Signal(_process!.Id, Native.SignalTerm);
        }

        WaitForEnd();
    }

    public void Pause()
    {
        if (Runs)
        {
            Note("pause");
            Native.Signal(_process!.Id, Native.SignalStop);
            IsPaused = true;
        }
    }

    public void Resume()
    {
        if (IsPaused)
        {
            IsPaused = false;
            Note("resume");
            Native.Signal(_process!.Id, Native.SignalContinue);
        }
    }

    /// <summary>The offset of the process's wall clock; its monotonic clocks are unaffected.</summary>
    public TimeSpan WallClockOffset { get; private set; }

    /// <summary>Makes the process's wall clock jump to the given offset.</summary>
    public void SetWallClock(TimeSpan offset)
    {
        if (offset != WallClockOffset)
        {
            WallClockOffset = offset;
            WallClock.Write(ClockPath, offset);
            Note($"the wall clock is {offset.TotalSeconds:+0;-0;+0} s off");
        }
    }

    public string LastWords(int characters = 3000)
    {
        lock (_lock)
        {
            string all = File.Exists(LogPath) ? File.ReadAllText(LogPath) : "";
            return all[Math.Max(0, all.Length - characters)..];
        }
    }

    /// <summary>Resident memory in bytes.</summary>
    public long ResidentBytes()
    {
        _process!.Refresh();
        return _process.WorkingSet64;
    }

    /// <summary>Appends a timestamped note from the test to the member's log.</summary>
    public void Note(string what)
    {
        lock (_lock)
        {
            _log?.WriteLine($"== {DateTime.UtcNow:HH:mm:ss.fff} {what}");
        }
    }

    public void Dispose()
    {
        if (_process is not null)
        {
            Kill();
            _process.Dispose();
        }

        _channel.Dispose();
        Disk.Unmount();
        Directory.Delete(_controlGroup);
        _log?.Dispose();
    }

    private void WaitForEnd()
    {
        if (_process is not null && !_process.WaitForExit(TimeSpan.FromSeconds(30)))
        {
            throw new FaultsFailedException($"{Name} does not end\n{LastWords()}");
        }

        IsPaused = false;
    }

    private void Keep(string? line)
    {
        lock (_lock)
        {
            if (line is not null)
            {
                _log?.WriteLine(line);
            }
        }
    }
}

/// <summary>The path of the executable under test.</summary>
internal static class Programs
{
    public static string Kapell { get; } = Path.GetFullPath(Path.Combine(
        AppContext.BaseDirectory, "../../../../../..", "src", "Kapell", "bin", "Release", "net11.0", "kapell"));
}
