using System.Globalization;
using System.Text;
using System.Text.Json;
using Kapell.Etcd.Client;
using Kapell.Lab;
using Kapell.Lab.Facts;
using Kapell.Lab.Keeper;
using Kapell.WebConsole.Quorum;

namespace Kapell.WebConsole.Replays;

/// <summary>Collects the Raft events of a store lab's members, and builds the replay of a write or of the last election.</summary>
internal sealed class LabReplays(KeeperClient lab, TimeProvider time)
{
    public const string UsualKey = "count";
    public const int FirstCount = 5;
    private static readonly TimeSpan AnswersWithin = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(100);
    private const int LooksMax = 10;

    /// <param name="write">Null for <c>count=5</c>, or the next number if the key has one.</param>
    public async Task<Replay> WriteAsync(string member, (string Key, string Value)? write, CancellationToken cancellation)
    {
        LabFacts facts = await FactsAsync(cancellation);
        MachineFacts origin = facts.Machines.FirstOrDefault(m => m.Name == member)
            ?? throw new LabException($"the lab has no member \"{member}\"", $"kapell lab status{lab.Flag}");
        string key = write?.Key ?? UsualKey;
        ReplayMember[] before = await Task.WhenAll(facts.Machines.Select(m => StateAsync(m, key, cancellation)));
        string value = write?.Value ?? before.Max(static m =>
            int.TryParse(m.Value, CultureInfo.InvariantCulture, out int count) ? count + 1L : FirstCount)
            .ToString(CultureInfo.InvariantCulture);
        HashSet<string> earlier = [.. (await EventsAsync(facts, cancellation)).Select(static e => e.Request)];
        long began = time.GetTimestamp();
        string refusal = await PutAsync(origin, key, value, cancellation);
        long waited = (long)time.GetElapsedTime(began).TotalMicroseconds;
        QuorumFacts quorum = LabMembers.Of(facts);
        int reached = Side.Of(quorum).Single(s => s.Members.Contains(member)).Members.Count(n => before.Any(m => m.Name == n && m.Answers));
        for (int look = 1; ; look++)
        {
            IReadOnlyList<RaftEvent> events = await EventsAsync(facts, cancellation);
            RaftEvent request = events.FirstOrDefault(e => e.Kind == "request" && e.Member == member && e.Key == key
                && !earlier.Contains(e.Request)) ?? throw new LabException(
                    $"{member} has no record of the write{(refusal.Length > 0 ? ": " + refusal : "; other writes may have pushed it out")}",
                    $"kapell lab status{lab.Flag}");
            RaftEvent[] applied = [.. events.Where(e => e.Request == request.Request && e.Kind == "commit")];
            if (refusal.Length > 0 || applied.Length >= reached || look == LooksMax) // the client's answer does not wait for all
            {
                return new Replay("write", before, SidesOf(quorum), quorum.Majority,
                    [.. ReplaySteps.OfWrite(events, request, $"{key}={value}", quorum.Majority)
                        .Select(s => s.Kind == "refused" ? s with { Micros = waited } : s)], key, value,
                    events.FirstOrDefault(e => e.Request == request.Request && e.Kind == "log")?.Index ?? 0);
            }

            await Task.Delay(Pause, time, cancellation);
        }
    }

