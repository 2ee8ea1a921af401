using Kapell.Lab;
using Kapell.Lab.Keeper;
using Kapell.WebConsole.Quorum;

namespace Kapell.WebConsole.Replays;

/// <summary>
/// Performs the console's <see cref="QuorumVerbs.Stepping"/> commands. The page asks for each step, so nothing runs here between calls.
/// </summary>
internal sealed class SlowMotion : IAsyncDisposable
{
    private const int MembersMin = 3;
    private static readonly Caption Interrupted = new("interrupted", "The scenario was interrupted. Its cut stays until you heal it.",
        "재현이 중단되었습니다. 끊긴 연결은 직접 복구할 때까지 그대로입니다.");

    private readonly SemaphoreSlim _turn = new(1); // guards the fields below, and keeps half a step from being drawn
    private readonly SteppedStore _store;
    private readonly EtcdctlWrites _writes;
    private IAsyncEnumerator<Caption>? _scenario;
    private Caption? _caption;
    private long _steps;

    public SlowMotion(KeeperClient lab, TimeProvider time, CancellationToken stopping)
    {
        _store = new SteppedStore(lab, time, stopping);
        _writes = new EtcdctlWrites(_store);
    }

    public Task<QuorumFacts> FactsAsync(CancellationToken cancellation) => InTurnAsync(async () =>
    {
        QuorumFacts facts = LabMembers.Of(_store.Facts);
        if (_store.Members.Count == 0)
        {
            return facts;
        }

        return facts with
        {
            Members = [.. facts.Members.Select(WithRaft)],
            Stepping = new Stepping(_store.Members.Any(static m => m.IsPaused), _steps, _scenario is not null, _caption,
                [.. _store.InFlight, .. _store.Lost], await _writes.CallsAsync()),
        };
    }, cancellation);

    /// <returns>True if the members are paused afterwards.</returns>
    public Task<bool> DoAsync(string verb, IReadOnlyList<string> members, CancellationToken cancellation) => InTurnAsync(async () =>
    {
        if (_store.Members.Count == 0)
        {
            throw new LabException("only the running members of a store lab can be paused", "kapell lab up --name store --members 5");
        }

        switch (verb)
        {
            case "pause":
                await _store.PauseAsync();
                break;
            case "step" when _store.IsPaused:
                await StepAsync();
                break;
            case "resume":
                await EndScenarioAsync();
                await _store.ResumeAsync();
                break;
            case "put" when members is [{ } member]:
                await EndScenarioAsync();
                await _writes.BeginAsync(_store[member]);
                break;
            case "split" or "overwrite" when _scenario is null: // a double click begins one
                await BeginScenarioAsync(verb);
                break;
        }

        return _store.IsPaused;
    }, cancellation);

    public async ValueTask DisposeAsync()
    {
        await _turn.WaitAsync(); // never released: no call may pause the members again
        await EndScenarioAsync();
        await _writes.TrimAsync(0);
        if (_store.IsPaused)
        {
            await _store.ResumeAsync();
        }

        _store.Dispose();
    }

    private Member WithRaft(Member member) => _store.Members.FirstOrDefault(m => m.Name == member.Name)?.Raft is { } raft
        ? member with { Raft = raft, Answers = true, Leader = raft.Leader ?? "", Term = (ulong)raft.Term, Log = (ulong)raft.Committed }
        : member;

    /// <summary>Runs work on fresh facts. A scenario ends first if its pause has lapsed, or somebody has changed the faults.</summary>
    private async Task<T> InTurnAsync<T>(Func<Task<T>> work, CancellationToken cancellation)
    {
        await _turn.WaitAsync(cancellation);
        try
        {
            string[] faults = [.. _store.Facts.Faults.Select(static f => f.Text)];
            await _store.RefreshAsync();
            bool hasLapsed = _scenario is not null && !_store.IsPaused;
            if (hasLapsed || !faults.SequenceEqual(_store.Facts.Faults.Select(static f => f.Text)))
            {
                await EndScenarioAsync();
            }

            return await work();
        }
        finally
        {
            _turn.Release();
        }
    }

    private async Task BeginScenarioAsync(string name)
    {
        if (_store.Facts.Faults is [var fault, ..])
        {
            throw new LabException($"a scenario needs a whole store, but {fault.Text}", "heal the cables, and start or wake all members");
        }

        if (_store.Facts.Machines.Count < MembersMin)
        {
            throw new LabException($"a scenario needs at least {MembersMin} members", "kapell lab up --name five --members 5");
        }

        await EndScenarioAsync();
        await _writes.TrimAsync(0);
        await _store.PauseAsync();
        RaftScenarios scenarios = new(_store, _writes);
        _scenario = (name == "split" ? scenarios.SplitVoteAsync() : scenarios.OverwriteAsync()).GetAsyncEnumerator();
        await StepAsync();
    }

    private async Task StepAsync()
    {
        _steps++;
        if (_scenario is null)
        {
            _caption = null;
            await _store.StepAsync();
            return;
        }

        try
        {
            if (await _scenario.MoveNextAsync())
            {
                _caption = _scenario.Current;
                return;
            }
        }
        catch (LabException)
        {
            await EndScenarioAsync();
            throw;
        }

        await EndScenarioAsync(lastCaption: _caption);
        await _store.ResumeAsync();
    }

    private async Task EndScenarioAsync(Caption? lastCaption = null)
    {
        if (_scenario is not null)
        {
            await _scenario.DisposeAsync();
            lastCaption ??= Interrupted;
        }

        (_scenario, _caption) = (null, lastCaption);
    }
}
