namespace Kapell.Kubelet.Probing;

/// <summary>The three probes.</summary>
internal enum ProbeKind
{
    Startup,
    Liveness,
    Readiness,
}

/// <summary>
/// Applies a probe's successThreshold and failureThreshold: the verdict changes only after that many equal results in a row.
/// </summary>
/// <remarks>Kubernetes: pkg/kubelet/prober/worker.go doProbe</remarks>
internal sealed class ProbeCounter(int successThreshold, int failureThreshold)
{
    private bool? _last;
    private int _run;

    /// <returns>The new verdict, or null while the threshold is not reached.</returns>
    public bool? Add(bool success)
    {
        _run = _last == success ? _run + 1 : 1;
        _last = success;
        return _run >= (success ? successThreshold : failureThreshold) ? success : null;
    }
}
