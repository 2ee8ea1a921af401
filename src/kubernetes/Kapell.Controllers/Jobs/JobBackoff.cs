using Kapell.Controllers.Shared;
using Kapell.Machinery;

namespace Kapell.Controllers.Jobs;

/// <summary>A Job's pod failures since its last success. They are kept in memory, because a failed pod may be deleted at once.</summary>
/// <remarks>Kubernetes: pkg/controller/job/backoff_utils.go</remarks>
internal sealed class JobBackoff
{
    private static readonly TimeSpan First = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan Max = TimeSpan.FromMinutes(10);
    private HashSet<string> _seen = [];
    private long _failures;
    private DateTimeOffset _lastFailure;

    /// <summary>Returns the remaining back-off: 10 s after the last failure, doubled for each earlier one, at most 10 min.</summary>
    public static TimeSpan Left(DateTimeOffset lastFailure, long failures, DateTimeOffset now)
    {
        TimeSpan wait = failures > 10 ? Max : First * Math.Pow(2, failures - 1);
        TimeSpan left = lastFailure.Plus(wait < Max ? wait : Max) - now;
        return left > TimeSpan.Zero && !lastFailure.IsOfWrongClock(now) ? left : TimeSpan.Zero;
    }

    public TimeSpan Left(DateTimeOffset now) => _failures == 0 ? TimeSpan.Zero : Left(_lastFailure, _failures, now);

    /// <summary>Records the pods that have ended and are not counted yet. A retried sync may pass the same pods again.</summary>
    public void Observe(IReadOnlyList<KubeObject> ended)
    {
        IEnumerable<KubeObject> unseen = ended.Where(p => !_seen.Contains(p.Uid));
        foreach (KubeObject pod in unseen.OrderBy(p => p.FinishedAt()).ThenBy(p => p.Phase() == "Succeeded"))
        {
            if (pod.Phase() == "Succeeded")
            {
                _failures = 0;
            }
            else
            {
                _failures++;
                _lastFailure = pod.FinishedAt();
            }
        }

        _seen = [.. ended.Select(p => p.Uid)];
    }
}
