using Kapell.Core.Pods;

namespace Kapell.Kubelet.Model;

/// <summary>A container's current liveness, startup and readiness results. Null means no result yet.</summary>
internal readonly record struct ProbeVerdicts(bool? Live, bool? Started, bool? Ready)
{
    public static readonly ProbeVerdicts None;
}

/// <summary>A container to kill, and the message of its Killing event.</summary>
internal sealed record KillPlan(ContainerInfo Container, ContainerSpec? Spec, string Message, KillReason Reason);

/// <summary>The actions of one pod sync; empty if the runtime already matches the pod's spec.</summary>
internal sealed record PodActions
{
    public bool KillPod { get; init; }

    public bool CreateSandbox { get; init; }

    public string SandboxId { get; init; } = "";

    public uint Attempt { get; init; }

    public IReadOnlyList<ContainerSpec> InitToStart { get; init; } = [];

    public IReadOnlyList<ContainerSpec> ToStart { get; init; } = [];

    public IReadOnlyList<ContainerSpec> EphemeralToStart { get; init; } = [];

    public IReadOnlyList<KillPlan> ToKill { get; init; } = [];
}

/// <summary>Computes a pod's next actions by comparing its spec with the runtime's state. Pure functions.</summary>
/// <remarks>Kubernetes: pkg/kubelet/kuberuntime computePodActions</remarks>
internal static class PodPlanner
{
    /// <summary>The exit code of a container killed by SIGKILL.</summary>
    public const int Killed = 137;

    public static PodActions Plan(Pod pod, RuntimePod runtime, Func<string, ProbeVerdicts> verdicts)
    {
        (bool changed, uint attempt, string sandbox) = SandboxChange(pod, runtime);
        return changed ? PlanNewSandbox(pod, runtime, attempt, sandbox) : PlanInSandbox(pod, runtime, verdicts, attempt, sandbox);
    }

    /// <summary>
    /// The IDs of the container instances to replace because an exit code matches a RestartAllContainers rule; empty if no rule matches.
    /// </summary>
    public static string[] ToSupersede(Pod pod, RuntimePod runtime) =>
        runtime.ReadySandbox is not null && pod.InitContainers.Concat(pod.Containers).Any(
            c => runtime.Latest(c.Name) is { State: RunState.Exited, IsSuperseded: false } last && !IsOfOldSandbox(last, runtime)
                && ContainerRestarts.RestartsAll(c.Json, last.ExitCode))
            ? [.. runtime.Containers.Where(c => pod.Find(c.Name)?.Kind != ContainerKind.Ephemeral).Select(static c => c.Id)] : [];

    /// <summary>Whether a container that is not running should be started.</summary>
    public static bool ShouldRestart(Pod pod, ContainerSpec spec, RuntimePod runtime)
    {
        if (pod.IsDeleting)
        {
            return false;
        }

        ContainerInfo? last = runtime.Latest(spec.Name);
        return last?.State switch
        {
            null => true,
            RunState.Running => false,
            RunState.Unknown or RunState.Created => true,
            _ => last.IsSuperseded || ContainerRestarts.After(spec.Json, pod.RestartPolicy, last.ExitCode),
        };
    }

    /// <summary>Whether the pod is initialized: all ordinary init containers have succeeded, and all sidecars have started.</summary>
    public static bool IsInitialized(Pod pod, RuntimePod runtime, Func<string, ProbeVerdicts> verdicts)
    {
        // Once a regular container exists, initialization is complete, even if the init containers were garbage-collected.
        if (pod.Containers.Any(c => runtime.Latest(c.Name) is { IsSuperseded: false }))
        {
            return true;
        }

        foreach (ContainerSpec init in pod.InitContainers)
        {
            ContainerInfo? info = runtime.Latest(init.Name);
            bool done = init.IsSidecar
                ? info is { State: RunState.Running } && IsStarted(init, info, verdicts)
                : info is { State: RunState.Exited, ExitCode: 0 };
            if (!done || info!.IsSuperseded)
            {
                return false;
            }
        }

        return true;
    }

