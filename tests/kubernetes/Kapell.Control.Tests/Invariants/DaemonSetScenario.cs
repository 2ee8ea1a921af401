using Kapell.Control.Tests.Bench;
using Kapell.Controllers.Shared;
using Kapell.Machinery;

namespace Kapell.Control.Tests.Invariants;

/// <summary>A DaemonSet is updated with or without surge, while its pods fail.</summary>
internal sealed class DaemonSetScenario(SeededRun run) : IScenario
{
    private const string Availability = "a DaemonSet keeps maxUnavailable";
    private const string Surge = "a DaemonSet keeps maxSurge";
    private const int Nodes = 4;
    private readonly (int Surge, int Unavailable) _max = run.Pick((1, 0), (2, 0), (0, 1), (0, 2));
    private HashSet<string> _steadyNodes = []; // the nodes that have had an available pod ever since the last rest

    public string[] Controllers => ["daemonset"];

    public string[] Resources => ["daemonsets", "controllerrevisions", "pods"];

    public string[] Invariants => [Availability, Surge];

    public void Start()
    {
        for (int n = 0; n < Nodes; n++)
        {
            run.AddNode($"n{n}");
        }

        run.Create("daemonsets", "a", $"{{spec: {{selector: {{matchLabels: {{app: a}}}}, {Kubelets.Template("v1")}, "
            + $"updateStrategy: {{rollingUpdate: {{maxSurge: {_max.Surge}, maxUnavailable: {_max.Unavailable}}}}}}}}}");
    }

    public void Act()
    {
        switch (run.Random.NextInt(0, 8))
        {
            case 0 or 1:
                Update(run.Pick("v1", "v2", "v3", "bad"));
                break;
            case 2:
                run.Kubelets.Mishap();
                break;
            default:
                run.Kubelets.Work();
                break;
        }
    }

    public void Check(StoreWrite write)
    {
        _steadyNodes.IntersectWith(ServedNodes());
        if (run.Kubelets.IsDisruption(write))
        {
            HashSet<string> served = ServedNodes();
            bool hasRoom = served.Count + run.Kubelets.LostSinceRest >= Nodes - _max.Unavailable;
            bool isReplaced = served.Contains(write.Object.NodeName()) || (_max.Surge > 0 && run.Kubelets.LostSinceRest > 0);
            run.Require(Availability, hasRoom || isReplaced, $"{served.Count} nodes are served with {_max}");
        }

        if (write.CreatesPod && _max.Surge > 0 && _steadyNodes.Contains(FakeCluster.NodeOf(write.Object)))
        {
            int surging = _steadyNodes.Count(node => run.All("pods").Count(p => p.IsActive() && FakeCluster.NodeOf(p) == node) > 1);
            run.Require(Surge, surging <= _max.Surge + run.Kubelets.LostSinceRest, $"{surging} nodes surge with {_max}");
        }
    }

    public void AtRest() => _steadyNodes = ServedNodes();

    public void CheckEnd()
    {
        Update("v1");
        run.RunPodsToEnd();
        KubeObject[] pods = run.All("pods");
        bool isDone = pods.Length == Nodes && ServedNodes().Count == Nodes && pods.All(static p => Kubelets.ImageOf(p) == "v1");
        run.Require("a DaemonSet's rollout ends", isDone, string.Join(' ', pods.Select(Kubelets.ImageOf)));
    }

    private HashSet<string> ServedNodes() => [.. run.Kubelets.Available.Select(static p => p.NodeName())];

    private void Update(string image) => run.Patch("daemonsets", "a", $"{{spec: {{{Kubelets.Template(image)}}}}}");
}
