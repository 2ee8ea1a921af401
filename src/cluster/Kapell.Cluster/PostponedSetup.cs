using System.Collections.Concurrent;
using Kapell.Cluster.DataFolder;

namespace Kapell.Cluster;

/// <summary>
/// The steps of a server's start that a user can block, as with a webhook that is down. Only through the API can the user mend that, so
/// the cluster serves without them, and a duty retries and reports them.
/// </summary>
internal sealed class PostponedSetup(TimeProvider time, TimeSpan interval)
{
    public const string DutyName = "setup";
    private const string Next = "check the cluster's admission policies, webhooks and quotas";
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(3);
    private readonly ConcurrentQueue<(Func<Task<string?>> Run, string Why)> _steps = new();

    /// <summary>True in a hosted cluster, and with webhooks, policies or damage. Elsewhere a failed step fails the start.</summary>
    public bool IsAllowed { get; set; }

    /// <summary>Why the start has postponed a step, which is known before the duty's first round; null once none is left.</summary>
    public string? Fault => _steps.TryPeek(out (Func<Task<string?>>, string Why) first) ? first.Why : null;

    public IEnumerable<Duty> Duties => _steps.IsEmpty ? [] : [new(DutyName, "SetupRefused", Patience, RetryAsync)];

    /// <param name="step">Returns the error text, or null on success.</param>
    public async Task TryAsync(Func<Task<string?>> step, CancellationToken stopping)
    {
        try
        {
            await new Polling(time, _steps.IsEmpty ? Patience : TimeSpan.Zero) { Interval = interval }
                .UntilAsync("not done", Next, step, stopping);
        }
        catch (UpException e) when (e.Ends == Ending.Nothing)
        {
            Add(step, e.Why);
        }
    }

    /// <summary>Leaves a step to the duty without trying it.</summary>
    public void Add(Func<Task<string?>> step, string why) => _steps.Enqueue((step, why));

    private async Task RetryAsync(CancellationToken stopping)
    {
        for (; _steps.TryPeek(out (Func<Task<string?>> Run, string) step); _steps.TryDequeue(out _))
        {
            if (await step.Run() is { } why)
            {
                throw new UpException(why.Trim(), Next);
            }
        }
    }
}
