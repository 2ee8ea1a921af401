using Kapell.Control.Tests.Bench;
using Kapell.Controllers.DaemonSets;
using Kapell.Controllers.Deployments;
using Kapell.Controllers.ReplicaSets;
using Kapell.Controllers.StatefulSets;

namespace Kapell.Control.Tests.Controllers;

/// <summary>Tests the workload controllers.</summary>
public sealed class WorkloadTests
{
    private const string Template = "{metadata: {labels: {app: web}}, spec: {containers: [{name: a, image: a}]}}";

    [Theory]
    [Troubles]
    public void Replication_controllers(Trouble trouble) => Story.Tell(trouble, "replicationcontrollers pods",
        [ReplicaSetController.CreateForReplicationControllers], static story => story
        .Then("two pods are wanted", static c => c.Create(
            $"{{apiVersion: v1, kind: ReplicationController, metadata: {{name: web}}, spec: {{replicas: 2, template: {Template}}}}}"))
        .Then("they run", static c => c.RunPods())
        .Then("none is wanted", static c => c.Change("replicationcontrollers/web", "{spec: {replicas: 0}}")));

    [Theory]
    [Troubles]
    public void ReplicaSets(Trouble trouble) => Story.Tell(trouble, "replicasets pods", [ReplicaSetController.Create], static story => story
        .Then("a set wants two pods",
            static c => c.Create($"{{apiVersion: apps/v1, kind: ReplicaSet, metadata: {{name: web}}, spec: {{replicas: 2, minReadySeconds: "
                + $"10, selector: {{matchLabels: {{app: web}}}}, template: {Template}}}}}"))
        .Then("its pods run", TimeSpan.FromSeconds(5), static c => c.RunPods())
        .Then("and have been ready for long enough", static _ => { })
        .Then("a pod without an owner has its labels",
            static c => c.Create("{apiVersion: v1, kind: Pod, metadata: {name: stray, labels: {app: web}}, spec: {containers: [{name: a, "
                + "image: a}]}}"))
        .Then("three are wanted, and one loses its label", static c =>
        {
            c.Change("pods/" + c.List("pods")[0].Name, "{metadata: {labels: {app: other}}}");
            c.Change("replicasets/web", "{spec: {replicas: 3}}");
        })
        .Then("none are wanted", static c => c.Change("replicasets/web", "{spec: {replicas: 0}}"))
        .Then("the kubelet ends them", static c => c.RunPods()));

    [Theory]
    [Troubles]
    public void Deployments(Trouble trouble) =>
    Story.Tell(trouble, "deployments replicasets pods", [DeploymentController.Create, ReplicaSetController.Create], static story => story
        .Then("a deployment wants four pods",
            static c => c.Create($"{{apiVersion: apps/v1, kind: Deployment, metadata: {{name: web, annotations: {{a: b}}}}, spec: "
                + $"{{replicas: 4, revisionHistoryLimit: 1, selector: {{matchLabels: {{app: web}}}}, template: {Template}}}}}"))
        .Then("its pods run", static c => c.RunPods())
        .Then("it gets another image",
            static c => c.Change("deployments/web", "{spec: {template: {spec: {containers: [{name: a, image: b}]}}}}"))
        .Then("the first new pods run", static c => c.RunPods())
        .Then("the next ones", static c => c.RunPods())
        .Then("it is scaled in the middle of the rollout", static c => c.Change("deployments/web", "{spec: {replicas: 8}}"))
        .Then("more run", static c => c.RunPods())
        .Then("and more", static c => c.RunPods())
        .Then("and all", static c => c.RunPods())
        .Then("it is paused and changed",
            static c => c.Change("deployments/web",
                "{spec: {paused: true, replicas: 1, template: {spec: {containers: [{name: a, image: c}]}}}}"))
        .Then("it goes on, and its pods never run",
            static c => c.Change("deployments/web", "{spec: {paused: false, progressDeadlineSeconds: 60}}"))
        .Then("its deadline passes", TimeSpan.FromMinutes(2), static _ => { })
        .Then("it goes back to the first image",
            static c => c.Change("deployments/web", "{spec: {template: {spec: {containers: [{name: a, image: a}]}}}}"))
        .Then("which runs", static c => c.RunPods())
        .Then("and old sets go", static c => c.RunPods()));

