using System.Globalization;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Kubelet.Model;
using Kapell.Kubelet.Pods;
using Kapell.Machinery;

namespace Kapell.Kubelet.Simulation.Fleet;

/// <summary>
/// A pod on a simulated node. Its containers' states follow from their rules and the time; <see cref="PodPlanner"/> decides what to start
/// and stop, as for real containers. Not thread-safe.
/// </summary>
internal sealed class FleetPod(string ip, SimulationRules rules, DateTimeOffset firstSeen)
{
    private const int StepsMax = 20;
    private const string RuntimeName = "simulated";
    private readonly Dictionary<string, FleetContainer> _latest = new(StringComparer.Ordinal);
    private readonly Dictionary<string, StartError> _errors = new(StringComparer.Ordinal);
    private readonly BackOff _backOff = BackOff.ForContainers();
    private string[] _superseded = [];
    private bool _stopping;

    public string Ip { get; } = ip;

    /// <summary>The status last sent to the API server, as JSON.</summary>
    public string Sent { get; set; } = "";

    /// <summary>The API server's version and digest of the status last sent.</summary>
    public ServerStatus? Server { get; set; }

    /// <summary>The resourceVersion of the last status patch if that version needs no further step; otherwise null.</summary>
    public string? SettledVersion { get; set; }

    /// <summary>Whether the pod is terminating and all of its containers have exited.</summary>
    public bool IsGone(DateTimeOffset now) => _stopping && _latest.Values.All(c => !c.IsRunning(now));

    /// <summary>Restores the containers' states from the status that an earlier run reported.</summary>
    public void Adopt(Pod pod)
    {
        JsonElement status = pod.Object.Status;
        foreach (JsonElement was in status.Items("initContainerStatuses").Concat(status.Items("containerStatuses")))
        {
            JsonElement running = was.Get("state", "running");
            JsonElement ended = running.ValueKind == JsonValueKind.Object ? default
                : was.Get("state", "terminated") is { ValueKind: JsonValueKind.Object } now ? now
                : was.Get("lastState", "terminated");
            JsonElement run = running.ValueKind == JsonValueKind.Object ? running : ended;
            if (pod.Find(was.Text("name")) is not { } spec
                || !DateTimeOffset.TryParse(run.Text("startedAt"), CultureInfo.InvariantCulture, out DateTimeOffset started))
            {
                continue;
            }

            SimulatedBehavior behavior = BehaviorOf(pod, spec);
            DateTimeOffset? ends = DateTimeOffset.TryParse(ended.Text("finishedAt"), CultureInfo.InvariantCulture, out DateTimeOffset end)
                ? end : started + behavior.RunsFor;
            int code = ended.ValueKind == JsonValueKind.Object ? (int)ended.Long("exitCode") : behavior.ExitCode;
            int restarts = (int)was.Long("restartCount");
            _latest[spec.Name] = new FleetContainer(spec, behavior, IdOf(pod, spec, restarts), restarts, started, ends, code);
        }
    }

    /// <summary>Advances the pod to its state at the given time.</summary>
    /// <returns>The pod's status, and when the next step is due.</returns>
    public (JsonObject Status, DateTimeOffset? Next) Step(Pod pod, string hostIp, DateTimeOffset now)
    {
        DateTimeOffset? next = null;
        bool overdue = pod.Spec.Has("activeDeadlineSeconds") && now >= firstSeen.PlusSeconds(pod.Spec.Long("activeDeadlineSeconds"));
        if (pod.IsDeleting || overdue)
        {
            Stop(now, BoundedTime.Seconds(pod.GracePeriodSeconds));
        }
        else
        {
            next = Run(pod, now);
            if (pod.Spec.Has("activeDeadlineSeconds"))
            {
                next = Earlier(next, firstSeen.PlusSeconds(pod.Spec.Long("activeDeadlineSeconds")));
            }
        }

        foreach (FleetContainer container in _latest.Values)
        {
            next = Earlier(next, container.NextChange(now));
        }

        JsonObject status = PodStatusBuilder.Build(pod, new StatusInputs
        {
            Runtime = Runtime(pod, now), Verdicts = id => Verdicts(id, now), Errors = _errors, HostIps = [hostIp], Now = now,
            StartedAt = firstSeen,
            Terminated = IsGone(now), RuntimeName = RuntimeName, Previous = pod.Object.Status,
            Imposed = overdue && IsGone(now)
                ? ("Failed", "DeadlineExceeded", "Pod was active on the node longer than the specified deadline") : null,
        });
        return (status, next);
    }

    private void Stop(DateTimeOffset now, TimeSpan grace)
    {
        if (!_stopping)
        {
            _stopping = true;
            foreach (FleetContainer container in _latest.Values.ToArray())
            {
                _latest[container.Spec.Name] = container.Stop(now, grace);
            }
        }
    }

