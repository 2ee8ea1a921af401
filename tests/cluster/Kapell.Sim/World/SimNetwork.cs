using Kapell.Base;

namespace Kapell.Sim.World;

/// <summary>The simulated network between members, which delays, duplicates, reorders and drops encoded messages.</summary>
internal sealed class SimNetwork(EventQueue agenda, Prng prng)
{
    private readonly HashSet<(int From, int To)> _cut = [];

    // A member sends to the last address that it knows for the receiver.
    private readonly Dictionary<int, int> _addresses = [];
    private readonly Dictionary<int, int> _membership = [];
    private readonly Dictionary<(int From, int To), int> _known = [];

    public double DropChance { get; set; }

    public double DuplicateChance { get; set; }

    public int DelayMicrosecondsMin { get; set; } = 200;

    public int DelayMicrosecondsMax { get; set; } = 2000;

    /// <summary>The probability that a message is delayed by up to <see cref="LateMicrosecondsMax"/>.</summary>
    public double LateChance { get; set; }

    public int LateMicrosecondsMax { get; set; } = 3_000_000;

    public long Carried { get; private set; }

    public long Lost { get; private set; }

    public bool IsCut(int from, int to) => _cut.Contains((from, to));

    public void Cut(int from, int to) => _cut.Add((from, to));

    /// <summary>Gives the member a new address that no peer knows yet.</summary>
    public void Move(int member) => _addresses[member] = AddressOf(member) + 1;

    /// <summary>
    /// Models a broadcast query: <paramref name="member"/> learns the address of <paramref name="other"/> unless they are partitioned.
    /// </summary>
    public void Ask(int member, int other)
    {
        if (!IsCut(member, other) && !IsCut(other, member))
        {
            _known[(member, other)] = AddressOf(other);
        }
    }

    /// <summary>Models a new peer connection, on which the caller announces its own address.</summary>
    public void Call(int member, int other)
    {
        if (!IsCut(member, other) && !IsCut(other, member) && Finds(member, other))
        {
            _known[(other, member)] = AddressOf(member);
        }
    }

    /// <summary>Writes the member's address into the membership, so that all members know it, even after a restart.</summary>
    public void Announce(int member, IEnumerable<int> all)
    {
        _membership[member] = AddressOf(member);
        all.ToList().ForEach(other => _known[(other, member)] = AddressOf(member));
    }

    /// <summary>Resets a restarted member's known addresses to those in the membership.</summary>
    public void Restarted(int member, IEnumerable<int> all) =>
        all.ToList().ForEach(other => _known[(member, other)] = _membership.GetValueOrDefault(other));

    /// <summary>True if messages pass in both directions between the two members.</summary>
    public bool Connects(int one, int other) =>
        one == other || (!IsCut(one, other) && !IsCut(other, one) && Finds(one, other) && Finds(other, one));

    private int AddressOf(int member) => _addresses.GetValueOrDefault(member);

    private bool Finds(int from, int to) => _known.GetValueOrDefault((from, to)) == AddressOf(to);

    public void Heal() => _cut.Clear();

    public void BeFaultless()
    {
        (DropChance, DuplicateChance, LateChance) = (0, 0, 0);
        (DelayMicrosecondsMin, DelayMicrosecondsMax) = (200, 2000);
        Heal();
    }

    public long Delay() => prng.Chance(LateChance)
        ? prng.NextInt(DelayMicrosecondsMax, LateMicrosecondsMax)
        : prng.NextInt(DelayMicrosecondsMin, DelayMicrosecondsMax);

    public bool Loses(int from, int to) => IsCut(from, to) || !Finds(from, to) || prng.Chance(DropChance);

    /// <param name="once">True if the message must not be duplicated. A real peer stream never duplicates; Raft must tolerate it anyway,
    /// except for forwarded proposals, which would be applied twice.</param>
    /// <param name="lost">Called at once if the message is dropped, as a broken connection would be reported.</param>
    public void Carry(int from, int to, bool once, Action deliver, Action lost)
    {
        if (Loses(from, to))
        {
            Lost++;
            lost();
            return;
        }

        Carried++;
        int address = AddressOf(from);
        agenda.In(Delay(), () =>
        {
            // A partition also drops messages in flight.
            if (!IsCut(from, to))
            {
                _known[(to, from)] = address; // the receiver learns the sender's address
                deliver();
            }
        });
        if (!once && prng.Chance(DuplicateChance))
        {
            agenda.In(Delay(), deliver);
        }
    }
}
