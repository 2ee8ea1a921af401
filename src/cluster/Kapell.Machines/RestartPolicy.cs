using Kapell.Base;

namespace Kapell.Machines;

/// <summary>The result of one check. A silent daemon runs without answering; a suspended one is also stopped by a signal.</summary>
internal enum DaemonHealth { Answers, Silent, Suspended, Gone }

internal enum DaemonStep { Wait, Kill, Start }

/// <summary>
/// Decides after each check whether a daemon is killed or started. It counts checks, not time, so a machine's sleep is one missed check.
/// </summary>
internal sealed class RestartPolicy
{
    public const int MissesMax = 4, StableAfter = 30, DoublingsMax = 4;
    private int _misses, _answers, _doublings, _backOff;

    public DaemonStep Step(DaemonHealth health)
    {
        _answers = health == DaemonHealth.Answers ? Math.Min(_answers + 1, StableAfter) : 0;
        _misses = health == DaemonHealth.Silent ? _misses + 1 : 0;
        _doublings = _answers == StableAfter ? 0 : _doublings;
        _backOff = Math.Max(_backOff - 1, 0);
        DaemonStep step = health switch
        {
            DaemonHealth.Gone when _backOff == 0 => DaemonStep.Start,
            DaemonHealth.Suspended => DaemonStep.Kill,

            // The patience grows with the back-off: on an overloaded machine a restart only adds load.
            DaemonHealth.Silent when _misses >= MissesMax << _doublings => DaemonStep.Kill,
            _ => DaemonStep.Wait,
        };
        if (step == DaemonStep.Start)
        {
            _backOff = 1 << _doublings;
            _doublings = Math.Min(_doublings + 1, DoublingsMax);
        }

        Check.That(step != DaemonStep.Start || health == DaemonHealth.Gone); // never two instances
        Check.That(step == DaemonStep.Wait || _answers == 0);
        Check.That(_backOff <= 1 << DoublingsMax);
        return step;
    }
}