    private DateTimeOffset? Run(Pod pod, DateTimeOffset now)
    {
        DateTimeOffset? next = null;
        for (int step = 0; step < StepsMax; step++)
        {
            _superseded = PodPlanner.ToSupersede(pod, Runtime(pod, now)) is { Length: > 0 } ids ? ids : _superseded;
            PodActions actions = PodPlanner.Plan(pod, Runtime(pod, now), id => Verdicts(id, now));
            foreach (KillPlan kill in actions.ToKill)
            {
                _latest[kill.Container.Name] = _latest[kill.Container.Name].Stop(now, TimeSpan.Zero);
            }

            bool started = false;
            foreach (ContainerSpec spec in actions.InitToStart.Concat(actions.ToStart).Concat(actions.EphemeralToStart))
            {
                DateTimeOffset? wait = Start(pod, spec, now);
                started |= wait is null;
                next = Earlier(next, wait);
            }

            if (!started && !actions.ToKill.Any(static k => k.Reason == KillReason.RestartAll))
            {
                break;
            }
        }

        return next;
    }

    /// <returns>When to retry; null if the container has started.</returns>
    private DateTimeOffset? Start(Pod pod, ContainerSpec spec, DateTimeOffset now)
    {
        SimulatedBehavior behavior = BehaviorOf(pod, spec);
        FleetContainer? last = _latest.GetValueOrDefault(spec.Name);
        string key = spec.Name + "_" + spec.Hash;
        if (last?.EndsAt is { } ended)
        {
            if (_backOff.IsInBackOffSince(key, ended, now))
            {
                string wait = Base.GoDuration.Format(_backOff.Get(key));
                _errors[spec.Name] = new StartError("CrashLoopBackOff",
                    $"back-off {wait} restarting failed container={spec.Name} pod={pod.FullName}");
                return _backOff.EndsAt(key, ended);
            }

            _backOff.Next(key, ended, now);
        }

        string refusal = behavior.PullError.Length > 0 ? behavior.PullError : behavior.StartError;
        if (refusal.Length > 0)
        {
            _errors[spec.Name] = new StartError(behavior.PullError.Length > 0 ? "ErrImagePull" : "RunContainerError", refusal);
            return now + TimeSpan.FromMinutes(1);
        }

        if (now < firstSeen + behavior.PullTakes)
        {
            return firstSeen + behavior.PullTakes;
        }

        _errors.Remove(spec.Name);
        int restarts = last is null ? 0 : last.Restarts + 1;
        // An ordinary init container without a configured run time exits at once.
        TimeSpan? runs = behavior.RunsFor ?? (spec is { Kind: ContainerKind.Init, IsSidecar: false } ? TimeSpan.Zero : null);
        _latest[spec.Name] = new FleetContainer(spec, behavior, IdOf(pod, spec, restarts), restarts, now, now + runs, behavior.ExitCode);
        return null;
    }

    private RuntimePod Runtime(Pod pod, DateTimeOffset now) => new RuntimePod
    {
        Sandboxes =
        [
            new SandboxInfo { Id = "sandbox", Ready = !IsGone(now), CreatedAt = firstSeen, Ips = pod.HostNetwork ? [] : [Ip],
                HostNetwork = pod.HostNetwork },
        ],
        Containers = [.. _latest.Values.Select(c => c.Info(now))],
    }.Superseding(_superseded);

    private ProbeVerdicts Verdicts(string id, DateTimeOffset now)
    {
        FleetContainer? container = _latest.Values.FirstOrDefault(c => c.Id == id);
        return container is null ? ProbeVerdicts.None
            : new ProbeVerdicts(now >= container.StartedAt + container.Behavior.SickAfter ? false : null,
                container.IsWell(now) ? true : null, container.IsWell(now));
    }

    private SimulatedBehavior BehaviorOf(Pod pod, ContainerSpec spec)
    {
        IEnumerable<string> command = spec.Json.Items("command").Concat(spec.Json.Items("args"))
            .Select(static a => a.ValueKind == JsonValueKind.String ? a.GetString()! : "");
        try
        {
            return rules.Of(spec.Name, spec.Image, command, pod.Object.Annotations);
        }
        catch (FormatException e)
        {
            return new SimulatedBehavior { StartError = $"annotation {SimulationRules.Annotation}: {e.Message}" };
        }
    }

    private static string IdOf(Pod pod, ContainerSpec spec, int restarts) =>
        $"{pod.Uid}-{spec.Name}-{restarts.ToString(CultureInfo.InvariantCulture)}";

    private static DateTimeOffset? Earlier(DateTimeOffset? one, DateTimeOffset? other) => one is null || other < one ? other ?? one : one;
}
