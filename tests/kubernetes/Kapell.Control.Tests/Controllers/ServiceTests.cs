using Kapell.Control.Tests.Bench;
using Kapell.Controllers.Disruptions;
using Kapell.Controllers.Endpoints;
using Kapell.Controllers.Quotas;

namespace Kapell.Control.Tests.Controllers;

/// <summary>Tests the controllers for Services, PodDisruptionBudgets and ResourceQuotas.</summary>
public sealed class ServiceTests
{
    [Theory]
    [Troubles]
    public void Endpoints_of_services(Trouble trouble) =>
    Story.Tell(trouble, "endpointslices endpoints", [EndpointSliceController.Create, EndpointsController.Create], static story => story
        .Then("a service with two ports, and no pods", static c =>
        {
            c.AddNode("n1", "{topology.kubernetes.io/zone: z1}");
            c.Create("{apiVersion: v1, kind: Service, metadata: {name: web, labels: {a: b}}, spec: {selector: {app: web}, "
                + "trafficDistribution: PreferClose, ports: [{name: http, port: 80, targetPort: http}, {name: dns, port: 53, protocol: "
                + "UDP}]}}");
        })
        .Then("three pods: ready, not ready, of another app", static c =>
        {
            Pod(c, "p1", "web", "10.1.0.1", "True");
            Pod(c, "p2", "web", "10.1.0.2", "False");
            Pod(c, "p3", "other", "10.1.0.3", "True");
        })
        .Then("the second is ready, the third changes sides", static c =>
        {
            c.SetStatus("pods/p2", "{conditions: [{type: Ready, status: 'True'}]}");
            c.Change("pods/p3", "{metadata: {labels: {app: web}}}");
        })
        .Then("one ends slowly, one has failed", static c =>
        {
            c.Delete("pods/p1");
            c.SetStatus("pods/p2", "{phase: Failed}");
        })
        .Then("all addresses are wanted, ready or not", static c => c.Change("services/web", "{spec: {publishNotReadyAddresses: true}}"))
        .Then("the service selects nothing any more", static c => c.Change("services/web", "{spec: {selector: null}}")));

    [Theory]
    [Troubles]
    public void Mirrored_endpoints(Trouble trouble) =>
    Story.Tell(trouble, "endpointslices", [EndpointSliceMirroringController.Create], static story => story
        .Then("a service without a selector, and addresses of both families", static c =>
        {
            c.Create("{apiVersion: v1, kind: Service, metadata: {name: db}, spec: {ports: [{port: 5432}]}}");
            c.Create("{apiVersion: v1, kind: Endpoints, metadata: {name: db, labels: {a: b}, annotations: {c: d}}, subsets: [{addresses: "
                + "[{ip: 192.0.2.1, hostname: one}, {ip: '2001:db8::1'}], notReadyAddresses: [{ip: 192.0.2.2}], ports: [{port: 5432}]}]}");
        })
        .Then("an address less", static c => c.Change("endpoints/db", "{subsets: [{addresses: [{ip: 192.0.2.1}], ports: [{port: 5432}]}]}"))
        .Then("the service gets a selector", static c => c.Change("services/db", "{spec: {selector: {app: db}}}"))
        .Then("and loses it, and the endpoints go", static c =>
        {
            c.Change("services/db", "{spec: {selector: null}}");
            c.Delete("endpoints/db");
        }));