    private static bool IsOfOldSandbox(ContainerInfo container, RuntimePod runtime) =>
        runtime.Sandboxes.Skip(1).Any(s => s.Id == container.SandboxId);

    // A container that has not exited is killed together with its sandbox.
    private static bool RunsInNewSandbox(Pod pod, ContainerSpec spec, ContainerInfo last) => last.IsSuperseded
        || ContainerRestarts.After(spec.Json, pod.RestartPolicy, last.State == RunState.Exited ? last.ExitCode : Killed);

    private static (bool Changed, uint Attempt, string Id) SandboxChange(Pod pod, RuntimePod runtime)
    {
        SandboxInfo? newest = runtime.Sandboxes.Count > 0 ? runtime.Sandboxes[0] : null;
        if (newest is null)
        {
            return (true, 0, "");
        }

        int ready = runtime.Sandboxes.Count(s => s.Ready);
        bool good = newest.Ready && ready == 1 && newest.HostNetwork == pod.HostNetwork && (pod.HostNetwork || newest.Ips.Count > 0);
        return good ? (false, newest.Attempt, newest.Id) : (true, newest.Attempt + 1, newest.Id);
    }

    private static PodActions PlanNewSandbox(Pod pod, RuntimePod runtime, uint attempt, string sandbox)
    {
        PodActions actions = new() { KillPod = true, CreateSandbox = true, SandboxId = sandbox, Attempt = attempt };
        // With restartPolicy Never, a pod that has already run gets no new sandbox, unless a container's own rules restart it.
        if (pod.RestartPolicy == "Never" && attempt != 0 && runtime.Containers.Count > 0
            && !pod.InitContainers.Concat(pod.Containers).Any(
                c => !c.IsSidecar && runtime.Latest(c.Name) is { } last && RunsInNewSandbox(pod, c, last)))
        {
            return actions with { CreateSandbox = false };
        }

        List<ContainerSpec> start =
            [.. pod.Containers.Where(c => runtime.Latest(c.Name) is not { } last || RunsInNewSandbox(pod, c, last))];
        if (start.Count == 0)
        {
            return actions with { CreateSandbox = false };
        }

        return pod.InitContainers.Count > 0
            ? actions with { InitToStart = [pod.InitContainers[0]] }
            : actions with { ToStart = start };
    }

    private static PodActions PlanInSandbox(Pod pod, RuntimePod runtime, Func<string, ProbeVerdicts> verdicts, uint attempt, string sandbox)
    {
        PodActions actions = new()
        {
            Attempt = attempt, SandboxId = sandbox,
            EphemeralToStart = [.. pod.EphemeralContainers.Where(c => runtime.Latest(c.Name) is null)],
        };
        List<KillPlan> kill =
        [
            .. runtime.Containers.Where(static c => c is { IsSuperseded: true, State: RunState.Running or RunState.Unknown })
                .Select(c => new KillPlan(c, pod.Find(c.Name), $"Stopping container {c.Name} to restart all", KillReason.RestartAll)),
        ];
        if (kill.Count > 0)
        {
            return actions with { ToKill = kill };
        }

        // Init containers run again in each new sandbox, so ignore the containers of older sandboxes (such as before a reboot).
        RuntimePod here = runtime with
        {
            Containers = [.. runtime.Containers.Where(c => !c.IsSuperseded && !IsOfOldSandbox(c, runtime))],
        };
        bool initialized = PlanInit(pod, here, verdicts, kill, out IReadOnlyList<ContainerSpec> initStart, out bool failed);
        if (failed)
        {
            return actions with { KillPod = true, EphemeralToStart = [] };
        }

        actions = actions with { InitToStart = initStart, ToKill = kill };
        if (!initialized)
        {
            return actions;
        }

        int kept = 0;
        List<ContainerSpec> start = [];
        foreach (ContainerSpec spec in pod.Containers)
        {
            ContainerInfo? info = runtime.Latest(spec.Name);
            if (info is not { State: RunState.Running })
            {
                if (ShouldRestart(pod, spec, runtime))
                {
                    start.Add(spec);
                    AddUnknown(info, spec, kill);
                }

                continue;
            }

            if (WhyKill(pod, spec, info, verdicts) is not (KillReason reason, string why, bool restart))
            {
                kept++;
                continue;
            }

            kill.Add(new KillPlan(info, spec, restart ? why + ", will be restarted" : why, reason));
            if (restart)
            {
                start.Add(spec);
            }
        }

        bool finished = kept == 0 && start.Count == 0;
        return finished ? actions with { KillPod = true, InitToStart = [], EphemeralToStart = [] } : actions with { ToStart = start };
    }

