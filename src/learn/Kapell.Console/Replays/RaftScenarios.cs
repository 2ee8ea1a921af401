using Kapell.Lab;
using Kapell.WebConsole.Quorum;

namespace Kapell.WebConsole.Replays;

/// <summary>
/// Provokes rare cases of Raft in paused members. A scenario chooses only cuts, writes, ticks and the order of messages, and yields a
/// caption after each step. It waits for states and never for a time, so a slow machine has the same outcome.
/// </summary>
internal sealed class RaftScenarios(SteppedStore store, EtcdctlWrites writes)
{
    private const int CalmingStepsMax = 500;

    private int Majority => (store.Members.Count / 2) + 1;

    /// <summary>A leader in the minority logs a write, and loses that entry when the cut heals (Raft §5.3).</summary>
    public async IAsyncEnumerable<Caption> OverwriteAsync()
    {
        string[] all = await CalmAsync();
        (string old, string[] few, string[] many) = (all[0], all[..^Majority], all[^Majority..]);
        await store.ChangeAsync("cut", few);
        yield return new("cut", $"The cables are cut. {old} is in the minority, and still believes that it leads.",
            $"네트워크 분할(Partition)이 일어납니다. 리더 {old}: 소수 쪽에 있지만 아직 그 사실을 모릅니다.");

        RaftEntry lost = await LogAsync(old);
        Caption logged = new("logged",
            $"{old} logs {lost.Text} as entry {lost.Index}. Without {Majority} copies it cannot commit, and the client waits.",
            $"리더 {old}: {lost.Text} 쓰기를 {lost.Index}번 항목으로 기록합니다. 복사본이 {Majority}개가 되기 전에는 확정(Commit)할 수 없습니다.");
        yield return logged;
        while (few.Any(name => store[name].Raft.Synced < lost.Index) || store.InFlight.Any(static m => m.Kind == "ack"))
        {
            await store.StepAsync();
            yield return logged;
        }

        while (AgreedLeader(many) is null)
        {
            await store.StepAsync();
            yield return new("election", $"{Join(many)} see the connection close. The first whose timer ends asks for votes.",
                $"{Join(many)}: 리더와의 연결이 끊긴 것을 압니다. 선거 타이머가 먼저 끝난 멤버가 표를 요청합니다.");
        }

        string next = AgreedLeader(many)!; // the loop has ended
        RaftEntry kept = await LogAsync(next);
        while (many.Any(name => store[name].Raft.Applied < kept.Index))
        {
            yield return new("write", $"{next} leads in term {kept.Term}. Its write, {kept.Text}, reaches a majority and is committed.",
                $"임기 {kept.Term}의 리더 {next}: {kept.Text} 쓰기가 과반수(Quorum)에 복제되어 확정됩니다.");
            await store.StepAsync();
        }

        yield return new("diverged", $"The logs now disagree about entry {lost.Index}. Only the majority's version is committed.",
            $"이제 {lost.Index}번 항목이 양쪽에서 다릅니다. 확정된 것은 과반수 쪽의 항목뿐입니다.");

        await store.ChangeAsync("heal", []);
        while (AgreedLeader(all) is null)
        {
            yield return new("healed", "The cut heals. The minority hears of the higher term, and takes the new leader's entries.",
                "연결이 복구됩니다. 소수 쪽은 더 높은 임기를 듣고 새 리더의 항목을 받아들입니다.");
            await store.StepAsync();
        }

        yield return new("overwritten", $"Entry {lost.Index} is overwritten, and {lost.Text} is gone. Its client never got an OK.",
            $"{lost.Index}번 항목이 덮어써져 {lost.Text} 쓰기는 사라졌습니다. 그 클라이언트는 OK를 받은 적이 없습니다.");
    }

