using System.Runtime.CompilerServices;
using System.Text;
using Kapell.Controllers.Running;
using Kapell.Machinery;

namespace Kapell.Control.Tests.Bench;

/// <summary>What goes wrong all through a story.</summary>
public enum Trouble
{
    /// <summary>Nothing.</summary>
    None,

    /// <summary>Each change is refused once, because somebody else was faster.</summary>
    Conflict,

    /// <summary>Each change fails once: one with an error of the server, the next because the connection breaks.</summary>
    Error,

    /// <summary>Each change is made, but the first time its answer is lost.</summary>
    LostAnswer,

    /// <summary>All watches break just after something happened, and again a second later.</summary>
    BrokenWatch,

    /// <summary>All caches are five seconds behind.</summary>
    LateCache,
}

/// <summary>
/// Steps of a user, and the cluster after each of them. Without trouble the text of all steps must be the approved one. With trouble the
/// cluster must come to the same state, only later and with other events.
/// </summary>
internal sealed class Story
{
    private static readonly Dictionary<string, string[]> Good = []; // the states of stories that were told without trouble
    private static readonly TimeSpan Late = TimeSpan.FromSeconds(5);
    private readonly Trouble _trouble;
    private readonly StringBuilder _text = new();
    private readonly DateTimeOffset _start;
    private readonly string[] _kinds;
    private readonly string _chance;
    private readonly HashSet<string> _failed = []; // since the last step
    private readonly Dictionary<string, string> _names = new(StringComparer.Ordinal);
    private readonly List<string> _states = []; // after each step, for comparisons with trouble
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

    /// <summary>Runs a story and compares it with the approved one, which has the name of the test.</summary>
    /// <param name="kinds">What the story shows, in plurals; events are always shown.</param>
    /// <param name="chance">The reason of events that come or not, as one watch is faster than another: they are left out.</param>
    /// <param name="server">Another than the usual one.</param>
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

    /// <summary>Does something, lets half a minute pass, and notes what is different then.</summary>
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

    // A server refuses neither a new object nor the deletion of an old one because of a change by somebody else.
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
