using System.Globalization;
using Kapell.Core.Pods;
using Kapell.Machinery;

namespace Kapell.Control.Tests.Invariants;

/// <summary>A StatefulSet whose claims are deleted with a scale-down is scaled and updated, while its pods fail.</summary>
internal sealed class StatefulSetScenario(SeededRun run) : IScenario
{
    private const string Availability = "a StatefulSet keeps maxUnavailable";
    private const string OnePod = "an ordinal has one pod";
    private const string ClaimKept = "a StatefulSet's claim is deleted only after its pod was scaled away";
    private readonly int _maxUnavailable = run.Pick(1, 1, 2);
    private readonly HashSet<int> _scaledAway = []; // the ordinals whose claims may be deleted
    private List<int> _replicasSinceRest = [4];

    public string[] Controllers => ["statefulset", "garbagecollector", "pvc-protection"];

    public string[] Resources => ["statefulsets", "controllerrevisions", "persistentvolumeclaims", "pods"];

    public string[] Invariants => [Availability, OnePod, ClaimKept];

    public void Start() => run.Create("statefulsets", "a",
        $"{{spec: {{replicas: {_replicasSinceRest[^1]}, podManagementPolicy: {run.Pick("OrderedReady", "Parallel")}, "
        + $"updateStrategy: {{rollingUpdate: {{maxUnavailable: {_maxUnavailable}}}}}, {Kubelets.Template("v1")}, "
        + $"persistentVolumeClaimRetentionPolicy: {{whenScaled: Delete, whenDeleted: {run.Pick("Retain", "Delete")}}}, "
        + "selector: {matchLabels: {app: a}}, volumeClaimTemplates: "
        + "[{metadata: {name: d}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}]}}");

    public void Act()
    {
        switch (run.Random.NextInt(0, 10))
        {
            case 0:
                run.Patch("statefulsets", "a", $"{{spec: {{{Kubelets.Template(run.Pick("v1", "v2", "v3"))}}}}}");
                break;
            case 1 or 2:
                int replicas = run.Random.NextInt(1, 5);
                _scaledAway.UnionWith(Enumerable.Range(0, _replicasSinceRest[^1]).Skip(replicas));
                _replicasSinceRest.Add(replicas);
                run.Patch("statefulsets", "a", $"{{spec: {{replicas: {replicas}, {run.Pick("", "", Kubelets.Template("v4"))}}}}}");
                break;
            case 3:
                run.Kubelets.Mishap();
                break;
            default:
                run.Kubelets.Work();
                break;
        }
    }

    public void Check(StoreWrite write)
    {
        KubeObject o = write.Object;
        if (write.CreatesPod)
        {
            IEnumerable<KubeObject> others = run.All("pods").Concat(run.Kubelets.Running.Values).Where(p => p.Uid != o.Uid);
            run.Require(OnePod, others.All(p => p.Spec.Text("hostname") != o.Spec.Text("hostname")), $"{o.Name} still runs");
        }

        if (write is { Resource: "persistentvolumeclaims", BeginsDeletion: true })
        {
            bool isUsed = run.All("pods").Any(p => PodReferences.ClaimsOf(p).Contains(o.Name));
            run.Require(ClaimKept, !isUsed && _scaledAway.Contains(Ordinal(o)), $"{o.Name}, used: {isUsed}");
        }

        int kept = _replicasSinceRest.Min();
        if (run.Kubelets.IsDisruption(write) && Ordinal(o) < kept)
        {
            int available = run.Kubelets.Available.Count(p => Ordinal(p) < kept) + run.Kubelets.LostSinceRest;
            run.Require(Availability, available >= kept - _maxUnavailable, $"{available} of {kept} pods are available");
        }
    }

    public void AtRest()
    {
        _replicasSinceRest = [_replicasSinceRest[^1]];

        // An ordered set takes a claim back only when its pod and all lower ones are available.
        _scaledAway.ExceptWith(
            Enumerable.Range(0, _replicasSinceRest[^1]).TakeWhile(n => StoreWrite.IsAvailable(run.Find("pods", $"a-{n}"))));
    }

    public void CheckEnd()
    {
        KubeObject set = run.All("statefulsets")[0];
        string[] counters = ["replicas", "updatedReplicas", "availableReplicas"];
        run.Require("a StatefulSet's rollout ends", counters.All(c => set.Status.Long(c) == _replicasSinceRest[^1]), set.Status.ToString());
    }

    private static int Ordinal(KubeObject o) => int.Parse(o.Name.Split('-')[^1], CultureInfo.InvariantCulture);
}
