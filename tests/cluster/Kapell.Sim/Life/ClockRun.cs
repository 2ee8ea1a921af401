using Kapell.Base;
using Kapell.Lifecycle;
using Kapell.Sim.World;
using Kapell.Storage.Backups;

namespace Kapell.Sim.Life;

/// <summary>
/// One seed of a server's backups under a clock that is wrong for up to two minutes at a time. The product's code expires the backups and
/// chooses what to restore; the checks know the true time.
/// </summary>
internal sealed class ClockRun(ulong seed)
{
    private const int Rounds = 2200;
    private const int KeptMin = 4;

    private static readonly DateTimeOffset Start = DateTimeOffset.UnixEpoch.AddYears(56);
    private static readonly TimeSpan Round = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan Every = TimeSpan.FromMinutes(10);
    private static readonly TimeSpan Retention = 28 * Every;

    private readonly Prng _random = new(seed ^ 0xC10C);
    private readonly List<List<RestorePoint>> _backups = []; // each with its log. The store has one revision for each round.
    private int _round;
    private int _jumps;

    /// <returns>The number of times that the clock was wrong.</returns>
    /// <exception cref="SimulationFailedException">An invariant was violated.</exception>
    public static int Of(ulong seed) => new ClockRun(seed).Run();

    /// <summary>Draws an error from five minutes to a year and a half, ahead or behind.</summary>
    public static TimeSpan DrawOffset(Prng random) =>
        TimeSpan.FromSeconds(random.NextInt(300, 3000) * (1L << random.NextInt(0, 15)) * (random.Chance(0.5) ? 1 : -1));

    private static DateTimeOffset TrueTime(long round) => Start + (round * Round);

    private int Run()
    {
        List<int> moments = []; // rounds in which the clock was right
        while (_round < Rounds)
        {
            int right = _random.NextInt(60, 600);
            moments.Add(_round + _random.NextInt(1, right));
            Pass(right, TimeSpan.Zero);
            _jumps++;
            Pass(_random.NextInt(1, 12), DrawOffset(_random));
            Expect(Timeline.End, _round);
            foreach (int moment in moments.TakeLast(2))
            {
                Expect(TrueTime(moment) + (Round / 2), moment);
            }
        }

        return _jumps;
    }

    /// <summary>Runs rounds as the keeper of backups does: it extends the newest backup that is not from the future.</summary>
    private void Pass(int rounds, TimeSpan offset)
    {
        for (int end = _round + rounds; _round < end;)
        {
            DateTimeOffset now = TrueTime(++_round) + offset;
            List<RestorePoint>? newest = _backups.Where(b => b[0].Time <= now).MaxBy(static b => b[0].Time);
            newest?.Add(newest[0] with { Revision = _round, Time = now });
            if (newest is null || now - newest[0].Time >= Every)
            {
                _backups.Add([new RestorePoint($"backup {_round}", ClusterEpoch.First, 1, _round, now)]);
                Expire(now);
            }
        }
    }

    private void Expire(DateTimeOffset now)
    {
        foreach (List<RestorePoint> old in BackupRetention.Expired(_backups.Select(static b => (b, b[0].Time)), now, Retention, KeptMin))
        {
            // Each wrong clock may count for one interval.
            TimeSpan age = TrueTime(_round) - old[0].Time;
            if (age < Retention - ((_jumps + 1) * Every))
            {
                throw Fail($"a wrong clock has expired {old[0].Backup} after {age}");
            }

            _backups.Remove(old);
        }
    }

    private void Expect(DateTimeOffset moment, long revision)
    {
        RestorePoint? chosen = RestorePoints.Choose(_backups.SelectMany(static b => b), moment);
        if (chosen?.Revision != revision)
        {
            throw Fail($"after a wrong clock, a restore to {moment:u} ends at revision {chosen?.Revision}, not at {revision}");
        }
    }

    private SimulationFailedException Fail(string what) => new(seed, _round * 10_000_000L, what);
}
