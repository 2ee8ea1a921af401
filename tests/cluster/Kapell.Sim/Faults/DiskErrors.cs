using Kapell.Base;
using Kapell.Sim.World;
using Kapell.Storage;

namespace Kapell.Sim.Faults;

/// <summary>
/// Fails single calls of the members' disks. A member that stops is restarted with its page cache, and may lose power soon after.
/// </summary>
internal sealed class DiskErrors(Simulation sim, Prng prng)
{
    private static readonly DiskCall[] Calls = Enum.GetValues<DiskCall>();
    private readonly int _restMilliseconds = prng.NextInt(200, 3000);
    private bool _ended;

    public void Begin() => Within(_restMilliseconds, () =>
    {
        SimMember[] members = [.. sim.Members.Where(static m => m.MayRun)];
        Arm(members[prng.NextInt(0, members.Length)]);
        Begin();
    });

    public void End() => _ended = true;

    private void Arm(SimMember member)
    {
        // Choosing the kind first makes rare calls fail as often as frequent ones.
        DiskCall failing = Calls[prng.NextInt(0, Calls.Length)];
        int spared = prng.NextInt(0, 4);
        member.Disk.Fails = (call, path) =>
        {
            // The checks read values too, and take an unreadable one for lost.
            bool readsValue = call == DiskCall.Read && path.Contains(".values", StringComparison.Ordinal);
            if (_ended || call != failing || readsValue || spared-- != 0)
            {
                return false;
            }

            sim.Trace($"{call} of {path} fails on {member.Number}");
            Within(500, () => Restart(member));
            return true;
        };
    }

    private void Restart(SimMember member)
    {
        if (prng.Chance(0.3))
        {
            Arm(member);
        }

        sim.Start(member.Number);
        if (prng.Chance(0.5))
        {
            Within(2000, () => sim.Restart(member.Number));
        }
    }

    private void Within(int milliseconds, Action action) => sim.EventQueue.In(prng.NextInt(1, milliseconds) * 1000L, () =>
    {
        if (!_ended)
        {
            action();
        }
    });
}
