using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Consul.Remote;
using Kapell.Consul.Text;

namespace Kapell.Consul.Commands;

/// <summary><c>lock</c>: runs a program while it holds a lock, and ends the program when the lock is lost.</summary>
internal sealed class LockCommand(Invocation run, string session)
{
    private const int ChildFailed = 2;
    private const int DaysMax = 49; // the limit of .NET's timers

    private static readonly TimeSpan Ttl = TimeSpan.FromSeconds(15), RenewInterval = TimeSpan.FromSeconds(3);

    private readonly TimeProvider _time = run.Terminal.Time;
    private readonly SessionLock _lock = new(run.Agent, run[0].Trim('/'), session, run.Number("n"), run.Terminal.Time);
    private bool _wasAcquired;
    private int? _childCode;

    public static Command Definition { get; } =
        new("lock PREFIX COMMAND...", "Runs a program while holding a lock.", "Lock acquisition failed", RunAsync,
            UserProgram.Shell,
            new("n", "The number of holders at a time.", FlagKind.Number, "1"),
            new("name", "The name of the lock's session."),
            new("timeout", "How long to wait for the lock; 0 is forever.", Default: "0"),
            new("try", "The same as -timeout."),
            new("monitor-retry", "The number of failed reads in a row that the holder outlasts.", FlagKind.Number, "3"),
            Option.Switch("child-exit-code", "Exit with 2 if the program fails."),
            Option.Switch("pass-stdin", "Pass standard input to the program."),
            Option.Switch("verbose", "Print each step."))
        {
            HandlesSignals = true,
        };

    private static async Task RunAsync(Invocation run)
    {
        TimeSpan timeout = GoDuration.Parse(run.Has("try") ? run["try"] : run["timeout"]);
        CommandException.ThrowIf(run.Number("n") <= 0, "Lock holder limit must be positive");
        CommandException.ThrowIf(timeout.TotalDays is < 0 or > DaysMax, $"Timeout must be positive, and at most {DaysMax} days");
        JsonObject session = new()
        {
            ["Name"] = run.Has("name") ? run["name"] : $"Consul lock for '{string.Join(' ', run.Arguments.Skip(1))}' at '{run[0]}'",
            ["TTL"] = GoDuration.Format(Ttl),
            ["Behavior"] = run.Number("n") == 1 ? "release" : "delete",
        };
        string id = (await run.Agent.WriteAsync("PUT", "session/create", session)).TextAt("ID");
        await new LockCommand(run, id).RunInSessionAsync(timeout > TimeSpan.Zero ? timeout : Timeout.InfiniteTimeSpan);
    }

    private async Task RunInSessionAsync(TimeSpan timeout)
    {
        try
        {
            await Supervisor.RunAsync([RenewAsync, cancellation => HoldAsync(timeout, cancellation)], run.Stopping);
        }
        catch (ConsulException e) when (_wasAcquired)
        {
            throw new CommandException($"Lock lost, the child was ended: {e.Message}");
        }
        finally
        {
            await CleanUpAsync();
        }

        CommandException.ThrowIf(!_wasAcquired, "Shutdown triggered or timeout during lock acquisition");
        CommandException.ThrowIf(_childCode is null && !run.Stopping.IsCancellationRequested, "Lock lost, the child was ended");
        if (_childCode is not (null or 0))
        {
            run.Warn($"Error running handler: exit status {_childCode}");
            run.ExitCode = run.IsOn("child-exit-code") ? ChildFailed : 0;
        }
    }

    private async Task HoldAsync(TimeSpan timeout, CancellationToken cancellation)
    {
        using CancellationTokenSource late = new(timeout, _time);
        using CancellationTokenSource either = CancellationTokenSource.CreateLinkedTokenSource(cancellation, late.Token);
        Trace("Attempting lock acquisition");
        try
        {
            await _lock.AcquireAsync(either.Token);
        }
        catch (OperationCanceledException) when (late.IsCancellationRequested)
        {
            return;
        }

        _wasAcquired = true;
        Trace("Starting handler");
        await Supervisor.RunAsync([RunChildAsync, ending => _lock.MonitorAsync(run.Number("monitor-retry"), ending)], cancellation);
    }

    private async Task RunChildAsync(CancellationToken cancellation)
    {
        byte[]? input = run.IsOn("pass-stdin") ? null : [];
        _childCode = await UserProgram.RunAsync(run, [.. run.Arguments.Skip(1)], ("CONSUL_LOCK_HELD", "true"), input, cancellation);
    }

    // The servers end a session after twice its TTL, so a holder that gives up after one TTL has stopped by then.
    private async Task RenewAsync(CancellationToken cancellation)
    {
        using CancellationTokenSource expired = new(Ttl, _time);
        using CancellationTokenSource either = CancellationTokenSource.CreateLinkedTokenSource(cancellation, expired.Token);
        while (true)
        {
            try
            {
                await Task.Delay(RenewInterval, _time, either.Token);
                long sent = _time.GetTimestamp();
                await run.Agent.WriteAsync("PUT", "session/renew/" + session, null, either.Token);
                TimeSpan left = Ttl - _time.GetElapsedTime(sent);
                expired.CancelAfter(left > TimeSpan.Zero ? left : TimeSpan.Zero);
            }
            catch (ConsulException e) when (e.Status == 404 && _wasAcquired)
            {
                return; // The session is destroyed. The command ends as if the lock's monitor had noticed that first.
            }
            catch (ConsulException e) when (e.Status >= 500)
            {
                run.Warn($"Failed to renew the session: {e.Message}");
            }
            catch (OperationCanceledException) when (expired.IsCancellationRequested)
            {
                throw new ConsulException($"the session was not renewed for {GoDuration.Format(Ttl)}");
            }
        }
    }

    private async Task CleanUpAsync()
    {
        try
        {
            if (_wasAcquired)
            {
                await _lock.ReleaseAsync();
            }

            await run.Agent.WriteAsync("PUT", "session/destroy/" + session);
            Trace("Cleanup succeeded");
        }
        catch (ConsulException e)
        {
            run.Warn($"Lock release failed: {e.Message}");
            run.ExitCode = 1;
        }
    }

    private void Trace(string step)
    {
        if (run.IsOn("verbose"))
        {
            run.Print(step);
        }
    }
}
