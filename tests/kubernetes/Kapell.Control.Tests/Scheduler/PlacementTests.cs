using System.Text;
using Kapell.Base;
using Kapell.Control.Tests.Bench;
using Kapell.Controllers.Running;
using Kapell.Machinery;
using Kapell.Scheduler;
using Kapell.Scheduler.Configuration;
using Kapell.Scheduler.Framework;

namespace Kapell.Control.Tests.Scheduler;

/// <summary>Tests how scheduler plugins filter and score nodes, and how the scheduler handles pods.</summary>
public sealed class PlacementTests
{
    private const string Plain = "containers: [{name: a, image: a}]";

    private static readonly (string Title, string Spec)[] Pods =
    [
        ("anywhere", Plain),
        ("much CPU", "containers: [{name: a, image: a, resources: {requests: {cpu: 3}}}]"),
        ("too much of everything",
            "containers: [{name: a, image: a, resources: {requests: {cpu: 30, memory: 1Ti, a.example/gpu: 1}, limits: {a.example/gpu: "
                + "1}}}]"),
        ("an init container that needs more",
            "initContainers: [{name: i, image: a, resources: {requests: {cpu: 3}}}], containers: [{name: a, image: a, resources: "
                + "{requests: {memory: 1Gi}}}]"),
        ("a label of nodes", "nodeSelector: {disk: ssd}, " + Plain),
        ("one node by name", "nodeName: n2, " + Plain),
        ("some nodes, and rather one of them",
            "affinity: {nodeAffinity: {requiredDuringSchedulingIgnoredDuringExecution: {nodeSelectorTerms: [{matchExpressions: [{key: "
                + "zone, operator: NotIn, values: [c]}, {key: rank, operator: Gt, values: ['1']}]}, {matchFields: [{key: metadata.name, "
                + "operator: In, values: [n1]}]}]}, preferredDuringSchedulingIgnoredDuringExecution: [{weight: 30, preference: "
                + "{matchExpressions: [{key: disk, operator: Exists}]}}]}}, " + Plain),
        ("tolerates a taint", "tolerations: [{key: dedicated, value: db, effect: NoSchedule}], " + Plain),
        ("tolerates everything", "tolerations: [{operator: Exists}], " + Plain),
        ("a port that is taken", "containers: [{name: a, image: a, ports: [{containerPort: 80, hostPort: 80}]}]"),
        ("a port of another address",
            "containers: [{name: a, image: a, ports: [{containerPort: 80, hostPort: 80, hostIP: 127.0.0.2, protocol: UDP}]}]"),
        ("beside the database", "affinity: {podAffinity: {requiredDuringSchedulingIgnoredDuringExecution: [{topologyKey: zone, "
            + "labelSelector: {matchLabels: {app: db}}}]}}, " + Plain),
        ("rather beside the database",
            "affinity: {podAffinity: {preferredDuringSchedulingIgnoredDuringExecution: [{weight: 50, podAffinityTerm: {topologyKey: zone, "
                + "labelSelector: {matchLabels: {app: db}}}}]}}, " + Plain),
        ("away from its like", "affinity: {podAntiAffinity: {requiredDuringSchedulingIgnoredDuringExecution: [{topologyKey: "
            + "kubernetes.io/hostname, labelSelector: {matchLabels: {app: web}}}]}}, " + Plain),
        ("spread over zones", "topologySpreadConstraints: [{maxSkew: 1, topologyKey: zone, whenUnsatisfiable: DoNotSchedule, "
            + "labelSelector: {matchLabels: {app: web}}}], " + Plain),
        ("rather spread over nodes",
            "topologySpreadConstraints: [{maxSkew: 1, topologyKey: kubernetes.io/hostname, whenUnsatisfiable: ScheduleAnyway, "
                + "labelSelector: {matchLabels: {app: web}}}], " + Plain),
        ("an image that is there", "containers: [{name: a, image: big}]"),
        ("a volume of a zone", "volumes: [{name: v, persistentVolumeClaim: {claimName: bound}}], " + Plain),
        ("a claim that nobody has made", "volumes: [{name: v, persistentVolumeClaim: {claimName: none}}], " + Plain),
        ("a claim that waits for its pod", "volumes: [{name: v, persistentVolumeClaim: {claimName: waits}}], " + Plain),
    ];

