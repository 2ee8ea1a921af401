using System.Text.Json;
using Kapell.Lab;
using Kapell.Lab.Facts;
using Kapell.Lab.Faults;
using Kapell.Lab.Keeper;
using Kapell.WebConsole.Quorum;

namespace Kapell.WebConsole.Replays;

/// <summary>
/// Runs the members of a store lab in lockstep. Their messages cross the real connections, and then wait in the receiver until a step
/// delivers them. Not safe for concurrent use.
/// </summary>
internal sealed class SteppedStore(KeeperClient lab, TimeProvider time, CancellationToken stopping) : IDisposable
{
    /// <summary>The members' lease on a pause, which each call renews.</summary>
    private static readonly TimeSpan Lease = TimeSpan.FromSeconds(30);

    /// <summary>The wait for a sent message. A later one is delivered by a later step.</summary>
    private static readonly TimeSpan ArrivesWithin = TimeSpan.FromSeconds(3);
    private static readonly TimeSpan ReadWithin = TimeSpan.FromSeconds(3), OrderWithin = TimeSpan.FromSeconds(20);
    private static readonly TimeSpan Patience = TimeSpan.FromMinutes(1);
    private static readonly TimeSpan PollEvery = TimeSpan.FromMilliseconds(20), AskAgainAfter = TimeSpan.FromMilliseconds(200);

    private readonly HttpClient _http = new(new SocketsHttpHandler { UseProxy = false });
    private long? _renewedAt;

    public LabFacts Facts { get; private set; } = new() { Name = "", Kind = "", Machines = [], Faults = [] };

    /// <summary>The members that answered the last call.</summary>
    public IReadOnlyList<SteppedMember> Members { get; private set; } = [];

    /// <summary>True while this console keeps the members paused.</summary>
    public bool IsPaused => _renewedAt is { } renewed && time.GetElapsedTime(renewed) < Lease;

    public IEnumerable<RaftMessage> InFlight => Members.SelectMany(static m => m.Inbox);

    public IEnumerable<RaftMessage> Lost =>
        Members.SelectMany(static m => m.Sent).Where(m => !CanArrive(m) && Arrived(m) == 0).Select(static m => m with { IsLost = true });

    public SteppedMember this[string name] => Members.FirstOrDefault(m => m.Name == name)
        ?? throw new LabException($"{name} does not answer", $"kapell lab status{lab.Flag}");

    /// <summary>Reads the lab and its members. During a pause it also renews that, and pauses a member that was restarted.</summary>
    public async Task RefreshAsync()
    {
        // A hedged request. If a member is killed during the first one, the lab waits a second for it, and the page would miss the
        // election. The second request skips that member.
        Task<LabFacts> first = lab.FactsAsync(stopping);
        await Task.WhenAny(first, Task.Delay(AskAgainAfter, time, stopping));
        Facts = await (first.IsCompleted ? first : await Task.WhenAny(first, lab.FactsAsync(stopping)));
        await (IsPaused ? PauseAsync() : CallAllAsync(HttpMethod.Get, static _ => "state", ReadWithin));
    }

    public Task PauseAsync()
    {
        _renewedAt = time.GetTimestamp();
        return CallAllAsync(HttpMethod.Post, static _ => "pause", OrderWithin);
    }

    public Task ResumeAsync()
    {
        _renewedAt = null;
        return CallAllAsync(HttpMethod.Post, static _ => "resume", OrderWithin);
    }

    /// <summary>
    /// Delivers all messages in flight. The clocks tick only once nothing is left to answer, because real messages are far
    /// faster than a tick.
    /// </summary>
    public Task StepAsync()
    {
        if (InFlight.Any(static m => m.Kind != "alive"))
        {
            return DeliverAsync(InFlight);
        }

        // Real clocks do not tick in phase. If two timers ran out in one step, votes would split far more often than they do.
        string[] later =
            [.. Members.Where(static m => !m.Leads && m.Raft.Elapsed + 1 == m.Raft.Timeout).Skip(1).Select(static m => m.Name)];
        return StepAsync([.. InFlight], name => later.Contains(name) ? 0 : 1);
    }

