using Kapell.Etcd.Client;
using Kapell.Lab.Facts;
using Kapell.Lab.Faults;

namespace Kapell.Lab.Members;

/// <summary>Builds a lab's state from the members' statuses and the network faults.</summary>
internal static class StoreView
{
    public static LabFacts Of(string lab, IReadOnlyList<(StoreMember Member, EtcdStatus? Status)> all, LinkFaults links)
    {
        Dictionary<string, EtcdStatus> alive = all.Where(static m => m.Status is not null).ToDictionary(static m => m.Member.Name,
            static m => m.Status!);
        return new LabFacts
        {
            Name = lab,
            Kind = "store",
            Machines = [.. all.Select(m => new MachineFacts
            {
                Name = m.Member.Name, State = m.Member.State, Address = m.Member.ClientUrl, MemberId = m.Member.Id,
                Reason = m.Member.State == "ended" ? m.Member.LastWords : "",
                Member = m.Status is { } s ? FactsOf(s, alive) : null,
            })],
            Store = QuorumOf([.. all.Where(static m => m.Status is not null).Select(static m => (m.Member.Name, m.Status!))], all.Count,
                links),
            Faults = [.. links.Describe(),
                .. all.SelectMany(static m => FaultTexts.Of(m.Member.Name, m.Member.State, m.Member.ClockOffset))],
        };
    }

    /// <param name="alive">All members that answer, by their names.</param>
    public static MemberFacts FactsOf(EtcdStatus status, IReadOnlyDictionary<string, EtcdStatus> alive) => new(
        status.Member.ToString("x"), alive.FirstOrDefault(m => m.Value.Member == status.Leader).Key ?? "", status.Term, status.LogIndex,
        status.AppliedIndex, status.Revision);

    /// <summary>
    /// Computes the quorum from the members that the leader can reach, because a partitioned leader may not have stepped down yet.
    /// </summary>
    /// <param name="alive">Members that answer.</param>
    /// <param name="members">The total number of voting members.</param>
    public static StoreFacts? QuorumOf(IReadOnlyList<(string Name, EtcdStatus Status)> alive, int members, LinkFaults links)
    {
        if (alive.Count == 0)
        {
            return null;
        }

        int quorum = (members / 2) + 1;
        (string Name, int Reached) leader = alive.Where(static m => m.Status.Leader == m.Status.Member)
            .OrderByDescending(static m => m.Status.Term)
            .Select(l => (l.Name, alive.Count(m => !links.Stops(l.Name, m.Name) && !links.Stops(m.Name, l.Name)))).FirstOrDefault();
        return new StoreFacts(
            leader.Reached >= quorum ? leader.Name : "", alive.Max(static m => m.Status.Term), members, quorum,
            Math.Max(0, leader.Reached - quorum));
    }
}
