using Kapell.Control.Tests.Scripts;
using Kapell.Machinery;

namespace Kapell.Control.Tests.Invariants;

/// <summary>The pods of a ReplicaSet are evicted, while others fail and their disruption budget changes.</summary>
internal sealed class BudgetScenario(SeededRun run) : IScenario
{
    private const string Budget = "an eviction keeps the disruption budget";
    private const int Replicas = 5;
    private int _needed = 3; // needs no allowance for stale caches: evictions wait until a changed budget is observed
    private int _lostOtherwise;
    private string? _evicting;

    public string[] Controllers => ["disruption", "replicaset"];

    public string[] Resources => ["poddisruptionbudgets", "replicasets", "pods"];

    public string[] Invariants => [Budget];

    public void Start()
    {
        const string Selector = "selector: {matchLabels: {app: a}}";
        run.Create("replicasets", "a", $"{{spec: {{replicas: {Replicas}, {Selector}, {Kubelets.Template("v1")}}}}}");
        run.Create("poddisruptionbudgets", "a", $"{{spec: {{minAvailable: {_needed}, {Selector}}}}}");
    }

    public void Act()
    {
        switch (run.Random.NextInt(0, 10))
        {
            case 0:
                _needed = run.Random.NextInt(2, Replicas);
                run.Patch("poddisruptionbudgets", "a", run.Pick(
                    $"{{spec: {{minAvailable: {_needed}, maxUnavailable: null}}}}",
                    $"{{spec: {{minAvailable: '{100 * _needed / Replicas}%', maxUnavailable: null}}}}",
                    $"{{spec: {{minAvailable: null, maxUnavailable: {Replicas - _needed}}}}}"));
                break;
            case 1:
                run.Kubelets.Mishap();
                break;
            case > 3 when run.Kubelets.PickRunning() is { } pod:
                _evicting = pod.Uid;
                run.Send("POST", "pods", pod.Name, pod.Name + "/eviction",
                    Flow.Read($"{{apiVersion: policy/v1, kind: Eviction, metadata: {{name: {pod.Name}}}}}"));
                _evicting = null;
                break;
            default:
                run.Kubelets.Work();
                break;
        }
    }

    public void Check(StoreWrite write)
    {
        if (!write.EndsAvailability)
        {
            return;
        }

        if (write.Object.Uid != _evicting)
        {
            _lostOtherwise++;
            return;
        }

        int available = run.Kubelets.Available.Length + _lostOtherwise;
        run.Require(Budget, available >= _needed, $"{available} pods are available, and {_needed} must be");
    }

    public void AtRest() => _lostOtherwise = 0;

    public void CheckEnd()
    {
        long allowed = run.All("poddisruptionbudgets")[0].Status.Long("disruptionsAllowed");
        run.Require("a budget recovers", allowed == Replicas - _needed, $"{allowed} disruptions are allowed");
    }
}
