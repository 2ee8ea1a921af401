using System.Runtime.CompilerServices;
using System.Text;
using Kapell.Controllers.Running;
using Kapell.Machinery;

namespace Kapell.Control.Tests.Bench;

/// <summary>The kind of fault that is injected throughout a story.</summary>
public enum Trouble
{
    /// <summary>No faults.</summary>
    None,

    /// <summary>Each update fails once with 409 Conflict.</summary>
    Conflict,

    /// <summary>Each write fails once, alternately with a server error and a broken connection.</summary>
    Error,

    /// <summary>Each write is executed, but its first response is lost.</summary>
    LostAnswer,

    /// <summary>All watches break just after each step, and again a second later.</summary>
    BrokenWatch,

    /// <summary>All informer caches lag by five seconds.</summary>
    LateCache,
}

/// <summary>
/// A scenario test: a user's steps, and the cluster's state after each. Without faults, the output must equal the approved file. With
/// faults, the cluster must reach the same states, though later and with other events.
/// </summary>
internal sealed class Story
{
    private static readonly Dictionary<string, string[]> Good = []; // the states of stories that ran without faults
    private static readonly TimeSpan Late = TimeSpan.FromSeconds(5);
    private readonly Trouble _trouble;
    private readonly StringBuilder _text = new();
    private readonly DateTimeOffset _start;
    private readonly string[] _kinds;
    private readonly string _chance;
    private readonly HashSet<string> _failed = []; // requests failed on purpose since the last step
    private readonly Dictionary<string, string> _names = new(StringComparer.Ordinal);
    private readonly List<string> _states = []; // the state after each step, to compare with runs with faults
    private Snapshot _last;

    private Story(Trouble trouble, string kinds, string chance, FakeCluster cluster)
    {
        (_trouble, _kinds, _chance, Cluster) = (trouble, kinds.Split(' '), chance, cluster);
        _start = Cluster.Time.GetUtcNow();
        (int, string)[] answers = trouble switch
        {
            Trouble.Conflict => [(409, "Conflict")], Trouble.Error => [(500, "InternalError"), (0, "")], Trouble.LostAnswer => [(0, "")],
            _ => [],
        };
        for (int i = 0; i < answers.Length; i++)
        {
            int turn = i;
            Cluster.Link.Faults.Add(
                new Fault(r => IsChange(r) && !_failed.Contains(r) && _failed.Count % answers.Length == turn && _failed.Add(r))
            {
                Answer = answers[i], IsDone = trouble == Trouble.LostAnswer,
            }.Always());
        }

        _last = Look();
    }

    public FakeCluster Cluster { get; }

    /// <summary>Runs a story and compares its output with the approved file that is named after the test.</summary>
    /// <param name="kinds">The plural names of the resources to show. Events are always shown.</param>
    /// <param name="chance">The reason of events to omit, because a race between watches decides whether they occur.</param>
    /// <param name="server">A server to use instead of the default one.</param>
    public static void Tell(
        Trouble trouble, string kinds, Func<ControllerContext, IController?>[] controllers, Action<Story> steps,
        ControllerOptions? options = null,
        string chance = "", Func<SharedServer>? server = null, [CallerMemberName] string name = "")
    {
        FakeCluster Start() => new((server ?? SharedServer.Usual)(), options ?? new ControllerOptions(), controllers);
        if (trouble == Trouble.None || !Good.TryGetValue(name, out string[]? good))
        {
            Good[name] = good = Run(Trouble.None, kinds, Start, steps, chance, out string text);
            Approved.Check(name, text);
        }

        if (trouble != Trouble.None)
        {
            Approved.Same(string.Join('\n', good), string.Join('\n', Run(trouble, kinds, Start, steps, chance, out _)),
                $"{name} with {trouble}");
        }
    }

    private static string[] Run(Trouble trouble, string kinds, Func<FakeCluster> start, Action<Story> steps, string chance, out string text)
    {
        using FakeCluster cluster = start();
        Story story = new(trouble, kinds, chance, cluster);
        steps(story);
        text = story._text.ToString();
        return [.. story._states];
    }

    /// <summary>Runs a step, advances the clock by 30 seconds, and records the changes.</summary>
    public Story Then(string title, Action<FakeCluster> action) => Then(title, TimeSpan.FromSeconds(30), action);

    public Story Then(string title, TimeSpan time, Action<FakeCluster> action)
    {
        _failed.Clear();
        foreach (string kind in _kinds.Where(_ => _trouble == Trouble.LateCache))
        {
            Cluster.Link.Hold(kind);
        }

        action(Cluster);
        Cluster.Settle();
        TimeSpan first = time < Late ? time : Late;
        if (_trouble == Trouble.BrokenWatch)
        {
            _kinds.ToList().ForEach(Cluster.Link.BreakWatches);
            Cluster.Pass(TimeSpan.FromSeconds(1));
            _kinds.ToList().ForEach(Cluster.Link.BreakWatches);
            first -= TimeSpan.FromSeconds(1);
        }

        Cluster.Pass(first, TimeSpan.FromMilliseconds(500));
        _kinds.ToList().ForEach(Cluster.Link.Release);
        Cluster.Pass(time - (time < Late ? time : Late), Late);
        Note(title);
        return this;
    }

    // Conflicts are injected only into PUT and PATCH: a concurrent change does not make a create or a delete fail.
    private bool IsChange(string request) =>
        request.Split(' ')[0] is "PUT" or "PATCH" || (_trouble != Trouble.Conflict && request.Split(' ')[0] is "POST" or "DELETE");

    private Snapshot Look() => new(
        _start, _kinds.Append("events").SelectMany(Cluster.ListAll).Where(o => o.Kind != "Event" || o.Root.Text("reason") != _chance),
        _names);

    private void Note(string title)
    {
        Snapshot now = Look();
        _text.Append("# ").Append(title).Append('\n').AppendJoin("", now.Since(_last).Select(static l => l + "\n"));
        _states.AddRange(["# " + title, .. now.Essence()]);
        _last = now;
    }
}
