using Kapell.WebConsole.Quorum;

namespace Kapell.WebConsole.Replays;

/// <summary>
/// Selects the events of one write or one election from those of all members, and tells them in the order of their times.
/// </summary>
internal static class ReplaySteps
{
    private const long TimeoutMicrosMin = 900_000; // ten ticks of 100 ms, of which the first may be nearly over
    private const long ElectionMicrosMax = 10_000_000;

    /// <param name="request">The event with which a member received the write.</param>
    /// <param name="write">The write as KEY=VALUE.</param>
    /// <returns>The steps, which end with <c>refused</c> if the member gave no answer.</returns>
    public static IReadOnlyList<ReplayStep> OfWrite(IReadOnlyList<RaftEvent> all, RaftEvent request, string write, int majority)
    {
        RaftEvent[] own = [.. all.Where(e => e.Request == request.Request).OrderBy(static e => e.Micros)];
        RaftEvent? logged = own.FirstOrDefault(static e => e.Kind == "log");
        string leader = logged?.Member ?? "";
        IEnumerable<RaftEvent> acks = all.Where(e => e.Kind == "ack" && e.Member == leader && e.Index >= logged!.Index
            && e.Micros >= logged.Micros).OrderBy(static e => e.Micros).DistinctBy(static e => e.Peer); // only a leader has logged
        RaftEvent[] events = [.. own.Where(e => e.Kind != "log" || e.Member == leader).DistinctBy(static e => (e.Member, e.Kind, e.Peer))
            .Select(e => e.Kind == "commit" && e.Member != leader ? e with { Kind = "apply" } : e).Concat(acks)
            .OrderBy(static e => e.Micros)];
        List<ReplayStep> steps = [];
        int stored = 0; // as far as the leader knows
        foreach (RaftEvent[] run in Runs(events, e => e.Kind == "wal" && e.Member == leader))
        {
            (string who, string peers) = (Names(run.Select(static e => e.Member)), Names(run.Select(static e => e.Peer)));
            stored += run[0].Kind == "ack" || (run[0].Kind == "wal" && who == leader) ? run.Length : 0;
            (string s, string has) = run.Length == 1 ? ("s", "has") : ("", "have");
            steps.Add(Step(run, events[0], run[0].Kind switch
            {
                "request" => ($"A client asks member {who} to write {write}.", $"클라이언트가 {who}에 {write} 쓰기를 요청합니다."),
                "forward" => ($"{who} is a follower, and forwards the write to the leader, {peers}.",
                    $"Follower {who}: 쓰기를 리더 {peers}에 넘깁니다."),
                "log" => ($"The leader, {who}, adds it to its log as entry {run[0].Index}. No value changes yet.",
                    $"리더 {who}: 로그의 {run[0].Index}번 항목으로 추가합니다. 값은 아직 그대로입니다."),
                "append" => ($"{who} sends the entry to {peers}: log replication.",
                    $"로그 복제(Log Replication): 리더가 항목을 {peers}에 보냅니다."),
                "wal" when who == leader => ($"The leader has synced the entry to its WAL. Copies: {stored}, needed: {majority}.",
                    $"리더가 항목을 디스크의 WAL에 기록했습니다. 복사본 {stored}개, 과반수는 {majority}개입니다."),
                "wal" => ($"{who} {has} synced the entry to the WAL on disk.", $"{who}: 항목을 디스크의 WAL에 기록했습니다."),
                "ack" => ($"{peers} acknowledge{s} it to the leader. Copies: {stored}, needed: {majority}.",
                    $"{peers}: 기록했다고 리더에게 알립니다. 복사본 {stored}개, 과반수는 {majority}개입니다."),
                "commit" => ($"A majority has the entry, so {who} commits and applies it: {write}.",
                    $"과반수(Quorum)가 기록했으므로 리더가 확정(Commit)하고 적용합니다: {write}."),
                "apply" => ($"{who} learn{s} of the commit, and appl{(run.Length == 1 ? "ies" : "y")} the entry.",
                    $"{who}: 확정 소식을 듣고 항목을 적용합니다."),
                _ => ($"{who} answers the client: OK.", $"{who}: 클라이언트에 OK라고 답합니다."),
            }));
        }

        (string english, string korean) = steps is [_]
            ? ($"{request.Member} knows no leader to forward the write to, and the client gives up.",
                $"{request.Member}: 쓰기를 넘길 리더가 없어 클라이언트가 포기합니다.")
            : ($"{request.Member} learns of no commit, and the client gives up. It cannot know whether the write will still be committed.",
                $"{request.Member}: 확정 소식이 오지 않아 클라이언트가 포기합니다. 나중에 확정될지는 알 수 없습니다.");
        return steps.Exists(static s => s.Kind == "answer") ? steps
            : [.. steps, new("refused", steps[^1].Micros, [request.Member], [], 0, english, korean)];
    }

