using Kapell.Base;
using Kapell.Cluster.Servers;
using Kapell.Raft;
using Kapell.Sim.Checks;
using Kapell.Sim.World;

namespace Kapell.Sim.Recoveries;

/// <summary>
/// Simulates power losses and partitions while an impatient operator runs <c>kapell recover</c> on any server that accepts it. Each epoch
/// is a simulated Raft cluster; the servers follow <see cref="ClusterEpoch"/> as the product's <c>ServerIdentity</c> and <c>Recovery</c>
/// do.
/// </summary>
internal sealed class RecoveryRun : IDisposable
{
    private const int FaultyTicks = 400;
    private const int CalmTicks = 600;
    private const int LookEveryTicks = 10;
    private readonly Prng _prng;
    private readonly SimOptions _options;
    private readonly List<EpochStore> _stores = [];
    private readonly SimServer[] _servers;
    private int _keys;

    private RecoveryRun(ulong seed, Breakage breakage, Action<string>? trace)
    {
        _prng = new Prng(seed ^ 0xE90C);
        int count = _prng.Chance(0.5) ? 3 : 5;
        _options = new SimOptions { Members = count, KeepVoters = count, Breakage = breakage, Trace = trace };
        _stores.Add(new EpochStore(ClusterEpoch.First, new Simulation(seed, _options), []));
        _servers = [.. Enumerable.Range(1, count).Select(n => new SimServer(n, _stores[0]))];
        foreach (SimServer server in _servers)
        {
            server.Known = _servers;
            _stores[0].Machines[server.Number] = server;
        }
    }

    private Simulation First => _stores[0].Raft;

    /// <returns>The number of recoveries in the run.</returns>
    /// <exception cref="SimulationFailedException">An invariant was violated.</exception>
    public static int Of(ulong seed, Breakage? breakage = null, Action<string>? trace = null)
    {
        using RecoveryRun run = new(seed, breakage ?? Breakage.None, trace);
        run.First.Elect();
        for (int tick = 0; tick < FaultyTicks; tick++)
        {
            run.Strike();
            run.Write();
            run.Pass(tick);
        }

        foreach (SimServer server in run._servers)
        {
            server.Side = 0;
            Switch(server, on: true);
        }

        for (int tick = 0; tick < CalmTicks; tick++)
        {
            run.Pass(tick);
        }

        run.CheckEnd();
        return run._stores.Count - 1;
    }

    public void Dispose() => _stores.ForEach(static s => s.Raft.Dispose());

    private static void Switch(SimServer server, bool on)
    {
        server.IsOn = on;
        if (!on && server.Process is not null)
        {
            server.Store.Raft.Crash(server.Member).DropUnsynced();
        }
        else if (on && !server.IsJoining)
        {
            server.Store.Raft.Start(server.Member);
        }
    }

    private static bool HasLeader(SimServer server) => server.Process is { Replica.Raft.Leader.IsNone: false };

    /// <summary>True for a voter with a leader; a learner does not answer membership requests.</summary>
    private static bool Serves(SimServer server) =>
        HasLeader(server) && server.Process!.Replica.Raft.ConfState.IsVoter(new MemberId((ulong)server.Member));

    private SimServer Any() => _servers[_prng.NextInt(0, _servers.Length)];

    private void Strike()
    {
        switch (_prng.NextInt(0, 100))
        {
            case < 3:
                Switch(Any(), on: false);
                break;
            case < 9:
                Switch(Any(), on: true);
                break;
            case < 11:
                Array.ForEach(_servers, s => s.Side = _prng.NextInt(0, 3));
                break;
            case < 13:
                Array.ForEach(_servers, static s => s.Side = 0);
                break;
            case < 17:
                Recover(Any());
                break;
        }
    }

    private void Write()
    {
        SimServer server = Any();
        server.Store.Raft.Clients.Put(server.Member, $"k{++_keys}", "v");
    }

    private void Pass(int tick)
    {
        foreach (EpochStore store in _stores)
        {
            store.Raft.Heal();
            foreach ((int from, SimServer one) in store.Machines)
            {
                store.Machines.Where(m => m.Value.Side != one.Side).ToList().ForEach(m => store.Raft.Cut(from, m.Key));
            }

            store.Raft.Run(ticks: 1);
        }

        foreach (SimServer server in _servers.Where(s => s.IsOn && (tick + (3 * s.Number)) % LookEveryTicks == 0))
        {
            Look(server);
            if (server.Epoch != server.Store.Epoch)
            {
                throw First.Fail($"server {server.Number} is in epoch {server.Epoch}, its store in {server.Store.Epoch}");
            }
        }
    }

