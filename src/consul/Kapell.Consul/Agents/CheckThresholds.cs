using Kapell.Consul.Settings;

namespace Kapell.Consul.Agents;

/// <summary>Counts a check's equal results in a row. As in Consul, the first result acts at once.</summary>
internal sealed class CheckThresholds(CheckDefinition check)
{
    private long _successes = check.SuccessesNeeded, _failures = check.FailuresNeeded;

    /// <returns>The check's new status; null while it keeps the former one.</returns>
    public string? Add(string result)
    {
        if (result != Check.Critical)
        {
            _failures = 0;
            return ++_successes >= check.SuccessesNeeded ? result : null;
        }

        _successes = 0;
        if (++_failures >= check.FailuresNeeded)
        {
            return Check.Critical;
        }

        return check.FailuresBeforeWarning > 0 && _failures >= check.FailuresBeforeWarning ? Check.Warning : null;
    }
}
