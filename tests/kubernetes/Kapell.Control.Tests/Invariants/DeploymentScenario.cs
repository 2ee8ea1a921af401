using Kapell.Machinery;

namespace Kapell.Control.Tests.Invariants;

/// <summary>A Deployment is scaled and updated, also in one write, while its pods fail.</summary>
internal sealed class DeploymentScenario(SeededRun run) : IScenario
{
    private const string Availability = "a Deployment keeps maxUnavailable";
    private const string Surge = "a Deployment keeps maxSurge";
    private const string Desired = "deployment.kubernetes.io/desired-replicas";
    private readonly (int Surge, int Unavailable) _max = run.Pick((1, 0), (0, 1), (1, 1), (2, 1));
    private List<int> _replicasSinceRest = [6];
    private bool _scaledProportionally; // proportional scaling ignores readiness, upstream too

    public string[] Controllers => ["deployment", "replicaset"];

    public string[] Resources => ["deployments", "replicasets", "pods"];

    public string[] Invariants => [Availability, Surge];

    public void Start() => run.Create("deployments", "a",
        $"{{spec: {{replicas: {_replicasSinceRest[^1]}, revisionHistoryLimit: 1, selector: {{matchLabels: {{app: a}}}}, "
        + $"strategy: {{rollingUpdate: {{maxSurge: {_max.Surge}, maxUnavailable: {_max.Unavailable}}}}}, {Kubelets.Template("v1")}}}}}");

    public void Act()
    {
        string template = Kubelets.Template(run.Pick("v1", "v2", "v3", "bad"));
        switch (run.Random.NextInt(0, 10))
        {
            case 0:
                Edit(_replicasSinceRest[^1], template);
                break;
            case 1:
                Edit(run.Random.NextInt(2, 8), "");
                break;
            case 2:
                Edit(run.Random.NextInt(2, 8), template);
                break;
            case 4:
                run.Kubelets.Mishap();
                break;
            case 5:
                // The bounds are tightest when a rollout begins with one complete ReplicaSet.
                run.RunPodsToEnd();
                run.Faults.RefuseStatus(run.Pick("replicasets", "replicasets", "deployments"));
                Edit(run.Random.NextInt(2, 8), template);
                break;
            default:
                run.Kubelets.Work();
                break;
        }
    }

    public void Check(StoreWrite write)
    {
        if (write is { Resource: "replicasets", After: { } set })
        {
            KubeObject[] others = Array.FindAll(run.All("replicasets"), s => s != set && Size(s) > 0);
            bool isRescaled = Size(write.Before) > 0 && write.Before!.Annotations[Desired] != set.Annotations[Desired];
            _scaledProportionally |= isRescaled && others.Length > 0;
            if (Size(set) > Size(write.Before) && !_scaledProportionally)
            {
                long total = others.Sum(Size) + Size(set);
                run.Require(Surge, total <= _replicasSinceRest.Max() + _max.Surge, $"{total} replicas with {_max}");
            }
        }

        if (run.Kubelets.IsDisruption(write) && !_scaledProportionally)
        {
            int available = run.Kubelets.Available.Length + run.Kubelets.LostSinceRest;
            int needed = _replicasSinceRest.Min() - _max.Unavailable;
            run.Require(Availability, available >= needed, $"{available} pods are available, and {needed} must be");
        }
    }

    public void AtRest()
    {
        _replicasSinceRest = [_replicasSinceRest[^1]];
        _scaledProportionally = false;
    }

    public void CheckEnd()
    {
        Edit(3, Kubelets.Template("v1"));
        run.RunPodsToEnd();
        string images = string.Join(' ', run.Kubelets.Running.Values.Select(Kubelets.ImageOf));
        run.Require("a Deployment's rollout ends", images == "v1 v1 v1", images);
    }

    private static long Size(KubeObject? set) => set?.Spec.Long("replicas") ?? 0;

    private void Edit(int replicas, string template)
    {
        _replicasSinceRest.Add(replicas);
        run.Patch("deployments", "a", $"{{spec: {{replicas: {replicas}, {template}}}}}");
    }
}