    /// <summary>Two candidates share the votes, so their term has no leader (Raft §5.2).</summary>
    public async IAsyncEnumerable<Caption> SplitVoteAsync()
    {
        string[] all = await CalmAsync();
        string[] voters = all[1..], rivals = all[1..3];
        long term = store[all[0]].Raft.Term + 1;
        await store.ChangeAsync("cut", [all[0]]);
        await store.UntilAsync("the followers to lose their leader", () => voters.All(name => store[name].Raft.Leader is null));
        yield return new("cut", $"The leader, {all[0]}, is cut off. The others must elect a new one.",
            $"리더 {all[0]}의 연결이 끊깁니다. 나머지가 새 리더를 뽑아야 합니다.");

        // Each round has one message between each rival and each other voter.
        RaftMessage[] Round() =>
            [.. store.InFlight.Where(static m => m.Kind is "prevote" or "prevoted" or "vote" or "voted" or "denied")];
        Task RoundAsync() => store.UntilAsync("the election's messages", () => Round().Length >= rivals.Length * (voters.Length - 1));

        Caption timeout = new("timeout",
            $"The lab lets the timers of {rivals[0]} and {rivals[1]} run out together. Both ask for pre-votes.",
            $"{Join(rivals)}의 선거 타이머가 동시에 끝나게 합니다. 둘 다 뽑아 주겠는지 먼저 묻습니다(Pre-Vote).");
        await store.ExpireTimersAsync(rivals);
        await RoundAsync();
        yield return timeout;
        await store.DeliverAsync(Round());
        await RoundAsync();
        yield return timeout;

        Caption voting = new("voting", $"Both vote for themselves in term {term}. Any other member votes for the first who asks.",
            $"둘 다 임기 {term}의 후보가 되어 자신에게 투표합니다. 다른 멤버는 먼저 도착한 요청에 한 표를 줍니다.");
        await store.DeliverAsync(Round());
        await RoundAsync();
        yield return voting;
        await store.DeliverAsync(Round().OrderByDescending(m => m.From == rivals[Array.IndexOf(voters, m.To) % rivals.Length]));
        await RoundAsync();
        yield return voting;

        await store.DeliverAsync(Round());
        if (voters.Any(name => store[name].Leads || store[name].Raft.Term != term))
        {
            throw new LabException("the vote was not split, because something else has stepped the members", "close other consoles");
        }

        string tally = string.Join(':', rivals.Select(rival => voters.Count(name => store[name].Raft.Vote == rival)));
        yield return new("split", $"The vote is split {tally}, and a leader needs {Majority}. Term {term} has no leader.",
            $"표가 갈렸습니다({tally}). 과반수는 {Majority}표이므로 임기 {term}에는 리더가 없습니다.");

        while (AgreedLeader(voters) is null)
        {
            await store.StepAsync();
            yield return new("election", "The timers are random, so one soon runs out alone, and its member tries the next term.",
                "타이머는 무작위라서 곧 하나가 먼저 끝나고, 그 멤버가 다음 임기에 도전합니다.");
        }

        SteppedMember winner = store[AgreedLeader(voters)!]; // the loop has ended
        await store.ChangeAsync("heal", []);
        yield return new("elected", $"{winner.Name} has won term {winner.Raft.Term}, and the cut is healed. No entry has term {term}.",
            $"임기 {winner.Raft.Term}의 리더는 {winner.Name}이고 연결도 복구되었습니다. 임기 {term}의 항목은 어느 로그에도 없습니다.");
    }

    private static string Join(string[] names) => string.Join(", ", names);

    /// <summary>Returns the leader of these members if all follow it and have applied its whole log; otherwise null.</summary>
    private string? AgreedLeader(string[] names)
    {
        SteppedMember[] members = [.. names.Select(name => store[name])];
        SteppedMember? leader = Array.Find(members, static m => m.Leads);
        bool agree = leader is not null && members.All(m => m.Raft.Leader == leader.Name && m.Raft.Applied == leader.Raft.Last);
        return agree ? leader?.Name : null;
    }

    /// <summary>Steps until the logs are equal, and each follower has answered a heartbeat, which proves its connections.</summary>
    /// <returns>The members' names, the leader's first.</returns>
    private async Task<string[]> CalmAsync()
    {
        string[] names = [.. store.Facts.Machines.Select(static m => m.Name)];
        for (int step = 0; step < CalmingStepsMax; step++)
        {
            await store.StepAsync();
            bool onlyAnswers = store.InFlight.All(static m => m.Kind == "alive");
            bool allAnswer = store.InFlight.DistinctBy(static m => m.From).Count() == names.Length - 1;
            if (onlyAnswers && allAnswer && AgreedLeader(names) is { } leader)
            {
                await store.DeliverAsync(store.InFlight);
                return [.. names.OrderBy(name => name != leader)];
            }
        }

        throw new LabException($"the members' logs are not equal after {CalmingStepsMax} steps", "stop other clients, and try again");
    }

    /// <summary>Writes at a leader, and returns the entry once that is in the leader's log.</summary>
    private async Task<RaftEntry> LogAsync(string leader)
    {
        string text = await writes.BeginAsync(store[leader]);
        await store.UntilAsync($"etcdctl's write at {leader}", () => store[leader].Raft.Entries.Any(e => e.Text == text));
        RaftEntry entry = store[leader].Raft.Entries.Last(e => e.Text == text);
        await store.SettleAsync();
        return entry;
    }
}