    /// <summary>
    /// Models <c>kapell recover</c>, which refuses while a reachable member has a leader or a reachable survivor has a newer log.
    /// </summary>
    private void Recover(SimServer server)
    {
        SimServer[] others = server.Answering;
        if (server.Process is not { } own || HasLeader(server) || others.Any(HasLeader)
            || (!_options.Breakage.RecoversOnAnySurvivor && others.Any(o => o.Epoch.Number > server.Epoch.Number
                || (o.Store == server.Store && o.Process!.Store.Revision > own.Store.Revision))))
        {
            return;
        }

        HashSet<string> keys = server.Store.KeysOf(own);
        if (others.FirstOrDefault(o => o.Store == server.Store && !o.Store.KeysOf(o.Process!).IsSubsetOf(keys)) is { } newer)
        {
            throw First.Fail($"the recovery on server {server.Number} loses writes that the survivor {newer.Number} has");
        }

        server.Store.Raft.Wipe(server.Member);
        ClusterEpoch next = server.Epoch.Recovered($"r{_stores.Count}");
        EpochStore store = new(next, new Simulation(_prng.NextUInt64(), _options with { Members = 1 }), keys);
        store.Machines[1] = server;
        _stores.Add(store);
        server.Former.UnionWith(server.Known);
        (server.Epoch, server.Store, server.Member, server.Known) = (next, store, 1, [server]);
        First.Trace($"server {server.Number} is recovered: epoch {next}");
    }

    private void Look(SimServer server)
    {
        SimServer[] answering = server.Answering;
        if (server.Epoch.Successor([.. answering.Select(static s => (s, (ClusterEpoch?)s.Store.Epoch))], hasLeader: true)
            is not (ClusterEpoch newer, SimServer[] recovered))
        {
            if (server.IsJoining)
            {
                server.IsJoining = false; // the newer epoch is unreachable: restart the former member
                Switch(server, on: true);
            }

            if (answering.Prepend(server).FirstOrDefault(s => s.Store == server.Store && Serves(s)) is { } source)
            {
                server.Known = MembersOf(source);
            }

            return;
        }

        server.IsJoining = true;
        if (server.Process is not null)
        {
            server.Store.Raft.Crash(server.Member).KeepUnsynced();
        }

        if ((_options.Breakage.JoinsAnyEpoch ? answering : recovered).FirstOrDefault(Serves) is { } voter)
        {
            Join(server, newer, voter);
        }
    }

    /// <summary>
    /// One step of joining a newer epoch: asks to be added as a learner or, once added, starts as one and sets the former store aside.
    /// </summary>
    private static void Join(SimServer server, ClusterEpoch epoch, SimServer voter)
    {
        EpochStore store = voter.Store;
        int member = store.Machines.Where(m => m.Value == server && store.Raft.Member(m.Key) is null).Select(static m => m.Key)
            .FirstOrDefault(store.Machines.Count + 1);
        store.Machines[member] = server;
        if (!voter.Process!.Replica.Raft.ConfState.IsMember(new MemberId((ulong)member)))
        {
            store.Raft.Clients.Change(voter.Member, ConfChangeKind.AddLearner, member, SimMember.Entry(member, learner: true));
            return;
        }

        server.Store.Raft.Wipe(server.Member);
        store.Raft.Join(member);
        (server.Epoch, server.Store, server.Member, server.IsJoining, server.Known) = (epoch, store, member, false, MembersOf(voter));
    }

    private static SimServer[] MembersOf(SimServer server)
    {
        ConfState members = server.Process!.Replica.Raft.ConfState;
        return [.. server.Store.Machines.Where(m => members.IsMember(new MemberId((ulong)m.Key))).Select(static m => m.Value).Distinct()];
    }

    /// <summary>
    /// Checks that after the last fault one store remains with all its acknowledged writes, or that <c>kapell status</c> reports the split.
    /// </summary>
    private void CheckEnd()
    {
        // A server that knows only learners of the newer epoch has stopped its member and exits with an error, so it is left out.
        SimServer[] acting = [.. _servers.Where(static s => !s.IsJoining
            || s.Answering.Any(o => o.Epoch.Number > s.Epoch.Number && Serves(o)))];
        if (acting.DistinctBy(static s => s.Store).Count() > 1)
        {
            if (!_servers.Any(static s => s.Former.Except(s.Known).Any(f => s.Epoch.IsApartFrom(f.Store.Epoch))))
            {
                throw First.Fail("several epochs go on, and no server says so: " + string.Join("; ", _servers.Select(static s =>
                    $"server {s.Number} is in {s.Epoch} and knows {string.Join(',', s.Known.Select(static k => k.Number))}")));
            }

            return;
        }

        foreach (SimServer server in acting)
        {
            HashSet<string> keys = HasLeader(server) ? server.Store.KeysOf(server.Process!)
                : throw First.Fail($"server {server.Number} has no leader in epoch {server.Epoch}: {server.Store.Raft.Describe()}");
            if (server.Store.Acknowledged.FirstOrDefault(o => !keys.Contains(o.Key)) is Operation lost)
            {
                throw First.Fail($"server {server.Number} lacks an acknowledged write of epoch {server.Epoch}: {lost}");
            }
        }
    }
}