    /// <returns>The steps of the newest election that a member won; none if no member remembers one.</returns>
    public static IReadOnlyList<ReplayStep> OfElection(IReadOnlyList<RaftEvent> all, int majority)
    {
        if (all.Where(static e => e.Kind == "leads").MaxBy(static e => e.Term) is not { } won)
        {
            return [];
        }

        long since = all.Where(e => e.Kind is "leads" or "follows" && e.Term < won.Term && e.Micros < won.Micros)
            .Select(static e => e.Micros).Append(won.Micros - ElectionMicrosMax).Max();

        // The former leader learns of its successor only when it is back.
        string former = all.LastOrDefault(e => e.Kind == "timeout" && e.Member == won.Member && e.Micros <= won.Micros)?.Peer ?? "";
        IEnumerable<RaftEvent> followers = all
            .Where(e => e.Kind == "follows" && e.Term == won.Term && e.Member != former && e.Micros < won.Micros + ElectionMicrosMax)
            .OrderBy(static e => e.Micros).DistinctBy(static e => e.Member);
        RaftEvent[] events = [.. all.Where(e => e.Kind is "timeout" or "prevote" or "prevoted" or "vote" or "voted" or "denied"
            && e.Micros > since && e.Micros <= won.Micros).Append(won).Concat(followers).OrderBy(static e => e.Micros)];

        // Answers before the first request are late ones to a loser of the former election.
        events = [.. events.SkipWhile(static e => e.Kind is "prevoted" or "voted" or "denied")];
        Dictionary<string, (string Kind, HashSet<string> Voters)> tallies = [];
        List<ReplayStep> steps = [];
        foreach (RaftEvent[] run in Runs(events, static e => e.Kind == "follows" ? "" : e.Member))
        {
            (RaftEvent first, string s) = (run[0], run.DistinctBy(static e => (e.Member, e.Peer)).Count() == 1 ? "s" : "");
            (string who, string peers) = (Names(run.Select(static e => e.Member)), Names(run.Select(static e => e.Peer)));
            (string asked, HashSet<string> voters) = first.Kind is "prevote" or "vote" ? (first.Kind, [who])
                : tallies.GetValueOrDefault(who, ("", [who]));
            if (first.Kind == "prevoted" && asked != "prevote")
            {
                continue; // it came after the vote had begun, and counts for nothing
            }

            // A member may answer two rounds of a pre-vote at once, and counts once.
            voters.UnionWith(first.Kind is "prevoted" or "voted" ? run.Select(static e => e.Peer) : []);
            tallies[who] = (asked, voters);
            int count = voters.Count;
            steps.Add(Step(run, events[0], first.Kind switch
            {
                "timeout" when first.Silence == 0 => ($"{who} knows no leader, and its election timer runs out.",
                    $"{who}: 아는 리더가 없는 채로 선거 타이머가 끝납니다."),
                "timeout" when first.Silence < TimeoutMicrosMin => (
                    $"{who} has lost its connection to the leader, which shortens its election timer to {first.Silence / 1000} ms.",
                    $"{who}: 리더와의 연결이 닫혀 선거 타이머가 {first.Silence / 1000} ms 만에 일찍 끝납니다."),
                "timeout" => ($"{who} has had no heartbeat for {first.Silence / 1000} ms, and its election timer runs out.",
                    $"{who}: {first.Silence / 1000} ms 동안 Heartbeat가 없어 선거 타이머가 끝납니다."),
                "prevote" => ($"{who} asks {peers} whether they would vote for it. This pre-vote changes no term.",
                    $"{who}: 뽑아 주겠는지 {peers}에 먼저 묻습니다(Pre-Vote). 임기(Term)는 그대로입니다."),
                "prevoted" => ($"{peers} would vote for {who}. With its own: {count}, needed: {majority}.",
                    $"{peers}: {who}에 투표하겠다고 답합니다. 자기 표까지 {count}표, 과반수는 {majority}표입니다."),
                "vote" => ($"{who} begins term {first.Term}, votes for itself, and asks {peers} for their votes.",
                    $"{who}: 임기 {first.Term}의 후보가 되어 자신에게 투표하고, {peers}에 표를 요청합니다."),
                "voted" => ($"{peers} vote{s} for {who}. With its own: {count}, needed: {majority}.",
                    $"{peers}: {who}에 투표합니다. 자기 표까지 {count}표, 과반수는 {majority}표입니다."),
                "denied" => ($"{peers} refuse{s} to vote for {who}.", $"{peers}: {who}에 투표하기를 거부합니다."),
                "leads" => ($"{who} has a majority, and is the leader of term {first.Term}.",
                    $"{who}: 과반수(Quorum)를 얻어 임기 {first.Term}의 리더가 됩니다."),
                _ => ($"{who} hear{s} from the new leader, and follow{s} it.", $"{who}: 새 리더의 소식을 듣고 Follower가 됩니다."),
            }));
        }

        return steps;
    }

    private static ReplayStep Step(RaftEvent[] run, RaftEvent first, (string English, string Korean) text)
    {
        string[] members = Sorted(run.Select(static e => e.Member)), peers = Sorted(run.Select(static e => e.Peer));
        bool isReceived = run[0].Kind is "ack" or "prevoted" or "voted" or "denied" or "follows";
        return new ReplayStep(run[0].Kind, run[^1].Micros - first.Micros, isReceived ? peers : members, isReceived ? members : peers,
            run[0].Term, text.English, text.Korean);
    }

    /// <summary>Splits events where their kind or their key changes.</summary>
    private static IEnumerable<RaftEvent[]> Runs<TKey>(RaftEvent[] events, Func<RaftEvent, TKey> key)
    {
        for (int start = 0, i = 1; i <= events.Length; i++)
        {
            if (i == events.Length || !(events[i].Kind, key(events[i])).Equals((events[start].Kind, key(events[start]))))
            {
                yield return events[start..i];
                start = i;
            }
        }
    }

    private static string[] Sorted(IEnumerable<string> names) =>
        [.. names.Where(static n => n.Length > 0).Distinct().Order(StringComparer.Ordinal)];

    private static string Names(IEnumerable<string> names) => string.Join(", ", Sorted(names));
}
