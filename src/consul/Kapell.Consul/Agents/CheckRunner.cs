using Kapell.Consul.Settings;
using Microsoft.Extensions.Logging;

namespace Kapell.Consul.Agents;

/// <summary>Runs each of the agent's checks at its interval, expires TTLs, and removes the services that stay critical.</summary>
internal sealed class CheckRunner(LocalState local, Probes probes, AgentSettings settings, Func<string> defaultToken, TimeProvider time,
    ILogger log)
{
    private static readonly TimeSpan Tick = TimeSpan.FromMilliseconds(250);

    // Checks that begin together are spread over their interval, so that no server gets thousands of connections at once.
    private static readonly TimeSpan Stagger = TimeSpan.FromMilliseconds(2);

    // Checks run at multiples of this time: waking a thread for each costs more than its request.
    private static readonly TimeSpan Grid = TimeSpan.FromMilliseconds(100);

    private readonly Dictionary<CheckDefinition, (CancellationTokenSource Stop, Task Done)> _running =
        new(ReferenceEqualityComparer.Instance);

    private readonly TaskCompletionSource _failed = new(TaskCreationOptions.RunContinuationsAsynchronously);

    // A check whose loop has died would keep its last result, so its error ends the agent.
    public Task RunAsync(CancellationToken stopping) => Base.Supervisor.RunAsync([FollowAsync, _failed.Task.WaitAsync], stopping);

    private async Task FollowAsync(CancellationToken stopping)
    {
        try
        {
            while (true)
            {
                Task changed = local.Changed;
                LocalCheck[] checks = local.Checks;
                await ReconcileAsync(checks, stopping);
                bool hasDeadlines = checks.Any(
                    static c => c is { Definition.Type: "ttl" } or { CriticalSince: not null, Definition.DeregisterAfter.Ticks: > 0 });

                // A round visits all checks, so changes start at most one in a tick.
                await Task.Delay(checks.Length > 0 ? Tick : TimeSpan.Zero, time, stopping);
                await (hasDeadlines ? ExpireUntilAsync(changed, stopping) : changed.WaitAsync(stopping));
            }
        }
        finally
        {
            await Task.WhenAll(_running.Values.Select(static run => run.Stop.CancelAsync()));
            await Task.WhenAll(_running.Values.Select(static run => run.Done));
        }
    }

    private async Task ExpireUntilAsync(Task changed, CancellationToken stopping)
    {
        while (true)
        {
            local.ExpireTtls();
            Array.ForEach(local.Overdue(), Deregister);
            if (changed.IsCompleted)
            {
                return;
            }

            await Task.Delay(Tick, time, stopping);
        }
    }

    private async Task ReconcileAsync(LocalCheck[] checks, CancellationToken stopping)
    {
        HashSet<CheckDefinition> wanted = new(checks.Select(static c => c.Definition), ReferenceEqualityComparer.Instance);
        foreach (CheckDefinition gone in _running.Keys.Where(d => !wanted.Contains(d)).ToArray())
        {
            _running.Remove(gone, out (CancellationTokenSource Stop, Task Done) run);
            await run.Stop.CancelAsync();
            run.Stop.Dispose();
        }

        int started = 0;
        foreach (LocalCheck check in checks)
        {
            if (check.Definition.Type is not ("ttl" or "maintenance") && !_running.ContainsKey(check.Definition))
            {
                CancellationTokenSource stop = CancellationTokenSource.CreateLinkedTokenSource(stopping);
                TimeSpan delay = TimeSpan.FromTicks(Stagger.Ticks * started++ % check.Definition.Interval.Ticks);
                _running.Add(check.Definition, (stop, RepeatAsync(check, delay, stop.Token)));
            }
        }
    }

    private void Deregister(string service)
    {
        try
        {
            local.RemoveService(service);
            Log.Notice(log, $"service {service} is deregistered, because its check has been critical for too long");
        }
        catch (ConsulException e)
        {
            Log.Failed(log, $"deregistering service {service}", e.Message);
        }
    }

    private async Task RepeatAsync(LocalCheck check, TimeSpan delay, CancellationToken stopping)
    {
        CheckDefinition definition = check.Definition;
        if (definition.RunsProgram() && !(check.IsConfigured ? settings.RunsLocalScripts : settings.RunsRemoteScripts))
        {
            local.Report(definition, Check.Critical, "Scripts are disabled on this agent"); // It was registered while they were on.
            return;
        }

        try
        {
            const ConfigureAwaitOptions Quietly = ConfigureAwaitOptions.SuppressThrowing | ConfigureAwaitOptions.ForceYielding;
            CheckThresholds thresholds = new(definition);
            string logged = Check.Passing;
            await Task.Delay(delay, time, stopping).ConfigureAwait(Quietly);
            while (!stopping.IsCancellationRequested)
            {
                string token = check.Token.Length > 0 ? check.Token : defaultToken();
                (string result, string output) = await probes.RunAsync(definition, token, stopping);
                if (!stopping.IsCancellationRequested && thresholds.Add(result) is { } status)
                {
                    local.Report(definition, status, output);
                    if (status != logged)
                    {
                        Log.CheckChanged(log, status == Check.Passing ? LogLevel.Information : LogLevel.Warning, definition.ID, status);
                        logged = status;
                    }
                }

                TimeSpan now = time.GetElapsedTime(0), due = Grid * Math.Round((now + definition.Interval) / Grid);
                await Task.Delay(due - now, time, stopping).ConfigureAwait(Quietly);
            }
        }
        catch (Exception e)
        {
            _failed.TrySetException(e);
        }
    }
}
