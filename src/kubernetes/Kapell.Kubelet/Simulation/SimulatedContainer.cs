using System.Globalization;
using Kapell.Kubelet.Cri.V1;
using Kapell.Storage;

namespace Kapell.Kubelet.Simulation;

/// <summary>A container of the simulated runtime. Its state is computed from the time, so no process or timer runs for it.</summary>
internal sealed class SimulatedContainer(string id, SimulatedSandbox sandbox, ContainerConfig config, SimulatedBehavior behavior,
    DateTimeOffset createdAt)
{
    private const int Killed = 137;
    private const int CannotStart = 128;
    private readonly KeyValuePair<string, string>[] _labels = [.. config.Labels];
    private readonly KeyValuePair<string, string>[] _annotations = [.. config.Annotations];
    private readonly string _imageId = config.Image.Image;
    private readonly string _image = config.Image.UserSpecifiedImage is { Length: > 0 } image ? image : config.Image.Image;
    private readonly string _logPath = sandbox.LogDirectory + "/" + config.LogPath;
    private readonly bool _isOverLimit = config.Linux?.Resources?.MemoryLimitInBytes is > 0 and var limit && behavior.MemoryBytes > limit;
    private DateTimeOffset? _startedAt;
    private DateTimeOffset? _endsAt;
    private int _exitCode;

    public string Id { get; } = id;

    public SimulatedSandbox Sandbox { get; } = sandbox;

    public string Name { get; } = config.Metadata.Name;

    public uint Attempt { get; } = config.Metadata.Attempt;

    public SimulatedBehavior Behavior { get; } = behavior;

    public DateTimeOffset? EndsAt => _endsAt;

    public void Start(DateTimeOffset now)
    {
        _startedAt = now;
        _endsAt = now + Behavior.RunsFor;
        _exitCode = Behavior.ExitCode;
    }

    /// <summary>Writes the configured log line in the CRI format: time, stream, <c>F</c> for a full line, text.</summary>
    public void WriteLog(DateTimeOffset now)
    {
        if (Behavior.Log.Length > 0)
        {
            using StreamWriter log = new(UnsyncedFile.Append(_logPath));
            log.Write(
                $"{now.UtcDateTime.ToString("yyyy-MM-dd'T'HH:mm:ss.fffffff'00Z'", CultureInfo.InvariantCulture)} stdout F "
                    + $"{Behavior.Log}\n");
        }
    }

    /// <summary>Records a failed start. As in containerd, the container is then in the Exited state.</summary>
    public void FailToStart(DateTimeOffset now) => (_endsAt, _exitCode) = (now, CannotStart);

    /// <summary>
    /// Requests a graceful stop; the container is killed if it outlasts the grace period. As in containerd, a container that was never
    /// started keeps its state, because it has no process to stop.
    /// </summary>
    public void Stop(DateTimeOffset now, TimeSpan grace)
    {
        if (State(now) != ContainerState.ContainerRunning)
        {
            return;
        }

        bool killed = Behavior.StopsIn > grace;
        DateTimeOffset end = now + (killed ? grace : Behavior.StopsIn);
        if (_endsAt is null || end < _endsAt)
        {
            (_endsAt, _exitCode) = (end, killed ? Killed : 0);
        }
    }

    public ContainerState State(DateTimeOffset now) =>
        now >= _endsAt ? ContainerState.ContainerExited
        : _startedAt is null ? ContainerState.ContainerCreated
        : ContainerState.ContainerRunning;

    /// <summary>Whether the container's probes succeed.</summary>
    public bool IsWell(DateTimeOffset now) =>
        State(now) == ContainerState.ContainerRunning && now - _startedAt >= Behavior.ReadyAfter
            && !(now - _startedAt >= Behavior.SickAfter);

    public bool Has(string label, string value) => Array.Exists(_labels, l => l.Key == label && l.Value == value);

    public Container Listed(DateTimeOffset now)
    {
        Container listed = new()
        {
            Id = Id, PodSandboxId = Sandbox.Id, Metadata = new ContainerMetadata { Name = Name, Attempt = Attempt },
            Image = new ImageSpec { Image = _imageId },
            ImageRef = _imageId, ImageId = _imageId, State = State(now), CreatedAt = Nanos(createdAt),
        };
        Copy(_labels, listed.Labels);
        Copy(_annotations, listed.Annotations);
        return listed;
    }

    public ContainerStatus Status(DateTimeOffset now)
    {
        ContainerState state = State(now);
        bool ended = state == ContainerState.ContainerExited;
        ContainerStatus status = new()
        {
            Id = Id, Metadata = new ContainerMetadata { Name = Name, Attempt = Attempt }, Image = new ImageSpec { Image = _image },
            ImageRef = _imageId,
            ImageId = _imageId, State = state, CreatedAt = Nanos(createdAt), StartedAt = Nanos(_startedAt),
            FinishedAt = ended ? Nanos(_endsAt) : 0,
            ExitCode = ended ? _exitCode : 0, LogPath = _logPath,
            Reason = !ended ? "" : _exitCode == 0 ? "Completed" : _exitCode == Killed && _isOverLimit ? "OOMKilled" : "Error",
        };
        if (ended && _startedAt is null)
        {
            (status.Reason, status.Message) = ("StartError", Behavior.StartError); // as containerd
        }

        Copy(_labels, status.Labels);
        Copy(_annotations, status.Annotations);
        return status;
    }

    public ContainerStats Stats(DateTimeOffset now)
    {
        TimeSpan ran = State(now) == ContainerState.ContainerRunning ? now - _startedAt!.Value : TimeSpan.Zero;
        ContainerStats stats = new()
        {
            Attributes = new ContainerAttributes { Id = Id, Metadata = new ContainerMetadata { Name = Name, Attempt = Attempt } },
            Cpu = new CpuUsage
            {
                Timestamp = Nanos(now), UsageCoreNanoSeconds = Amount(ran.TotalMilliseconds * Behavior.MilliCpu * 1000),
                UsageNanoCores = Amount(Behavior.MilliCpu * 1e6),
            },
            Memory = new MemoryUsage
            {
                Timestamp = Nanos(now), WorkingSetBytes = Amount(Behavior.MemoryBytes), UsageBytes = Amount(Behavior.MemoryBytes),
                RssBytes = Amount(Behavior.MemoryBytes),
            },
        };
        Copy(_labels, stats.Attributes.Labels);
        Copy(_annotations, stats.Attributes.Annotations);
        return stats;
    }

    public static long Nanos(DateTimeOffset? at) => at is { } time ? (time - DateTimeOffset.UnixEpoch).Ticks * 100 : 0;

    public static void Copy(KeyValuePair<string, string>[] from, IDictionary<string, string> to)
    {
        foreach ((string key, string value) in from)
        {
            to[key] = value;
        }
    }

    private static UInt64Value Amount(double value) => new() { Value = (ulong)value };
}
