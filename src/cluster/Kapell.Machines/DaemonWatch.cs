using Kapell.Base;

namespace Kapell.Machines;

/// <summary>
/// Checks a daemon, and performs the steps of its <see cref="RestartPolicy"/>. Only the holder of the data folder's lock watches, and
/// <c>kapell down</c> ends that process first, so no restart races with it.
/// </summary>
/// <param name="answers">The health check, with a deadline of its own.</param>
internal sealed class DaemonWatch(Daemon daemon, Func<CancellationToken, Task<bool>> answers, Func<CancellationToken, Task> start,
    TimeProvider time, TextWriter output)
{
    public static readonly TimeSpan Period = TimeSpan.FromSeconds(2);
    private readonly RestartPolicy _policy = new();

    /// <summary>Runs one check. A failed start is reported, and tried again after the back-off.</summary>
    public async Task StepAsync(CancellationToken stopping)
    {
        try
        {
            switch (_policy.Step(await CheckAsync(stopping)))
            {
                case DaemonStep.Kill:
                    Say("does not answer, and is killed");
                    await daemon.EndAsync(Signals.Kill, Period, time, stopping);
                    break;
                case DaemonStep.Start:
                    await start(stopping);
                    Say($"had ended, and runs again; see {daemon.LogFile}");
                    break;
            }
        }
        catch (Exception e) when (e is not (OperationCanceledException or OutOfMemoryException))
        {
            Say("could not be restarted: " + ProblemException.Inline(e));
        }
    }

    private async Task<DaemonHealth> CheckAsync(CancellationToken stopping)
    {
        if (await answers(stopping))
        {
            return DaemonHealth.Answers;
        }

        if (daemon.Find() is null)
        {
            return DaemonHealth.Gone;
        }

        return daemon.IsSuspended() ? DaemonHealth.Suspended : DaemonHealth.Silent;
    }

    private void Say(string text)
    {
        try
        {
            output.WriteLine($"{time.GetUtcNow():yyyy-MM-dd HH:mm:ss}Z {daemon.Name} {VisibleText.Line(text)}");
        }
        catch (IOException)
        {
            // The output may be a file on a full disk. That cannot be reported anywhere, and must not prevent a restart.
        }
    }
}
