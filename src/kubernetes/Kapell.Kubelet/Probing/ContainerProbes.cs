using System.Collections.Concurrent;
using Kapell.Kubelet.Model;

namespace Kapell.Kubelet.Probing;

/// <summary>The probe results of one running container, and the tasks that run its probes.</summary>
internal sealed class ContainerProbes(bool hasStartup, bool readyBefore) : IDisposable
{
    private readonly Lock _lock = new();
    private readonly TaskCompletionSource _started = hasStartup ? new(TaskCreationOptions.RunContinuationsAsynchronously) : Done();
    private readonly CancellationTokenSource _stop = new();
    private readonly CancellationTokenSource _stopAllButReadiness = new();
    private ProbeVerdicts _verdicts = new(null, null, readyBefore ? true : null); // under _lock

    public ConcurrentQueue<ProbeTally> Tallies { get; } = new();

    public List<Task> Tasks { get; } = [];

    /// <summary>Completes when the startup probe succeeds, or at once for a container without one.</summary>
    public Task Started => _started.Task;

    public ProbeVerdicts Verdicts
    {
        get
        {
            lock (_lock)
            {
                return _verdicts;
            }
        }
    }

    public CancellationToken StopOf(ProbeKind kind) => kind == ProbeKind.Readiness ? _stop.Token : _stopAllButReadiness.Token;

    /// <returns>True if the result changed.</returns>
    public bool Set(ProbeKind kind, bool verdict)
    {
        lock (_lock)
        {
            ProbeVerdicts before = _verdicts;
            _verdicts = kind switch
            {
                ProbeKind.Startup => before with { Started = verdict },
                ProbeKind.Liveness => before with { Live = verdict },
                _ => before with { Ready = verdict },
            };
            if (kind == ProbeKind.Startup && verdict)
            {
                _started.TrySetResult();
            }

            return _verdicts != before;
        }
    }

    /// <summary>Stops the liveness and startup probes of a terminating pod. Only the readiness probe keeps running.</summary>
    /// <remarks>Kubernetes: pkg/kubelet/prober/worker.go</remarks>
    public void StopLivenessAndStartup()
    {
        _stopAllButReadiness.Cancel();
        Set(ProbeKind.Startup, true);
        Set(ProbeKind.Liveness, true);
    }

    public async Task StopAsync()
    {
        await _stop.CancelAsync();
        await _stopAllButReadiness.CancelAsync();
        await Task.WhenAll(Tasks);
    }

    public void Dispose()
    {
        _stop.Dispose();
        _stopAllButReadiness.Dispose();
    }

    private static TaskCompletionSource Done()
    {
        TaskCompletionSource done = new();
        done.SetResult();
        return done;
    }
}
