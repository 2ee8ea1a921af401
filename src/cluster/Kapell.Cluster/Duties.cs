using System.Collections.Concurrent;
using System.Diagnostics.Metrics;
using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Client;
using Kapell.Cluster.DataFolder;
using Kapell.Machinery;

namespace Kapell.Cluster;

/// <summary>Background work of a machine, done in rounds.</summary>
/// <param name="Name">The name in <c>kapell status</c> and in the metric, of at most eight letters.</param>
/// <param name="Reason">The reason of the event about a failure.</param>
/// <param name="Every">The period of the rounds, and the pause before the first.</param>
/// <param name="Round">Does one round. True asks for the next one after half a second, because the cluster waits for this machine.</param>
internal sealed record Duty(string Name, string Reason, TimeSpan Every, Func<CancellationToken, Task<bool>> Round)
{
    public Duty(string name, string reason, TimeSpan every, Func<CancellationToken, Task> round)
        : this(name, reason, every, async stopping =>
        {
            await round(stopping);
            return false;
        })
    {
    }

    /// <summary>The <see cref="StallsAfter"/> of a duty that copies a whole backup.</summary>
    public static TimeSpan TransferMax => TimeSpan.FromHours(1);

    /// <summary>The time after which an unfinished round counts as a fault; null if the rounds wait for work.</summary>
    public TimeSpan? StallsAfter { get; init; } = TimeSpan.FromMinutes(2);

    /// <summary>The next step after such a stall; null points to the logs.</summary>
    public string? StallAdvice { get; init; }

    /// <summary>True if the rounds restart components or change certificates. Only one such round runs at a time.</summary>
    public bool IsExclusive { get; init; }

    /// <summary>The pause after a round that failed.</summary>
    public TimeSpan RetryAfter { get; init; } = TimeSpan.FromSeconds(10);

    /// <summary>Returns the tasks that end the pause early.</summary>
    public Func<IEnumerable<Task>>? Wake { get; init; }
}