    /// <summary>Delivers messages in this order, without a tick.</summary>
    public Task DeliverAsync(IEnumerable<RaftMessage> messages) => StepAsync([.. messages], static _ => 0);

    /// <summary>Advances the clocks of these members to the end of their election timers.</summary>
    public Task ExpireTimersAsync(IReadOnlyList<string> names) =>
        StepAsync([], name => names.Contains(name) ? this[name].Raft.Timeout - this[name].Raft.Elapsed : 0);

    /// <summary>Waits for something that needs no step.</summary>
    public async Task UntilAsync(string what, Func<bool> holds)
    {
        if (!await PollAsync(holds, Patience))
        {
            throw new LabException($"waited {Patience.TotalSeconds:0} s in vain for {what}", $"kapell lab status{lab.Flag}");
        }
    }

    /// <summary>Waits until the logs are synced, and the sent messages have arrived.</summary>
    public async Task SettleAsync()
    {
        await UntilAsync("the members' disks", () => Members.All(static m => !m.IsSyncing));
        await PollAsync(() => Members.All(member => member.Sent.Where(CanArrive).GroupBy(static m => m.To)
            .All(sent => Arrived(sent.First()) >= sent.Count())), ArrivesWithin);
    }

    /// <summary>Injects or heals a fault.</summary>
    public async Task ChangeAsync(string verb, IReadOnlyList<string> names)
    {
        await lab.DoAsync(verb, names, default, oneWay: false, stopping);
        await RefreshAsync();
    }

    public void Dispose() => _http.Dispose();

    private int Arrived(RaftMessage sent) => InFlight.Count(m => m.From == sent.From && m.To == sent.To);

    private bool CanArrive(RaftMessage message) => Members.Any(m => m.Name == message.To)
        && !Facts.Faults.Any(f => f.Kind == "cut" && new Cut(f.Machines, f.IsOneWay).Stops(message.From, message.To));

    private async Task StepAsync(RaftMessage[] deliver, Func<string, long> ticks)
    {
        string Route(string name) =>
            $"step?ticks={ticks(name)}" + string.Concat(deliver.Where(m => m.To == name).Select(static m => $"&deliver={m.Id}"));
        _renewedAt = time.GetTimestamp();
        await CallAllAsync(HttpMethod.Post, Route, OrderWithin);
        await SettleAsync();
    }

    private async Task<bool> PollAsync(Func<bool> holds, TimeSpan patience)
    {
        long began = time.GetTimestamp();
        while (!holds())
        {
            if (time.GetElapsedTime(began) > patience)
            {
                return false;
            }

            await Task.Delay(PollEvery, time, stopping);
            await PauseAsync();
        }

        return true;
    }

    private async Task CallAllAsync(HttpMethod method, Func<string, string> route, TimeSpan patience)
    {
        using CancellationTokenSource late = new(patience, time);
        IEnumerable<MachineFacts> running = Facts.Kind == "store" ? Facts.Machines.Where(static m => m.State == "running") : [];
        SteppedMember?[] answers = await Task.WhenAll(running.Select(m => CallAsync(m, method, route(m.Name), late.Token)));
        Members = [.. answers.OfType<SteppedMember>()];
    }

    /// <returns>Null for a member that does not answer, or whose release lacks the route.</returns>
    private async Task<SteppedMember?> CallAsync(MachineFacts member, HttpMethod method, string route, CancellationToken late)
    {
        try
        {
            using HttpRequestMessage request = new(method, $"{member.Address}/debug/raft/{route}");
            using HttpResponseMessage response = await _http.SendAsync(request, late);
            using JsonDocument json = JsonDocument.Parse(await response.EnsureSuccessStatusCode().Content.ReadAsByteArrayAsync(late));
            return SteppedMember.Of(member.Name, json.RootElement, id => Facts.Machines.FirstOrDefault(m => m.MemberId == id)?.Name);
        }
        catch (Exception e) when (e is HttpRequestException or OperationCanceledException)
        {
            return null;
        }
    }
}
