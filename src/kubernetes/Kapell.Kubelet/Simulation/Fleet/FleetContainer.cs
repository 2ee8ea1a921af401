using Kapell.Kubelet.Model;

namespace Kapell.Kubelet.Simulation.Fleet;

/// <summary>One instance of a simulated container; its state is computed from the time.</summary>
internal sealed record FleetContainer(ContainerSpec Spec, SimulatedBehavior Behavior, string Id, int Restarts, DateTimeOffset StartedAt,
    DateTimeOffset? EndsAt, int ExitCode)
{
    private const int Killed = 137;

    public bool IsRunning(DateTimeOffset now) => !(now >= EndsAt);

    /// <summary>Whether the container's probes succeed.</summary>
    public bool IsWell(DateTimeOffset now) =>
        IsRunning(now) && now >= StartedAt + Behavior.ReadyAfter && !(now >= StartedAt + Behavior.SickAfter);

    /// <summary>Requests a graceful stop; the container is killed if it outlasts the grace period.</summary>
    public FleetContainer Stop(DateTimeOffset now, TimeSpan grace)
    {
        if (!IsRunning(now))
        {
            return this;
        }

        bool killed = Behavior.StopsIn > grace;
        DateTimeOffset end = now + (killed ? grace : Behavior.StopsIn);
        return EndsAt <= end ? this : this with { EndsAt = end, ExitCode = killed ? Killed : 0 };
    }

    public ContainerInfo Info(DateTimeOffset now)
    {
        bool running = IsRunning(now);
        return new ContainerInfo
        {
            Id = Id, Name = Spec.Name, SandboxId = "sandbox", State = running ? RunState.Running : RunState.Exited, CreatedAt = StartedAt,
            StartedAt = StartedAt,
            FinishedAt = running ? default : EndsAt!.Value, ExitCode = running ? 0 : ExitCode, Image = Spec.Image, ImageId = Spec.Image,
            Hash = Spec.Hash,
            RestartCount = Restarts,
        };
    }

    /// <summary>The next time at which the container exits or its probe results change.</summary>
    public DateTimeOffset? NextChange(DateTimeOffset now)
    {
        DateTimeOffset?[] moments = [EndsAt, StartedAt + Behavior.ReadyAfter, StartedAt + Behavior.SickAfter];
        return moments.Where(m => m > now).Min();
    }
}
