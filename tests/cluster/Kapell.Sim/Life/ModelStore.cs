using System.Collections.Immutable;
using Kapell.Lifecycle;

namespace Kapell.Sim.Life;

/// <summary>The content of a store after one entry of its log: etcd's part, and the objects of the API that the operations use.</summary>
internal sealed record StoreState
{
    public long Revision { get; init; } = 1;

    public ImmutableList<StoreMember> Members { get; init; } = [];

    public ImmutableDictionary<string, StoreNote> Notes { get; init; } = ImmutableDictionary<string, StoreNote>.Empty;

    /// <summary>The clients' writes, by number.</summary>
    public ImmutableHashSet<int> Writes { get; init; } = [];

    /// <summary>Each node with its <see cref="NodeFacts.Program"/>.</summary>
    public ImmutableSortedDictionary<string, string> Nodes { get; init; } = ImmutableSortedDictionary.Create<string, string>(
        StringComparer.Ordinal);

    public ImmutableDictionary<string, DateTimeOffset> Revoked { get; init; } = ImmutableDictionary<string, DateTimeOffset>.Empty;

    public string UpgradeOrder { get; init; } = "";

    public ImmutableList<LocalClaim> Claims { get; init; } = [];

    /// <summary>For the checks alone: the keys that each removed server knows, which may still grow.</summary>
    public ImmutableList<(string Name, HashSet<string> Keys)> Removed { get; init; } = [];

    public int Majority => (Members.Count(static m => !m.IsLearner) / 2) + 1;

    public StoreState WithMember(ulong id, Func<StoreMember, StoreMember> change) =>
        this with { Members = Members.ConvertAll(m => m.Id == id ? change(m) : m) };
}

/// <summary>A store on a disk: one member's prefix of the log.</summary>
/// <param name="Index">The last entry that the member has; -1 for none.</param>
internal sealed record StoreFolder(ModelStore Store, ulong Member, int Index)
{
    public int Index { get; set; } = Index;

    /// <summary>True if a start fails for a damaged checkpoint or log.</summary>
    public bool IsDamaged { get; set; }

    public StoreState State => Store.Log[Index];
}

/// <summary>
/// An etcd cluster as one log that a majority extends. The other simulation runs the real Raft; this model keeps its guarantees and is fast
/// enough for the hours that a cluster's life takes.
/// </summary>
/// <param name="recoveredFrom">The store that a recovery has copied; null for the first store and for a restored one.</param>
internal sealed class ModelStore(LifeWorld world, ulong id, StoreState first, ModelStore? recoveredFrom)
{
    private const int ElectionTicks = 4, SurplusTicks = 3;
    private readonly Dictionary<ulong, int> _acknowledged = []; // in this term
    private int _electing, _surplus;

    public ulong Id => id;

    public List<StoreState> Log { get; } = [first];

    public StoreState State => Log[^1];

    public ulong Term { get; private set; } = 1;

    public Machine? Leader { get; private set; }

    /// <summary>The machines whose members follow the leader, and the leader; empty without one.</summary>
    public IReadOnlyList<Machine> Group => Leader is null || Followers(Leader) is var group && !IsMajority(group) ? [] : Followers(Leader);

    public bool DescendsFrom(ModelStore other) => other == this || recoveredFrom?.DescendsFrom(other) == true;

    public bool Votes(Machine machine) => State.Members.Exists(m => m.Id == machine.Running?.Member && !m.IsLearner);

    public void Tick()
    {
        if (Group.Count == 0 && !Elect())
        {
            return;
        }

        foreach (Machine machine in world.Machines.Where(m => m.Running?.Store == this && Leader!.Reaches(m)))
        {
            StoreFolder folder = machine.Running!;
            if (State.Members.Find(m => m.Id == folder.Member) is not { } member)
            {
                machine.Member = MemberState.Failed;
            }
            else if (folder.Index < _acknowledged.GetValueOrDefault(folder.Member, -1))
            {
                machine.Member = MemberState.Outdated;
            }
            else if (member.ClientUrl != machine.ClientUrl)
            {
                Commit(State.WithMember(member.Id, m => m with { Name = machine.Name, ClientUrl = machine.ClientUrl }));
            }
            else if (world.Random.Chance(0.7))
            {
                CatchUp(machine);
            }
        }

        KeepVoters();
    }

    public void CatchUp(Machine machine) => _acknowledged[machine.Running!.Member] = machine.Running.Index = Log.Count - 1;

