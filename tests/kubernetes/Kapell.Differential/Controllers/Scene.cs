using System.Diagnostics;
using System.Text.Json.Nodes;
using Kapell.Machinery;

namespace Kapell.Differential.Controllers;

/// <summary>The objects of one scenario in one cluster, as its watches have reported them. Thread-safe.</summary>
internal sealed class Scene(string ns)
{
    private readonly Lock _gate = new(); // guards the fields below
    private readonly Dictionary<string, KubeObject> _objects = []; // by UID
    private readonly Dictionary<string, string> _deleted = []; // the titles of pods, claims and volumes, by UID
    private readonly HashSet<string> _events = [];
    private readonly Portraits _portraits = new(ns);
    private long _changedAt = Stopwatch.GetTimestamp();
    private int _answer;

    public string Namespace => ns;

    /// <summary>The time since the last step or change.</summary>
    public TimeSpan Quiet => Stopwatch.GetElapsedTime(Interlocked.Read(ref _changedAt));

    public void Notice(KubeObject o, bool isGone)
    {
        lock (_gate)
        {
            if (o.Kind == "Event")
            {
                _events.Add($"{o.Root.Get("involvedObject").Text("kind")}/{o.Root.Text("type")}/{o.Root.Text("reason")}");
                return;
            }

            _portraits.Learn(o);
            _objects[o.Uid] = o;
            if (isGone)
            {
                _objects.Remove(o.Uid);
            }

            if ((isGone || o.IsDeleting) && o.Kind is "Pod" or "PersistentVolumeClaim" or "PersistentVolume")
            {
                _deleted[o.Uid] = _portraits.TitleOf(o);
            }

            _changedAt = Stopwatch.GetTimestamp();
        }
    }

    public void Answered(int code)
    {
        lock (_gate)
        {
            _answer = code;
            _changedAt = Stopwatch.GetTimestamp();
        }
    }

    /// <summary>Lists objects in an order that is the same in both clusters.</summary>
    public List<KubeObject> List(string kind)
    {
        lock (_gate)
        {
            return
            [
                .. _objects.Values.Where(o => o.Kind == kind)
                    .OrderBy(o => _portraits.TitleOf(o) + _portraits.Of(o).ToJsonString(), StringComparer.Ordinal)
                    .ThenBy(static o => o.Metadata.Text("creationTimestamp"), StringComparer.Ordinal),
            ];
        }
    }

    /// <summary>The objects, the last step's answer, and how many pods, claims and volumes of each title were ever deleted.</summary>
    public JsonObject State(bool withEvents)
    {
        lock (_gate)
        {
            JsonObject state = new() { ["answer"] = _answer };
            foreach (IGrouping<string, KubeObject> alike in Kind.All.SelectMany(kind => List(kind.Name)).GroupBy(_portraits.TitleOf))
            {
                state[alike.Key] = new JsonArray([.. alike.Select(_portraits.Of)]);
            }

            foreach ((string title, int count) in _deleted.Values.CountBy(static title => title))
            {
                state["deleted " + title] = count;
            }

            foreach (string reason in withEvents ? _events : [])
            {
                state["event " + reason] = true;
            }

            return state;
        }
    }
}