    [Fact]
    public void Plugins_judge_each_node()
    {
        using FakeCluster cluster = new();
        cluster.AddNode("n1", "{kubernetes.io/hostname: n1, zone: a, disk: ssd, rank: '1'}");
        cluster.AddNode("n2", "{kubernetes.io/hostname: n2, zone: a, rank: '2'}");
        cluster.AddNode("n3", "{kubernetes.io/hostname: n3, zone: b, disk: ssd, rank: '3'}");
        cluster.AddNode("n4", "{kubernetes.io/hostname: n4, zone: c, rank: '4'}");
        cluster.AddNode("n5", "{kubernetes.io/hostname: n5, zone: c}");
        cluster.Change("nodes/n4",
            "{spec: {taints: [{key: dedicated, value: db, effect: NoSchedule}, {key: soft, effect: PreferNoSchedule}]}}");
        cluster.Change("nodes/n5", "{spec: {unschedulable: true}}");
        cluster.SetStatus("nodes/n3", "{images: [{names: ['big:latest'], sizeBytes: 800000000}]}");
        Running(cluster, "web", "n1",
            "{name: a, image: a, ports: [{containerPort: 80, hostPort: 80}], resources: {requests: {cpu: 1500m, memory: 1Gi}}}");
        Running(cluster, "web", "n2", "{name: a, image: a}");
        Running(cluster, "db", "n3", "{name: a, image: a, resources: {requests: {cpu: 500m, memory: 4Gi}}}");
        cluster.Create("{apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: {name: late}, provisioner: a.example, "
            + "volumeBindingMode: WaitForFirstConsumer, allowedTopologies: [{matchLabelExpressions: [{key: zone, values: [b]}]}]}");
        cluster.Create("{apiVersion: v1, kind: PersistentVolume, metadata: {name: pv}, spec: {capacity: {storage: 1Gi}, accessModes: "
            + "[ReadWriteOnce], hostPath: {path: /a}, nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: zone, "
            + "operator: In, values: [a]}]}]}}}}");
        cluster.Create("{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: bound, annotations: "
            + "{pv.kubernetes.io/bind-completed: 'yes'}}, spec: {volumeName: pv, storageClassName: '', accessModes: [ReadWriteOnce], "
            + "resources: {requests: {storage: 1Gi}}}}");
        cluster.Create("{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: waits}, spec: {storageClassName: late, accessModes: "
            + "[ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}");
        StringBuilder text = new();
        foreach ((string title, string spec) in Pods)
        {
            KubeObject pod = cluster.Create(
                $"{{apiVersion: v1, kind: Pod, metadata: {{name: new, labels: {{app: web}}}}, spec: {{{spec}}}}}");
            IReadOnlyList<NodeVerdict> verdicts = cluster.Ask(
                () => PlacementReport.OfAsync(cluster.Client, pod, cluster.Time, CancellationToken.None));
            text.Append("# ").Append(title).Append('\n');
            foreach (NodeVerdict verdict in verdicts.OrderBy(static v => v.Node, StringComparer.Ordinal))
            {
                text.Append(verdict.Node).Append(' ')
                    .Append(verdict.IsFit ? string.Join(' ', verdict.Scores.Select(static s => $"{s.Plugin}={s.Points}"))
                        : $"{verdict.Filter}: {string.Join(", ", verdict.Reasons)}").Append('\n');
            }

            cluster.Delete("pods/new", "{gracePeriodSeconds: 0}");
        }

        Approved.Check("Placement", text.ToString());
    }

    [Theory]
    [Troubles]
    public void Scheduling(Trouble trouble) => Story.Tell(trouble, "pods", [static c => new Scheduler(c)], static story => story
        .Then("a pod, and no node", static c => c.Create(Pod("early", "1", "containers")))
        .Then("a node comes", static c => c.AddNode("n1"))
        .Then("two more fit, one does not", static c =>
        {
            c.Create(Pod("second", "1500m", "containers"));
            c.Create(Pod("third", "1", "containers"));
            c.Create(Pod("fourth", "1", "containers"));
        })
        .Then("one of them ends", static c => c.SetStatus("pods/early", "{phase: Succeeded}"))
        .Then("an important pod drives others away", static c =>
        {
            c.Create("{apiVersion: scheduling.k8s.io/v1, kind: PriorityClass, metadata: {name: high}, value: 1000}");
            c.Create(Pod("important", "2", "priorityClassName: high, containers"));
        })
        .Then("they have ended", static c => c.RunPods())
        .Then("a pod with a gate", static c => c.Create(Pod("gated", "100m", "schedulingGates: [{name: a.example/wait}], containers")))
        .Then("which opens", static c => c.Change("pods/gated", "{spec: {schedulingGates: null}}"))
        .Then("a label comes to the node that a pod wants", static c =>
        {
            c.Create(Pod("picky", "100m", "nodeSelector: {disk: ssd}, containers"));
            c.Pass(TimeSpan.FromSeconds(5));
            c.Change("nodes/n1", "{metadata: {labels: {disk: ssd}}}");
        }));

    private static string Pod(string name, string cpu, string spec) =>
        $"{{apiVersion: v1, kind: Pod, metadata: {{name: {name}}}, spec: {{{spec}: [{{name: a, image: a, resources: {{requests: {{cpu: "
            + $"{cpu}}}}}}}]}}}}";

    private static void Running(FakeCluster cluster, string app, string node, string container)
    {
        cluster.Create($"{{apiVersion: v1, kind: Pod, metadata: {{name: {app}-{node}, labels: {{app: {app}}}}}, spec: {{nodeName: {node}, "
            + $"containers: [{container}]}}}}");
        cluster.SetStatus($"pods/{app}-{node}", "{phase: Running}");
    }

    /// <summary>Runs the complete scheduler as one of the test cluster's controllers.</summary>
    private sealed class Scheduler(ControllerContext context) : IController
    {
        private static readonly SchedulerSettings Settings = SchedulerFile.Parse(
            [.. "apiVersion: kubescheduler.config.k8s.io/v1\nkind: KubeSchedulerConfiguration\n"u8
                + "leaderElection: {leaderElect: false}\n"u8]);

        public Task RunAsync(CancellationToken cancellation) =>
            SchedulerCommand.RunAsync(context.ClientFor("scheduler"), Settings, null, new Prng(1), context.Time, context.Logs,
                TextWriter.Null, cancellation);
    }
}