    /// <summary>Appends an entry on a majority. The other members may lag, unless the members change.</summary>
    public void Commit(StoreState next)
    {
        Machine[] group = [.. Group.OrderByDescending(m => m == Leader).ThenByDescending(Votes)];
        int needed = next.Members == State.Members ? State.Majority : group.Length;
        if (group.Length > 0)
        {
            Log.Add(next with { Revision = State.Revision + 1 });
            Array.ForEach([.. group.Where((_, place) => place < needed || world.Random.Chance(0.5))], CatchUp);
        }
    }

    /// <returns>False if the store refuses the step.</returns>
    public bool Perform(StoreStep step)
    {
        bool IsUp(StoreMember member) => Group.Any(m => m.Running!.Member == member.Id);
        StoreState? next = step switch
        {
            WriteNotes write when write.Unchanged.All(n => (State.Notes.GetValueOrDefault(n.Name)?.Revision ?? 0) == n.Revision) =>
                State with
                {
                    Notes = write.Values.Aggregate(State.Notes, (notes, n) =>
                        n.Text is null ? notes.Remove(n.Name) : notes.SetItem(n.Name, new StoreNote(n.Text, State.Revision + 1))),
                },
            AddLearner add when State.Members.TrueForAll(m => m.PeerUrl != add.PeerUrl && (m.IsLearner || IsUp(m) || add.Replaces > 0)) =>
                State with { Members = State.Members.Add(new StoreMember(world.NextId(), "", true, add.PeerUrl, "")) },
            MoveMember move when State.Members.TrueForAll(m => m.PeerUrl != move.PeerUrl) =>
                State.WithMember(move.Id, m => m with { PeerUrl = move.PeerUrl }),
            PromoteMember promote when State.Members.Exists(m => m.Id == promote.Id && IsUp(m)) =>
                State.WithMember(promote.Id, static m => m with { IsLearner = false }),
            RemoveMember remove when State with { Members = State.Members.RemoveAll(m => m.Id == remove.Id) } is var rest
                && rest.Members.Count(m => !m.IsLearner && IsUp(m)) >= rest.Majority => rest,
            _ => null,
        };
        if (next is not null)
        {
            Commit(next);
        }

        return next is not null;
    }

    private Machine[] Followers(Machine leader) => leader.Running?.Store != this || !Votes(leader) ? []
        : [.. world.Machines.Where(m => m.Running?.Store == this && leader.Reaches(m) && State.Members.Exists(e => e.Id == m.Running.Member)
            && m.Running.Index >= _acknowledged.GetValueOrDefault(m.Running.Member, -1))];

    private bool IsMajority(Machine[] group) => group.Where(Votes).DistinctBy(static m => m.Running!.Member).Count() >= State.Majority;

    private bool Elect()
    {
        Leader = null;
        _acknowledged.Clear();
        Machine? best = world.Machines.Where(m => IsMajority(Followers(m))).MaxBy(static m => m.Running!.Index);
        _electing = best is null ? 0 : _electing + 1;
        if (_electing < (State.Majority == 1 ? 1 : ElectionTicks))
        {
            return false;
        }

        if (best!.Running!.Index < Log.Count - 1)
        {
            throw world.Fail($"{best} leads store {id} without its last acknowledged writes");
        }

        (Leader, Term, _electing) = (best, Term + 1, 0);
        return true;
    }

    /// <summary>Models <c>VoterKeeper</c> for three voters.</summary>
    private void KeepVoters()
    {
        StoreMember[] ready = [.. State.Members.Where(
            e => e is { IsLearner: true, Name.Length: > 0 } && Group.Any(m => m.Running!.Member == e.Id))];
        int missing = (State.Members.Count >= 3 ? 3 : 1) - State.Members.Count(static m => !m.IsLearner);
        _surplus = missing < 0 ? _surplus + 1 : 0;
        if (missing > 0 && ready.Length >= missing && world.Random.Chance(0.3))
        {
            Commit(ready.Take(missing).Aggregate(State,
                static (state, e) => state.WithMember(e.Id, static m => m with { IsLearner = false })));
        }
        else if (_surplus > SurplusTicks && Leader?.Running is { } leader)
        {
            Commit(State.WithMember(State.Members.Where(m => !m.IsLearner && m.Id != leader.Member)
                .MinBy(e => Group.Any(m => m.Running!.Member == e.Id))!.Id, static m => m with { IsLearner = true }));
        }
    }
}