    [Theory]
    [Troubles]
    public void Disruption_budgets(Trouble trouble) =>
    Story.Tell(trouble, "poddisruptionbudgets", [DisruptionController.Create], static story => story
        .Then("budgets in numbers and percent for a set of four", static c =>
        {
            c.Create("{apiVersion: apps/v1, kind: ReplicaSet, metadata: {name: web}, spec: {replicas: 4, selector: {matchLabels: {app: "
                + "web}}, template: {metadata: {labels: {app: web}}, spec: {containers: [{name: a, image: a}]}}}}");
            string uid = c.Get("replicasets/web").Uid;
            for (int i = 0; i < 4; i++)
            {
                c.Create($"{{apiVersion: v1, kind: Pod, metadata: {{name: p{i}, labels: {{app: web}}, ownerReferences: [{{apiVersion: "
                    + $"apps/v1, kind: ReplicaSet, name: web, uid: {uid}, controller: true}}]}}, spec: {{containers: [{{name: a, image: "
                    + $"a}}]}}}}");
            }

            c.Create("{apiVersion: policy/v1, kind: PodDisruptionBudget, metadata: {name: least}, spec: {minAvailable: 3, selector: "
                + "{matchLabels: {app: web}}}}");
            c.Create("{apiVersion: policy/v1, kind: PodDisruptionBudget, metadata: {name: most}, spec: {maxUnavailable: 25%, selector: "
                + "{matchLabels: {app: other}}}}");
            c.Create("{apiVersion: policy/v1, kind: PodDisruptionBudget, metadata: {name: share}, spec: {minAvailable: 50%, selector: "
                + "{matchLabels: {app: web}}}}");
        })
        .Then("the pods run", static c => c.RunPods())
        .Then("one goes; the other label gets a pod without an owner", static c =>
        {
            c.Delete("pods/p0");
            c.Create("{apiVersion: v1, kind: Pod, metadata: {name: alone, labels: {app: other}}, spec: {containers: [{name: a, image: "
                + "a}]}}");
        })
        .Then("the set wants eight", static c => c.Change("replicasets/web", "{spec: {replicas: 8}}"))
        .Then("an eviction was granted and never carried out", TimeSpan.FromMinutes(3),
            static c => c.SetStatus("poddisruptionbudgets/share", $"{{disruptedPods: {{p1: '{c.Now}'}}}}")));

    [Theory]
    [Troubles]
    public void Resource_quotas(Trouble trouble) =>
    Story.Tell(trouble, "resourcequotas", [ResourceQuotaController.Create], static story => story
        .Then("quotas for pods, services and config maps", static c =>
        {
            c.Create("{apiVersion: v1, kind: ResourceQuota, metadata: {name: all}, spec: {hard: {pods: 3, requests.cpu: 2, services: 2, "
                + "count/configmaps: 5, requests.storage: 10Gi}}}");
            c.Create("{apiVersion: v1, kind: ResourceQuota, metadata: {name: best}, spec: {hard: {pods: 2}, scopes: [BestEffort]}}");
        })
        .Then("they are used", static c =>
        {
            c.Create("{apiVersion: v1, kind: Pod, metadata: {name: p1}, spec: {containers: [{name: a, image: a, resources: {requests: "
                + "{cpu: 500m}}}]}}");
            c.Create("{apiVersion: v1, kind: Service, metadata: {name: s1}, spec: {ports: [{port: 80}]}}");
            c.Create("{apiVersion: v1, kind: ConfigMap, metadata: {name: m1}}");
            c.Create("{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: c1}, spec: {accessModes: [ReadWriteOnce], resources: "
                + "{requests: {storage: 1Gi}}}}");
        })
        .Then("the pod has ended, a config map is gone", static c =>
        {
            c.SetStatus("pods/p1", "{phase: Succeeded}");
            c.Delete("configmaps/m1");
        })
        .Then("another limit", static c => c.Change("resourcequotas/all", "{spec: {hard: {pods: 9, services: null}}}")));

    private static void Pod(FakeCluster cluster, string name, string app, string ip, string ready)
    {
        cluster.Create($"{{apiVersion: v1, kind: Pod, metadata: {{name: {name}, labels: {{app: {app}}}}}, spec: {{nodeName: n1, hostname: "
            + $"{name}, subdomain: web, containers: [{{name: a, image: a, ports: [{{name: http, containerPort: 8080}}]}}]}}}}");
        cluster.SetStatus("pods/" + name,
            $"{{phase: Running, podIP: {ip}, podIPs: [{{ip: {ip}}}], conditions: [{{type: Ready, status: '{ready}'}}]}}");
    }
}
