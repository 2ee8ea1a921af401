namespace Kapell.Base;

#pragma warning disable RS0030 // Base is the one project that all components reference. This class only joins its callers' tasks.

/// <summary>
/// Runs a component's loops, so that a dead loop is restarted or ends the component. <c>Task.WhenAll</c> would hide a loop's failure for
/// as long as another loop runs.
/// </summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public static class Supervisor
{
    /// <summary>Runs loops until the first one ends, then stops the others. Throws a failure, but not the requested stop.</summary>
    public static Task RunAsync(IEnumerable<Func<CancellationToken, Task>> loops, CancellationToken stopping) =>
        JoinAsync(loops, mayFinish: false, stopping);

    /// <summary>As <see cref="RunAsync"/>, but a loop may finish its work: only a failure stops the others.</summary>
    public static Task RunAllAsync(IEnumerable<Func<CancellationToken, Task>> loops, CancellationToken stopping) =>
        JoinAsync(loops, mayFinish: true, stopping);

    /// <summary>
    /// Starts a loop again after each failure, until it finishes or is stopped. An <see cref="OutOfMemoryException"/> is thrown instead,
    /// because it may have interrupted any update of shared state.
    /// </summary>
    /// <param name="backOff">Reports a failure, and waits before the restart.</param>
    public static async Task RestartAsync(Func<CancellationToken, Task> loop, Func<Exception, Task> backOff, CancellationToken stopping)
    {
        while (!stopping.IsCancellationRequested)
        {
            try
            {
                await loop(stopping);
                return;
            }
            catch (OperationCanceledException) when (stopping.IsCancellationRequested)
            {
                return;
            }
            catch (Exception e) when (e is not OutOfMemoryException)
            {
                await RunAsync([_ => backOff(e)], stopping);
            }
        }
    }

    private static async Task JoinAsync(IEnumerable<Func<CancellationToken, Task>> loops, bool mayFinish, CancellationToken stopping)
    {
        using CancellationTokenSource ending = CancellationTokenSource.CreateLinkedTokenSource(stopping);
        List<Task> running = [];
        try
        {
            running.AddRange(loops.Select(loop => loop(ending.Token)));
            for (bool goesOn = running.Count > 0; goesOn; goesOn = mayFinish && running.Count > 0)
            {
                Task ended = await Task.WhenAny(running);
                running.Remove(ended);
                await ended;
            }
        }
        catch (OperationCanceledException) when (stopping.IsCancellationRequested)
        {
            // The requested stop is no failure.
        }
        finally
        {
            // The caller disposes what the loops use. After a failure, their errors only follow from it.
            await ending.CancelAsync();
            await Task.WhenAll(running)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing | ConfigureAwaitOptions.ContinueOnCapturedContext);
        }

        await Task.WhenAll(running.Where(static loop => loop.IsFaulted)); // such as a last save
    }
}
