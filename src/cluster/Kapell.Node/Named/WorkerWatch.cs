using System.Runtime.ExceptionServices;
using Kapell.Machines;

namespace Kapell.Node.Named;

/// <summary>Starts one worker of a named cluster again after a crash or freeze, as a <see cref="RestartPolicy"/> decides.</summary>
internal sealed class WorkerWatch(Func<DaemonHealth> check, Action kill, Func<CancellationToken, Task> start)
{
    private readonly RestartPolicy _policy = new();
    private bool _isDown; // a start that fails leaves no sign of the crash
    private ExceptionDispatchInfo? _failure;

    /// <summary>Runs one check. It throws the last start's error until a start succeeds, so that <c>kapell status</c> shows it.</summary>
    public async Task StepAsync(CancellationToken stopping)
    {
        DaemonHealth health = _isDown ? DaemonHealth.Gone : check();
        _isDown = health == DaemonHealth.Gone;
        DaemonStep step = _policy.Step(health);
        if (step == DaemonStep.Kill)
        {
            kill();
        }

        if (step != DaemonStep.Start)
        {
            _failure?.Throw();
            return;
        }

        try
        {
            await start(stopping);
            (_isDown, _failure) = (false, null);
        }
        catch (Exception e)
        {
            _failure = ExceptionDispatchInfo.Capture(e);
            throw;
        }
    }
}