    public async Task<Replay> ElectionAsync(CancellationToken cancellation)
    {
        LabFacts facts = await FactsAsync(cancellation);
        QuorumFacts quorum = LabMembers.Of(facts);
        IReadOnlyList<RaftEvent> events = await EventsAsync(facts, cancellation);
        IReadOnlyList<ReplayStep> steps = ReplaySteps.OfElection(events, quorum.Majority);
        if (steps.FirstOrDefault(static s => s.Kind == "leads") is not { } won || won.Term < quorum.Term)
        {
            throw new LabException(facts.Store is null ? "no member answers"
                : $"no running member remembers winning term {quorum.Term}; a member's record ends with its process",
                $"kapell lab status{lab.Flag}");
        }

        string down = string.Join(", ", facts.Machines.Where(m => m.State != "running" && steps.Any(s => s.From.Contains(m.Name)))
            .Select(static m => m.Name));
        steps = down.Length == 0 ? steps : [.. steps, new("missing", steps[^1].Micros, [], [], 0,
            $"Steps may be missing: the record of {down} cannot be read now.", $"{down}의 기록을 지금 읽을 수 없어 빠진 단계가 있을 수 있습니다.")];

        ulong former = steps.FirstOrDefault(static s => s.Kind == "timeout")?.Term ?? won.Term - 1;
        return new Replay("election",
            [.. facts.Machines.Select(m => new ReplayMember(m.Name, steps.Any(s => s.From.Contains(m.Name) || s.Kind == "follows"
                && s.To.Contains(m.Name)), false, former, null))], SidesOf(quorum), quorum.Majority, steps);
    }

    private static IReadOnlyList<string>[] SidesOf(QuorumFacts quorum) => [.. Side.Of(quorum).Select(static s => s.Members)];

    private async Task<LabFacts> FactsAsync(CancellationToken cancellation) =>
        await lab.FactsAsync(cancellation) is { Kind: "store" } facts ? facts
            : throw new LabException("only the members of a store lab record their events", "kapell lab up --name store --members 5");

    private EtcdClient ClientOf(MachineFacts member) =>
        new(new EtcdClientOptions { Endpoints = [member.Address], CallTimeout = AnswersWithin }, time);

    private async Task<ReplayMember> StateAsync(MachineFacts member, string key, CancellationToken cancellation)
    {
        ReplayMember silent = new(member.Name, false, false, 0, null);
        try
        {
            await using EtcdClient client = ClientOf(member);
            return member.State != "running" ? silent
                : new(member.Name, true, member.Member?.Leader == member.Name, member.Member?.Term ?? 0,
                (await client.RangeAsync(new EtcdRange(Encoding.UTF8.GetBytes(key)) { Serializable = true }, cancellation)).Entries
                    is [var entry] ? Encoding.UTF8.GetString(entry.Value.Span) : null);
        }
        catch (EtcdException)
        {
            return silent;
        }
    }

    /// <returns>The client's error; empty if the write was acknowledged.</returns>
    private async Task<string> PutAsync(MachineFacts member, string key, string value, CancellationToken cancellation)
    {
        if (member.State != "running")
        {
            throw new LabException($"{member.Name} is {member.State}, and takes no write", $"kapell lab status{lab.Flag}");
        }

        try
        {
            await using EtcdClient client = ClientOf(member);
            await client.TxnAsync(new([], [new EtcdPut(Encoding.UTF8.GetBytes(key), Encoding.UTF8.GetBytes(value))], []), cancellation);
            return "";
        }
        catch (EtcdException e)
        {
            return e.Message;
        }
    }

    private static async Task<IReadOnlyList<RaftEvent>> EventsAsync(LabFacts facts, CancellationToken cancellation)
    {
        using HttpClient http = new(new SocketsHttpHandler { UseProxy = false }) { Timeout = 4 * AnswersWithin };
        Dictionary<string, string> names = [];
        foreach (MachineFacts machine in facts.Machines.Where(static m => m.MemberId.Length > 0))
        {
            names[machine.MemberId] = machine.Name;
        }

        List<RaftEvent> events = [];
        foreach (MachineFacts member in facts.Machines.Where(static m => m.State == "running"))
        {
            try
            {
                using JsonDocument json = JsonDocument.Parse(await http.GetByteArrayAsync(member.Address + "/debug/raft", cancellation));
                events.AddRange(json.RootElement.EnumerateArray().Select(e => RaftEvent.Of(member.Name, e, names)));
            }
            catch (Exception e) when (e is HttpRequestException or TaskCanceledException && !cancellation.IsCancellationRequested)
            {
                throw new LabException($"the events of {member.Name} cannot be read: {e.Message}", "try again, or start a new lab");
            }
        }

        return events;
    }
}
