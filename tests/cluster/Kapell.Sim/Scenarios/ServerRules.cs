using Kapell.Raft;
using Kapell.Sim.World;

namespace Kapell.Sim.Scenarios;

/// <summary>Scenarios for what servers do on top of Raft to tolerate copied disks and changed addresses.</summary>
internal static class ServerRules
{
    private static readonly SimOptions Three = new() { CheckpointEntries = 100_000, Retention = SimOptions.Keep(5) };

    public static IReadOnlyList<Scenario> All { get; } =
    [
        new("an_older_copy_of_a_disk_does_not_act", "clones", Three with { MarksStarts = true }, StartOlderCopy,
            new Breakage { TrustsOlderCopies = true }, ""),
        new("members_find_each_other_when_all_have_new_addresses", "addresses", Three, MoveAll,
            new Breakage { NeverAsksForAddresses = true }, "nobody leads after all have moved"),
    ];

    /// <summary>
    /// A member acknowledges a write, and its disk is then replaced by an older copy without that write. With that disk, the member could
    /// help to elect a leader that lacks the write too.
    /// </summary>
    private static void StartOlderCopy(Simulation sim)
    {
        KnownBugs.Puts(sim, 5);
        int copied = KnownBugs.Follower(sim);
        sim.Member(copied)!.KeepCopy();
        sim.Restart(copied);
        sim.Run(ticks: 40);
        int leader = sim.Elect().Number, other = sim.Members.Select(static m => m.Number).First(n => n != copied && n != leader);
        if (leader == copied || !sim.HasOlderCopy(copied))
        {
            throw sim.Fail("the member that started again has drawn no mark");
        }

        sim.Isolate(other);
        KnownBugs.Await(sim, sim.Clients.Put(leader, "k1", "acknowledged"));
        sim.Crash(leader).KeepUnsynced();
        sim.StartOnCopy(copied);
        sim.Heal();
        sim.Run(ticks: 60);
        sim.Start(leader);
        sim.Elect();
        if (!sim.Member(copied)!.IsWiped)
        {
            sim.Settle();
            throw sim.Fail("a member acts on an older copy of its disk");
        }

        for (MemberId lost = new((ulong)copied); sim.Elect().Replica.Raft.ConfState.IsMember(lost); sim.Run(ticks: 5))
        {
            sim.Clients.Change(sim.Leader!.Number, ConfChangeKind.Remove, copied, null);
        }

        sim.Settle();
    }

    private static void MoveAll(Simulation sim)
    {
        KnownBugs.Puts(sim, 5);
        foreach (SimMember member in sim.Members.ToArray())
        {
            sim.Crash(member.Number).KeepUnsynced();
            sim.Network.Move(member.Number);
        }

        sim.Members.ToList().ForEach(m => sim.Start(m.Number));
        if (!sim.RunUntil(() => sim.Leader is not null, ticks: 200))
        {
            throw sim.Fail("nobody leads after all have moved");
        }

        sim.Settle();
    }
}