    [Theory]
    [Troubles]
    public void Recreated_deployments(Trouble trouble) =>
    Story.Tell(trouble, "deployments replicasets pods", [DeploymentController.Create, ReplicaSetController.Create], static story => story
        .Then("a deployment of one pod",
            static c => c.Create($"{{apiVersion: apps/v1, kind: Deployment, metadata: {{name: web}}, spec: {{strategy: {{type: Recreate}}, "
                + $"selector: {{matchLabels: {{app: web}}}}, template: {Template}}}}}"))
        .Then("its pod runs", static c => c.RunPods())
        .Then("it changes: the old pod must end first",
            static c => c.Change("deployments/web", "{spec: {template: {spec: {containers: [{name: a, image: b}]}}}}"))
        .Then("the old pod has ended", static c => c.RunPods())
        .Then("the new one runs", static c => c.RunPods()));

    [Theory]
    [Troubles]
    public void StatefulSets(Trouble trouble) =>
    Story.Tell(trouble, "statefulsets pods persistentvolumeclaims controllerrevisions", [StatefulSetController.Create],
        static story => story
        .Then("a set wants two pods with a volume each",
            static c => c.Create($"{{apiVersion: apps/v1, kind: StatefulSet, metadata: {{name: db}}, spec: {{replicas: 2, serviceName: db, "
                + $"persistentVolumeClaimRetentionPolicy: {{whenScaled: Delete, whenDeleted: Retain}}, selector: {{matchLabels: {{app: "
                + $"web}}}}, template: {Template}, volumeClaimTemplates: [{{metadata: {{name: data}}, spec: {{accessModes: "
                + $"[ReadWriteOnce], resources: {{requests: {{storage: 1Gi}}}}}}}}]}}}}"))
        .Then("the first runs, so the second is made", static c => c.RunPods())
        .Then("the second runs", static c => c.RunPods())
        .Then("another image: from the last to the first",
            static c => c.Change("statefulsets/db", "{spec: {template: {spec: {containers: [{name: a, image: b}]}}}}"))
        .Then("the last ends", static c => c.RunPods())
        .Then("and runs again", static c => c.RunPods())
        .Then("the first ends", static c => c.RunPods())
        .Then("and runs again, all are new", static c => c.RunPods())
        .Then("a pod has ended by itself", static c => c.SetStatus("pods/db-0", "{phase: Succeeded}"))
        .Then("and is made again", static c => c.RunPods())
        .Then("one is enough", static c =>
        {
            c.RunPods();
            c.Change("statefulsets/db", "{spec: {replicas: 1}}");
        })
        .Then("the last is gone", static c => c.RunPods()));

    [Theory]
    [Troubles]
    public void DaemonSets(Trouble trouble) =>
    Story.Tell(trouble, "daemonsets pods controllerrevisions", [DaemonSetController.Create], static story => story
        .Then("three nodes, one of them tainted, one of another kind", static c =>
        {
            c.AddNode("n1", "{disk: ssd}");
            c.AddNode("n2", "{disk: ssd}");
            c.Change("nodes/n2", "{spec: {taints: [{key: a, effect: NoSchedule}]}}");
            c.AddNode("n3");
            c.Create("""
                apiVersion: apps/v1
                kind: DaemonSet
                metadata: {name: agent}
                spec:
                  selector: {matchLabels: {app: web}}
                  template: {metadata: {labels: {app: web}}, spec: {nodeSelector: {disk: ssd}, containers: [{name: a, image: a}]}}
                """);
        })
        .Then("its pods run", static c => c.RunPods())
        .Then("the taint is gone", static c => c.Change("nodes/n2", "{spec: {taints: null}}"))
        .Then("the new pod runs", static c => c.RunPods())
        .Then("another image: one node after the other",
            static c => c.Change("daemonsets/agent", "{spec: {template: {spec: {containers: [{name: a, image: b}]}}}}"))
        .Then("the first old pod has ended", static c => c.RunPods())
        .Then("its successor runs", static c => c.RunPods())
        .Then("the second has ended", static c => c.RunPods())
        .Then("all are new", static c => c.RunPods())
        .Then("a node goes, another becomes unfit", static c =>
        {
            c.Delete("nodes/n2");
            c.Change("nodes/n1", "{metadata: {labels: {disk: hdd}}}");
        }));
}
