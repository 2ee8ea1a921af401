using System.Globalization;
using Kapell.Lifecycle;

namespace Kapell.Sim.Life;

/// <summary>
/// Runs the product's operations on a simulated machine, as <c>OperationRunner</c> does on a real one. Time may pass and the power may fail
/// between an observation and its step, and between any two steps.
/// </summary>
internal abstract class SimRunner(LifeWorld world, Machine machine)
{
    private const int Port = 2379;
    private Step? _decided;

    /// <summary>The lines that the user has seen.</summary>
    public List<string> Said { get; } = [];

    protected LifeWorld World => world;

    protected Machine Machine => machine;

    /// <summary>The data folder whose keys this runner asks the members with.</summary>
    protected virtual DataFolder Keys => machine.Data;

    protected StoreContent? Content { get; set; }

    protected bool IsAlive => machine.Server == this || machine.Command == this;

    public Facts Observe(Operation operation)
    {
        bool IsOpen(Machine other) => other.IsOn && other.Side == machine.Side && other.Running is not null;
        MemberAnswer? Ask(KnownServer server) => world.At(server.Url) is { } other && IsOpen(other) && Machine.Trusts(Keys, other.Data)
            && !other.IsPaused ? AnswerOf(other, other.Running!, server) : null;

        MemberState state = this is ServerProcess ? machine.Member : machine.Server is null ? MemberState.Stopped : MemberState.Running;
        string? running = state == MemberState.Running ? machine.Name : null;
        KnownServer[] first = [.. operation.Servers(machine.Record)];
        Survey survey = new(running is null ? null : Ask(new KnownServer(machine.ClientUrl, running)), []);
        HashSet<string> asked = [];
        for (KnownServer[] next = [.. first, .. survey.Named(Port)]; next.Length > 0;)
        {
            survey = next.Where(s => s.Name != running && asked.Add(s.Url)).Select(Ask).OfType<MemberAnswer>()
                .Aggregate(survey, static (all, answer) => all.With(answer));
            next = [.. survey.Named(Port).Where(s => s.Name != running && !asked.Contains(s.Url))];
        }

        KnownServer[] unreadable =
            [.. first.Where(s => world.At(s.Url) is { } other && IsOpen(other) && survey.All.All(a => a.Url != s.Url))];
        bool IsRekeyed(KnownServer server) => world.At(server.Url) is { IsPaused: false } other && IsOpen(other)
            && !Machine.Trusts(Keys, other.Data) && string.CompareOrdinal(Generation(other.Data), Generation(Keys)) > 0;
        survey = survey with { Rekeyed = [.. machine.Record.Servers.Where(IsRekeyed).Select(static s => s.Name)] };
        return world.Breakage.Distort(operation, new Facts
        {
            Name = machine.Name,
            DataDir = "/data",
            PeerUrl = $"https://{machine.Address}:2380",
            Record = machine.Record,
            Folders = [.. machine.Data.Stores.Keys],
            Member = state,
            Content = Content,
            Survey = survey with { Unreadable = operation.NeedsUnreadable(machine.Record) ? unreadable : [] },
            Api = operation.NeedsApi && machine.Api is { } store ? ApiOf(store) : null,
            Authorities = [.. machine.Data.Trusted.OrderBy(key => key != machine.Data.Signing).ThenBy(static key => key,
                StringComparer.Ordinal)],
            NextKeys = machine.Data.NextKeys,
            TrustsNextKeys = machine.Data.Trusted.Contains(machine.Data.NextKeys ?? ""),
            UsesNextKeys = machine.Data.Signing == machine.Data.NextKeys,
            Clock = TimeSpan.FromSeconds(world.Tick),
            Now = machine.Now,
            Random = world.NextId().ToString("x8", CultureInfo.InvariantCulture),
        });
    }

    protected static MemberAnswer? AnswerOf(Machine other, StoreFolder folder, KnownServer server)
    {
        ModelStore store = folder.Store;
        bool hasQuorum = other.Running is not null && store.Votes(other) && store.Group.Contains(other);
        if (hasQuorum)
        {
            store.CatchUp(other); // a linearizable read
        }

        bool isLearner = folder.Index < 0 || folder.State.Members.Exists(m => m.Id == folder.Member && m.IsLearner);
        return folder.Index < 0 ? null : new MemberAnswer(other.ClientUrl, server.Name, store.Id, folder.Member)
        {
            IsLearner = isLearner,
            Leads = hasQuorum && store.Leader == other,
            HasQuorum = hasQuorum,
            Term = store.Term,
            Revision = folder.State.Revision,
            Members = isLearner ? [] : folder.State.Members,
            Notes = folder.State.Notes,
        };
    }