    // Init containers run one after another; sidecars among them keep running and are restarted on their own.
    private static bool PlanInit(
        Pod pod, RuntimePod runtime, Func<string, ProbeVerdicts> verdicts, List<KillPlan> kill, out IReadOnlyList<ContainerSpec> start,
        out bool failed)
    {
        bool initialized = IsInitialized(pod, runtime, verdicts);
        List<ContainerSpec> next = [];
        start = next;
        failed = false;
        foreach (ContainerSpec init in pod.InitContainers)
        {
            ContainerInfo? info = runtime.Latest(init.Name);
            if (init.IsSidecar)
            {
                if (info is not { State: RunState.Running })
                {
                    next.Add(init);
                    AddUnknown(info, init, kill);
                }
                else if (WhyKill(pod, init, info, verdicts) is (KillReason reason, string why, _))
                {
                    kill.Add(new KillPlan(info, init, why + ", will be restarted", reason));
                    next.Add(init);
                }

                // Only a sidecar's first start holds up the init containers behind it.
                bool isPassed = initialized
                    || pod.InitContainers.SkipWhile(c => c != init).Skip(1).Any(c => runtime.Latest(c.Name) is not null);
                if (!isPassed && (next.Contains(init) || !IsStarted(init, info!, verdicts)))
                {
                    return false;
                }

                continue;
            }

            if (initialized || info is { State: RunState.Exited, ExitCode: 0 })
            {
                continue;
            }

            if (info is { State: RunState.Running })
            {
                return false;
            }

            failed = info is { State: RunState.Exited } && !ContainerRestarts.After(init.Json, pod.RestartPolicy, info.ExitCode);
            if (!failed)
            {
                next.Add(init);
                AddUnknown(info, init, kill);
            }

            return false;
        }

        return true;
    }

    private static void AddUnknown(ContainerInfo? info, ContainerSpec spec, List<KillPlan> kill)
    {
        if (info is { State: RunState.Unknown })
        {
            kill.Add(new KillPlan(info, spec, $"Container is in \"unknown\" state, try killing it before restart", KillReason.Unknown));
        }
    }

    private static bool IsStarted(ContainerSpec spec, ContainerInfo info, Func<string, ProbeVerdicts> verdicts) =>
        spec.Json.TryGetProperty("startupProbe", out _) ? verdicts(info.Id).Started == true : true;

    private static (KillReason Reason, string Why, bool Restart)? WhyKill(
        Pod pod, ContainerSpec spec, ContainerInfo info, Func<string, ProbeVerdicts> verdicts)
    {
        if (info.Hash.Length > 0 && !spec.HasHash(info.Hash))
        {
            return (KillReason.DefinitionChanged, $"Container {spec.Name} definition changed", true);
        }

        bool mayRestart = ContainerRestarts.After(spec.Json, pod.RestartPolicy, Killed);
        return verdicts(info.Id) switch
        {
            { Live: false } => (KillReason.Liveness, $"Container {spec.Name} failed liveness probe", mayRestart),
            { Started: false } => (KillReason.Startup, $"Container {spec.Name} failed startup probe", mayRestart),
            _ => null,
        };
    }
}
