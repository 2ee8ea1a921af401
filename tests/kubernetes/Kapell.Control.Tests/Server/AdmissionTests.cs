using System.Text;
using Kapell.Control.Tests.Bench;
using Kapell.Machinery;

namespace Kapell.Control.Tests.Server;

/// <summary>Tests what the admission plugins admit, mutate and reject, against an approved file.</summary>
public sealed class AdmissionTests
{
    private static readonly Lazy<SharedServer> Whole = new(static () => new SharedServer(static o => o with
    {
        DisableAdmissionPlugins = [],
        EnableAdmissionPlugins = ["AlwaysPullImages", "DenyServiceExternalIPs", "PodNodeSelector", "PodTolerationRestriction"],
    }));

    [Fact]
    public void Plugins_mutate_and_reject_as_approved()
    {
        using FakeCluster cluster = new(Whole.Value, new Kapell.Controllers.Running.ControllerOptions());
        StringBuilder text = new();
        void Try(string title, string yaml, params string[] fields)
        {
            Answer answer = cluster.TryCreate(yaml);
            text.Append("# ").Append(title).Append('\n').Append(answer.Code).Append(' ');
            text.Append(answer.Code == 201 ? string.Join(' ', fields.Select(f => $"{f}={Field(answer.Taken(), f)}")) : answer.Message)
                .Append('\n');
        }

        const string Containers = "containers: [{name: a, image: a}]";
        Try("no service account yet", $"{{apiVersion: v1, kind: Pod, metadata: {{name: early}}, spec: {{{Containers}}}}}");
        cluster.Create("{apiVersion: v1, kind: ServiceAccount, metadata: {name: default}, imagePullSecrets: [{name: registry}]}");
        Try("account, token volume, tolerations, priority",
            $"{{apiVersion: v1, kind: Pod, metadata: {{name: plain}}, spec: {{{Containers}}}}}",
            "spec.serviceAccountName", "spec.imagePullSecrets", "spec.volumes", "spec.containers", "spec.tolerations", "spec.priority",
            "spec.preemptionPolicy");
        Try("no token wanted", $"{{apiVersion: v1, kind: Pod, metadata: {{name: tokenless}}, spec: {{automountServiceAccountToken: false, "
            + $"{Containers}}}}}", "spec.volumes", "spec.containers");
        Try("an unknown account",
            $"{{apiVersion: v1, kind: Pod, metadata: {{name: unknown}}, spec: {{serviceAccountName: nobody, {Containers}}}}}");
        Try("an unknown namespace", "{apiVersion: v1, kind: ConfigMap, metadata: {name: a, namespace: nowhere}}");

        cluster.Create("{apiVersion: scheduling.k8s.io/v1, kind: PriorityClass, metadata: {name: usual}, value: 7, globalDefault: true, "
            + "preemptionPolicy: Never}");
        Try("a default priority", $"{{apiVersion: v1, kind: Pod, metadata: {{name: usual}}, spec: {{{Containers}}}}}",
            "spec.priorityClassName", "spec.priority", "spec.preemptionPolicy");
        Try("an unknown priority class",
            $"{{apiVersion: v1, kind: Pod, metadata: {{name: high}}, spec: {{priorityClassName: none, {Containers}}}}}");
        Try("a priority that is not its class's",
            $"{{apiVersion: v1, kind: Pod, metadata: {{name: other}}, spec: {{priorityClassName: usual, priority: 8, {Containers}}}}}");

        cluster.Create("{apiVersion: v1, kind: LimitRange, metadata: {name: l}, spec: {limits: [{type: Container, default: {cpu: 500m}, "
            + "defaultRequest: {cpu: 100m}, min: {cpu: 50m}, max: {cpu: 1}, maxLimitRequestRatio: {cpu: 10}}, {type: Pod, max: {cpu: "
            + "1500m}}, {type: PersistentVolumeClaim, min: {storage: 1Gi}, max: {storage: 5Gi}}]}}");
        Try("default limits", $"{{apiVersion: v1, kind: Pod, metadata: {{name: limited}}, spec: {{{Containers}}}}}", "spec.containers",
            "metadata.annotations");
        Try("too little", "{apiVersion: v1, kind: Pod, metadata: {name: little}, spec: {containers: [{name: a, image: a, resources: "
            + "{requests: {cpu: 10m}, limits: {cpu: 20m}}}]}}");
        Try("too much", "{apiVersion: v1, kind: Pod, metadata: {name: much}, spec: {containers: [{name: a, image: a, resources: {requests: "
            + "{cpu: 2}, limits: {cpu: 2}}}]}}");
        Try("too much together",
            "{apiVersion: v1, kind: Pod, metadata: {name: both}, spec: {containers: [{name: a, image: a, resources: {limits: {cpu: 1}}}, "
                + "{name: b, image: b, resources: {limits: {cpu: 1}}}]}}");
        Try("too far apart", "{apiVersion: v1, kind: Pod, metadata: {name: apart}, spec: {containers: [{name: a, image: a, resources: "
            + "{requests: {cpu: 50m}, limits: {cpu: 1}}}]}}");
        Try("too small a claim",
            "{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: small}, spec: {accessModes: [ReadWriteOnce], resources: "
                + "{requests: {storage: 1Mi}}}}");

        cluster.Create("{apiVersion: v1, kind: ResourceQuota, metadata: {name: q}, spec: {hard: {configmaps: 1, services.nodeports: 0, "
            + "requests.memory: 1Gi}}}");
        cluster.SetStatus("resourcequotas/q",
            "{hard: {configmaps: 1, services.nodeports: 0, requests.memory: 1Gi}, used: {configmaps: 0, services.nodeports: 0, "
                + "requests.memory: 0}}");
        Try("within the quota", "{apiVersion: v1, kind: ConfigMap, metadata: {name: one}}", "metadata.name");
        Try("beyond the quota", "{apiVersion: v1, kind: ConfigMap, metadata: {name: two}}");
        Try("a quota that needs requests", $"{{apiVersion: v1, kind: Pod, metadata: {{name: silent}}, spec: {{{Containers}}}}}");
        Try("no node ports", "{apiVersion: v1, kind: Service, metadata: {name: open}, spec: {type: NodePort, ports: [{port: 80}]}}");
        text.Append("quota: ").Append(cluster.Get("resourcequotas/q").Status.GetRawText()).Append('\n');
        cluster.Delete("resourcequotas/q");

        cluster.Create("{apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: {name: fast, annotations: "
            + "{storageclass.kubernetes.io/is-default-class: 'true'}}, provisioner: a.example}");
        Try("a default storage class",
            "{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: classy}, spec: {accessModes: [ReadWriteOnce], resources: "
                + "{requests: {storage: 2Gi}}}}", "spec.storageClassName", "metadata.finalizers");
        cluster.Create("{apiVersion: networking.k8s.io/v1, kind: IngressClass, metadata: {name: edge, annotations: "
            + "{ingressclass.kubernetes.io/is-default-class: 'true'}}, spec: {controller: a.example/b}}");
        Try("a default ingress class",
            "{apiVersion: networking.k8s.io/v1, kind: Ingress, metadata: {name: in}, spec: {defaultBackend: {service: {name: a, port: "
                + "{number: 80}}}}}", "spec.ingressClassName");
        Try("external addresses",
            "{apiVersion: v1, kind: Service, metadata: {name: out}, spec: {externalIPs: [192.0.2.1], ports: [{port: 80}]}}");

        cluster.Create("{apiVersion: node.k8s.io/v1, kind: RuntimeClass, metadata: {name: vm}, handler: vm, overhead: {podFixed: {cpu: "
            + "100m}}, scheduling: {nodeSelector: {vm: 'yes'}, tolerations: [{key: vm, operator: Exists}]}}");
        Try("a runtime class", $"{{apiVersion: v1, kind: Pod, metadata: {{name: heavy}}, spec: {{runtimeClassName: vm, {Containers}}}}}",
            "spec.overhead", "spec.nodeSelector", "spec.tolerations");
        Try("an unknown runtime class",
            $"{{apiVersion: v1, kind: Pod, metadata: {{name: odd}}, spec: {{runtimeClassName: none, {Containers}}}}}");

        cluster.Create("{apiVersion: v1, kind: Namespace, metadata: {name: strict, labels: {pod-security.kubernetes.io/enforce: "
            + "restricted}, annotations: {scheduler.alpha.kubernetes.io/node-selector: 'disk=ssd', "
            + "scheduler.alpha.kubernetes.io/defaultTolerations: '[{\"key\":\"a\"}]'}}}");
        cluster.Create("{apiVersion: v1, kind: ServiceAccount, metadata: {name: default, namespace: strict}}");
        Try("a pod that is not safe enough",
            $"{{apiVersion: v1, kind: Pod, metadata: {{name: loose, namespace: strict}}, spec: {{{Containers}}}}}");
        Try("one that is, with the namespace's nodes",
            "{apiVersion: v1, kind: Pod, metadata: {name: safe, namespace: strict}, spec: {securityContext: {runAsNonRoot: true, "
                + "seccompProfile: {type: RuntimeDefault}}, containers: [{name: a, image: a, securityContext: {allowPrivilegeEscalation: "
                + "false, capabilities: {drop: [ALL]}}}]}}", "spec.nodeSelector", "spec.tolerations");
        cluster.Ask("DELETE", "/api/v1/namespaces/strict");
        Try("a namespace that is going", "{apiVersion: v1, kind: ConfigMap, metadata: {name: late, namespace: strict}}");
        Try("a policy", "{apiVersion: admissionregistration.k8s.io/v1, kind: ValidatingAdmissionPolicy, metadata: {name: p}, spec: "
            + "{matchConstraints: {resourceRules: [{apiGroups: [''], apiVersions: [v1], operations: [CREATE], resources: [secrets]}]}, "
            + "validations: [{expression: \"object.metadata.name.startsWith('ok')\", messageExpression: \"'not ' + "
            + "object.metadata.name\"}]}}", "metadata.name");
        Try("and its binding", "{apiVersion: admissionregistration.k8s.io/v1, kind: ValidatingAdmissionPolicyBinding, metadata: {name: p}, "
            + "spec: {policyName: p, validationActions: [Deny]}}", "metadata.name");
        cluster.Settle();
        Try("refused by the policy", "{apiVersion: v1, kind: Secret, metadata: {name: wrong}}");
        Try("allowed by the policy", "{apiVersion: v1, kind: Secret, metadata: {name: ok-1}}", "metadata.name");
        Try("a node begins with a taint", "{apiVersion: v1, kind: Node, metadata: {name: n1}}", "spec.taints");
        Answer larger = cluster.Ask("PATCH", "/api/v1/namespaces/default/persistentvolumeclaims/classy",
            """{"spec":{"resources":{"requests":{"storage":"3Gi"}}}}""", "application/merge-patch+json");
        text.Append("# a claim that cannot grow\n").Append(larger.Code).Append(' ').Append(larger.Message).Append('\n');
        Approved.Check("Admission", text.ToString());
    }

    private static string Field(KubeObject o, string path)
    {
        System.Text.Json.JsonElement at = o.Root;
        foreach (string name in path.Split('.'))
        {
            at = at.Get(name);
        }

        return at.ValueKind == System.Text.Json.JsonValueKind.Undefined ? "(none)"
            : RandomName().Replace(at.GetRawText(), "kube-api-access-*");
    }

    private static System.Text.RegularExpressions.Regex RandomName() => new("kube-api-access-[a-z0-9]{5}");
}