/// <summary>
/// Runs a machine's duties, with one rule for their errors. An <see cref="UpException"/> with an <see cref="Ending"/> stops the machine.
/// Any other error shows in <c>kapell status</c>, the log, an event and a metric until a round succeeds; a transient one only once it has
/// lasted for a minute.
/// </summary>
/// <param name="warn">Records an event with a reason and a message.</param>
internal sealed class Duties(ClusterLayout layout, string node, TimeProvider time, Action<string> say, Func<string, string, Task> warn)
    : IAsyncDisposable
{
    private const string SeeLogs = "see kapell logs";
    private static readonly TimeSpan BusyPause = TimeSpan.FromMilliseconds(500), EndsWithin = TimeSpan.FromSeconds(30);
    private static readonly TimeSpan TransientFor = TimeSpan.FromMinutes(1), WarnAgainAfter = TimeSpan.FromHours(1);

    /// <summary>The duties of all machines in this process: 1 while one fails, otherwise 0.</summary>
    private static readonly ConcurrentDictionary<(Duties Owner, string Node, string Duty), long> Failing = Observed();
    private readonly ConcurrentDictionary<string, ProblemException> _faults = new(StringComparer.Ordinal);
    private readonly CancellationTokenSource _stopping = new();
    private readonly TaskCompletionSource _ended = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly SemaphoreSlim _turn = new(1);
    private readonly List<Task> _loops = [];
    private bool _isUnsaved; // guarded by the lock on _faults

    /// <summary>Fails with the error of a duty that stops the machine.</summary>
    public Task Ended => _ended.Task;

    /// <summary>Reads what the running machine has saved for <c>kapell status</c>: the fault of each failing duty, by its name.</summary>
    public static Dictionary<string, ProblemException> FaultsOf(ClusterLayout layout)
    {
        if (!File.Exists(layout.FaultsFile))
        {
            return [];
        }

        // Earlier releases write and read only the whole messages.
        JsonElement saved = JsonElement.Parse(File.ReadAllBytes(layout.FaultsFile));
        return saved.TextMap("duties").ToDictionary(static f => f.Key, f => new ProblemException(
            saved.TextMap("reasons").GetValueOrDefault(f.Key, f.Value), saved.TextMap("nextSteps").GetValueOrDefault(f.Key, SeeLogs)));
    }

    public void Start(Duty duty) => _loops.Add(LoopAsync(duty, _stopping.Token));

    public async ValueTask DisposeAsync()
    {
        await _stopping.CancelAsync();
        await Task.WhenAll(_loops).WaitAsync(EndsWithin, time).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        if (_loops.Exists(static loop => !loop.IsCompleted))
        {
            say("a background task does not end, as on a disk or share that hangs; the stop goes on without it");
            return;
        }

        _stopping.Dispose();
        _turn.Dispose();
    }

    private static ConcurrentDictionary<(Duties Owner, string Node, string Duty), long> Observed()
    {
        ConcurrentDictionary<(Duties Owner, string Node, string Duty), long> all = new();
        new Meter("Kapell.Cluster").CreateObservableGauge("kapell.duty.failing", () => all.Select(static d => new Measurement<long>(d.Value,
            new KeyValuePair<string, object?>("duty", d.Key.Duty), new KeyValuePair<string, object?>("node", d.Key.Node))), null,
            "1 while a background duty of the machine fails; kapell status says why");
        return all;
    }

    private async Task LoopAsync(Duty duty, CancellationToken stopping)
    {
        (TimeSpan pause, long? failingSince, long? warnedAt) = (duty.Every, null, null);
        try
        {
            while (true)
            {
                Failing[(this, node, duty.Name)] = _faults.ContainsKey(duty.Name) ? 1 : 0;
                await PauseAsync(pause, failingSince is null ? duty.Wake?.Invoke() : null, stopping);
                try
                {
                    // The period counts from the round's start, so that a clock that jumps during a round causes another.
                    long began = time.GetTimestamp();
                    pause = await RoundAsync(duty, stopping) ? BusyPause : duty.Every - time.GetElapsedTime(began);
                    (failingSince, warnedAt) = (null, null);
                    Show(duty, null);
                }
                catch (UpException e) when (e.Ends != Ending.Nothing)
                {
                    _ended.TrySetException(e);
                    return;
                }
                catch (Exception e) when (!stopping.IsCancellationRequested)
                {
                    pause = duty.RetryAfter;
                    failingSince ??= time.GetTimestamp();
                    if (!Polling.IsTransient(e, stopping) || time.GetElapsedTime(failingSince.Value) >= TransientFor)
                    {
                        ProblemException fault = e as ProblemException ?? new(Polling.Reason(e), SeeLogs);
                        Show(duty, fault);
                        bool isDue = warnedAt is not { } at || time.GetElapsedTime(at) > WarnAgainAfter;
                        warnedAt = isDue && await TryWarnAsync(duty, fault.Message) ? time.GetTimestamp() : warnedAt;
                    }
                }
            }
        }
        finally
        {
            Failing.TryRemove((this, node, duty.Name), out _);
        }
    }

    private async Task PauseAsync(TimeSpan pause, IEnumerable<Task>? wake, CancellationToken stopping)
    {
        using CancellationTokenSource woken = CancellationTokenSource.CreateLinkedTokenSource(stopping);
        Task over = time.DelayAsync(pause > TimeSpan.Zero ? pause : TimeSpan.Zero, woken.Token);
        await Task.WhenAny([over, .. wake ?? []]); // one call with the timer in it, so that it unregisters from tasks that last for weeks
        await woken.CancelAsync();
        stopping.ThrowIfCancellationRequested();
    }

    private async Task<bool> RoundAsync(Duty duty, CancellationToken stopping)
    {
        if (!duty.IsExclusive)
        {
            return await RunWatchedAsync(duty, stopping);
        }

        await _turn.WaitAsync(stopping);
        try
        {
            return await RunWatchedAsync(duty, stopping);
        }
        finally
        {
            _turn.Release();
        }
    }

    /// <summary>Runs a round, and shows a fault while it is stalled. The timer also sees a round that blocks its thread.</summary>
    private async Task<bool> RunWatchedAsync(Duty duty, CancellationToken stopping)
    {
        TimeSpan limit = duty.StallsAfter ?? Timeout.InfiniteTimeSpan;
        void ShowStall(object? state)
        {
            Failing[(this, node, duty.Name)] = 1;
            Show(duty, new($"stalled: a round has not ended within {limit.TotalMinutes:0} minutes", duty.StallAdvice ?? SeeLogs));
        }

        await using ITimer stall = time.CreateTimer(ShowStall, null, limit, Timeout.InfiniteTimeSpan);
        return await duty.Round(stopping);
    }

    /// <param name="fault">Null if the duty works.</param>
    private void Show(Duty duty, ProblemException? fault)
    {
        lock (_faults)
        {
            string? before = _faults.GetValueOrDefault(duty.Name)?.Message;
            if (fault is null)
            {
                _faults.TryRemove(duty.Name, out _);
            }
            else
            {
                _faults[duty.Name] = fault;
            }

            if ((fault is null) != (before is null)) // a message may change with each round, as one with a number does
            {
                say($"{duty.Name}: {fault?.Message ?? "works again"}");
            }

            _isUnsaved = (_isUnsaved || fault?.Message != before) && !TrySave();
        }
    }

    private bool TrySave()
    {
        try
        {
            JsonObject Map(Func<ProblemException, JsonNode?> part) => new(_faults.Select(f => KeyValuePair.Create(f.Key, part(f.Value))));
            JsonObject all = new()
            {
                ["duties"] = Map(static f => f.Message),
                ["reasons"] = Map(static f => f.Why),
                ["nextSteps"] = Map(static f => f.NextStep),
            };
            PrivateFile.WritePublic(layout.FaultsFile, Encoding.UTF8.GetBytes(all.ToJsonString()), false);
            return true;
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            return false; // kapell status shows a full disk by itself, and the next round of any duty tries again
        }
    }

    private async Task<bool> TryWarnAsync(Duty duty, string message)
    {
        try
        {
            await warn(duty.Reason, message);
            return true;
        }
        catch (Exception e) when (e is not OutOfMemoryException)
        {
            return false; // status, the log and the metric show the fault, and the next failed round tries again
        }
    }
}