    /// <summary>Takes steps until the operation ends or waits, or this runner pauses.</summary>
    /// <param name="retries">True to report a step's failure to the operation, as commands and starts do.</param>
    /// <returns>The last step, if it is <see cref="Done"/>, <see cref="Wait"/> or <see cref="Refuse"/>; otherwise null.</returns>
    protected Step? Advance(Operation operation, bool retries)
    {
        for (int steps = 0; IsAlive; steps++)
        {
            if (steps > 200)
            {
                throw world.Fail($"{operation.GetType().Name} on {machine} takes steps without end");
            }

            if (_decided is null)
            {
                _decided = operation.Next(Observe(operation));
                Decided(_decided);
                if (!IsAlive || (_decided is not Wait && world.HasFaults && world.Random.Chance(0.15)))
                {
                    return null;
                }
            }

            Step step = _decided;
            _decided = null;
            if (step is not (Wait or Done))
            {
                world.Trace($"{machine}: {operation.GetType().Name}: {step}");
            }

            if (step is not (Done or Wait or Refuse) && !Perform(step))
            {
                if (retries)
                {
                    operation.Failed("the store does not accept the step");
                }

                return new Wait("a step has failed", "", null);
            }

            if (step.Says.Length > 0)
            {
                Said.Add(step.Says);
            }

            if (step is Done or Wait or Refuse)
            {
                return step;
            }

            operation.Completed(step);
            if (world.HasFaults && world.Random.Chance(0.01))
            {
                machine.PowerOff();
            }
        }

        return null;
    }

    /// <summary>Called at the moment of a decision, when the facts that led to it are still true.</summary>
    protected virtual void Decided(Step step)
    {
    }

    protected abstract void PerformHostStep(HostStep step);

    /// <summary>Orders keys by age: all but the first are named by ascending ids.</summary>
    private static string Generation(DataFolder data) => data.Signing == "first" ? "" : data.Signing;

    private ApiFacts ApiOf(ModelStore store) => new(
        [.. store.State.Nodes.Select(
            n => new NodeFacts(n.Key, store.Group.Any(m => m.Name == n.Key && m.Api is not null), false, "", n.Value))],
        store.State.Revoked, store.State.UpgradeOrder, [.. store.Group.Where(static m => m.Api is null).Select(static m => m.Name)])
    {
        Claims = store.State.Claims,
        Skew = store.Group.Where(m => m.ClockOffset != machine.ClockOffset).DistinctBy(static m => m.Name)
            .ToDictionary(static m => m.Name, m => m.ClockOffset - machine.ClockOffset),
    };

    private bool Perform(Step step)
    {
        DataFolder data = machine.Data;
        switch (step)
        {
            case SaveRecord save:
                return machine.Save(save.Record);
            case RenameStore rename:
                world.Checks.Renaming(machine, rename);
                data.Stores.Add(rename.To, data.Stores[rename.From]);
                return data.Stores.Remove(rename.From);
            case DeleteDamagedStore delete:
                world.Checks.Deleting(machine, delete.Folder);
                return data.Stores.Remove(delete.Folder);
            case MakeKeys make:
                data.Known.Add(data.NextKeys = make.Id);
                return true;
            case TakeKeys take when take.Box == data.AskingKey:
                data.Known.Add(data.NextKeys = take.Id);
                return true;
            case ForgetKeys:
                data.NextKeys = null;
                return true;
            case HostStep host:
                PerformHostStep(host);
                return true;
            case AskForKeys ask:
                data.AskingKey = $"key{world.NextId()}";
                return Perform(new WriteNotes(ask.Via, (Notes.KeysAsked + machine.Name, $"{ask.Id} {data.AskingKey}")));
            case GiveKeys give:
                return data.NextKeys == give.Id
                    && Perform(new WriteNotes(give.Via, (Notes.KeysGiven + give.Server, $"{give.Id} {give.PublicKey}")));
            case StoreStep write:
                return world.At(write.Via) is { Running.Store: { } store } via && machine.Reaches(via) && store.Votes(via)
                    && store.Group.Contains(via) && store.Perform(write) && IsAnswered();
            case ApiStep request:
                machine.Api?.Commit(After(request, machine.Api.State));
                return machine.Api is not null && IsAnswered();
            default:
                return true;
        }
    }

    /// <summary>The answer to a write that was applied may be lost.</summary>
    private bool IsAnswered() => !world.HasFaults || world.Random.Chance(0.97);

    private StoreState After(ApiStep step, StoreState state) => step switch
    {
        RevokeNode revoke => state with
        {
            Revoked = state.Revoked.SetItem(revoke.Name, machine.Now),
            Nodes = state.Nodes.Remove(revoke.Name)
        },
        OrderUpgrade order => state with { UpgradeOrder = order.Order?.ToString() ?? "" },
        ReportProgram report when state.Nodes.ContainsKey(report.Node) =>
            state with { Nodes = state.Nodes.SetItem(report.Node, report.Text ?? "") },
        _ => state,
    };
}
