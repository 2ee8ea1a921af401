namespace Kapell.Lifecycle;

/// <summary>
/// A state machine for one part of a cluster's life: observed facts in, the next step out. All that must survive a crash is in the facts,
/// so a new instance goes on where an interrupted one ended. The caller performs each step and reports the result.
/// </summary>
internal abstract class Operation
{
    protected const string Again = "run the same command again: it resumes from here";

    /// <summary>How long a step may keep failing. A server that restarts is back well within this time.</summary>
    protected static readonly TimeSpan RetryLimit = TimeSpan.FromMinutes(3);
    private readonly Dictionary<Step, bool> _once = []; // true when completed
    private TimeSpan? _progressAt;
    private string? _failure;

    /// <summary>True if <see cref="Facts.Api"/> must be observed.</summary>
    public virtual bool NeedsApi => false;

    /// <summary>True if <see cref="ApiFacts.Claims"/> must be observed.</summary>
    public virtual bool NeedsClaims => false;

    /// <summary>True if <see cref="ApiFacts.Skew"/> must be observed.</summary>
    public virtual bool NeedsClocks => false;

    /// <summary>The servers to ask first. The survey goes on to those that their answers name.</summary>
    public virtual IEnumerable<KnownServer> Servers(MachineRecord record) => record.Servers;

    /// <summary>True if <see cref="Survey.Unreadable"/> must be observed.</summary>
    public virtual bool NeedsUnreadable(MachineRecord record) => false;

    public Step Next(Facts facts)
    {
        _progressAt ??= facts.Clock;
        Step step = Decide(facts);
        if (step is Done)
        {
            _progressAt = null;
        }

        return step switch
        {
            Wait wait when Stalled(facts) > wait.Limit => new Refuse(wait.Why, wait.Next),
            StoreStep or ApiStep when _failure is not null && Stalled(facts) > RetryLimit =>
                new Refuse($"the cluster does not accept a change: {_failure}", $"see kapell status; then {Again}"),
            _ => step,
        };
    }

    public virtual void Completed(Step step)
    {
        (_progressAt, _failure) = (null, null);
        if (_once.ContainsKey(step))
        {
            _once[step] = true;
        }
    }

    /// <summary>Reports that a step failed or has an unknown outcome.</summary>
    public void Failed(string why) => _failure = why;

    protected abstract Step Decide(Facts facts);

    /// <summary>The time since a step last succeeded.</summary>
    protected TimeSpan Stalled(Facts facts) => facts.Clock - (_progressAt ?? facts.Clock);

    /// <summary>Returns the step until this instance has completed it, then null. For steps whose result the facts do not show.</summary>
    protected Step? Once(Step step) => _once.TryAdd(step, false) || !_once[step] ? step : null;
}
