using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text.Json;
using Kapell.Client;
using Kapell.Machinery;

namespace Kapell.Cluster.Tests.Specs;

/// <summary>A test case for one controller: the objects to create, and the expected state of one object afterwards.</summary>
/// <param name="Yaml">YAML documents separated by <c>---</c>. NS is replaced by the namespace.</param>
/// <param name="Name">The name of the object to check.</param>
/// <param name="Then">The condition that the object must meet, or null if it must be deleted.</param>
internal sealed record ControllerWork(string Controller, string Yaml, GroupVersionResource Resource, string Name,
    Func<KubeObject, bool>? Then)
{
    private const string Web = "{metadata: {labels: {app: w}}, spec: {containers: [{name: a, image: web}]}}";
    private const string Task = "{spec: {restartPolicy: Never, containers: [{name: a, image: busybox, command: [\"true\"]}]}}";

    // A clock step below ten seconds, the time within which a leader must renew its lease.
    private static readonly TimeSpan Little = TimeSpan.FromSeconds(4);
    private static readonly GroupVersionResource Autoscalers = new("autoscaling", "v2", "horizontalpodautoscalers");
    private static readonly GroupVersionResource Quotas = new("", "v1", "resourcequotas");

    /// <summary>True if the test deletes the checked object after creating all objects.</summary>
    public bool Deletes { get; init; }

    /// <summary>The step by which the clock is advanced repeatedly until the condition holds.</summary>
    public TimeSpan Step { get; init; }

    public static IReadOnlyList<ControllerWork> All { get; } =
    [
        new("serviceaccount-controller", "", Resources.ServiceAccounts, "default", IsThere),
        new("serviceaccount-token-controller", """
            {apiVersion: v1, kind: Secret, type: kubernetes.io/service-account-token, metadata: {name: t, annotations: {kubernetes.io/service-account.name: default}}}
            """, Resources.Secrets, "t", o => o.Root.Get("data").Has("token")),
        new("root-ca-certificate-publisher-controller", "", Resources.ConfigMaps, "kube-root-ca.crt", IsThere),
        new("namespace-controller", "{apiVersion: v1, kind: ConfigMap, metadata: {name: m}}", Resources.Namespaces, "NS",
            null) { Deletes = true },
        new("replicaset-controller",
            $"{{apiVersion: apps/v1, kind: ReplicaSet, metadata: {{name: w}}, spec: {{replicas: 2, selector: {{matchLabels: {{app: w}}}}, "
                + $"template: {Web}}}}}",
            Resources.ReplicaSets, "w", o => o.Status.Long("readyReplicas") == 2),
        new("replicationcontroller-controller",
            $"{{apiVersion: v1, kind: ReplicationController, metadata: {{name: w}}, spec: {{replicas: 2, selector: {{app: w}}, template: "
                + $"{Web}}}}}",
            Resources.ReplicationControllers, "w", o => o.Status.Long("readyReplicas") == 2),
        new("resourcequota-controller", "{apiVersion: v1, kind: ResourceQuota, metadata: {name: q}, spec: {hard: {configmaps: \"10\"}}}",
            Quotas, "q", o => o.Status.Get("used").Has("configmaps")),
        new("node-ipam-controller", "{apiVersion: v1, kind: Node, metadata: {name: ipam}}", Resources.Nodes, "ipam",
            o => o.Spec.Text("podCIDR").Length > 0),
        new("node-lifecycle-controller",
            "{apiVersion: v1, kind: Node, metadata: {name: ill}, status: {conditions: [{type: Ready, status: \"True\"}]}}",
            Resources.Nodes, "ill", o => o.Spec.Items("taints").Any(static t => t.Text("key") == "node.kubernetes.io/unreachable")) { Step =
                Little },
        new("taint-eviction-controller", """
            {apiVersion: v1, kind: Node, metadata: {name: tainted}, spec: {taints: [{key: go, effect: NoExecute}]}}
            ---
            {apiVersion: v1, kind: Pod, metadata: {name: p}, spec: {nodeName: tainted, containers: [{name: a, image: web}]}}
            """, Resources.Pods, "p", o => o.IsDeleting),
        new("daemonset-controller",
            $"{{apiVersion: apps/v1, kind: DaemonSet, metadata: {{name: w}}, spec: {{selector: {{matchLabels: {{app: w}}}}, template: "
                + $"{Web}}}}}",
            Resources.DaemonSets, "w", o => o.Status.Long("numberReady") >= 1),
        new("statefulset-controller",
            $"{{apiVersion: apps/v1, kind: StatefulSet, metadata: {{name: w}}, spec: {{serviceName: w, replicas: 2, selector: "
                + $"{{matchLabels: {{app: w}}}}, template: {Web}}}}}",
            Resources.Pods, "w-1", IsThere),
        new("job-controller", $"{{apiVersion: batch/v1, kind: Job, metadata: {{name: j}}, spec: {{template: {Task}}}}}", Resources.Jobs,
            "j", o => o.Status.Long("succeeded") == 1),
        new("cronjob-controller",
            $"{{apiVersion: batch/v1, kind: CronJob, metadata: {{name: c}}, spec: {{schedule: \"* * * * *\", jobTemplate: {{spec: "
                + $"{{template: {Task}}}}}}}}}",
            Resources.CronJobs, "c", o => o.Status.Text("lastSuccessfulTime").Length > 0) { Step = Little },
        new("volumeattributesclass-protection-controller",
            "{apiVersion: storage.k8s.io/v1, kind: VolumeAttributesClass, metadata: {name: unused}, driverName: d.example.com, parameters: "
                + "{a: b}}",
            new GroupVersionResource("storage.k8s.io", "v1", "volumeattributesclasses"), "unused", null) { Deletes = true },
        new("disruption-controller", """
            {apiVersion: v1, kind: Pod, metadata: {name: p, labels: {app: w}}, spec: {containers: [{name: a, image: web}]}}
            ---
            {apiVersion: policy/v1, kind: PodDisruptionBudget, metadata: {name: b}, spec: {minAvailable: 1, selector: {matchLabels: {app: w}}}}
            """, Resources.PodDisruptionBudgets, "b", o => o.Status.Long("currentHealthy") == 1),
        new("horizontal-pod-autoscaler-controller", $$$"""
            {apiVersion: apps/v1, kind: Deployment, metadata: {name: w}, spec: {selector: {matchLabels: {app: w}}, template: {{{Web}}} } }
            ---
            apiVersion: autoscaling/v2
            kind: HorizontalPodAutoscaler
            metadata: {name: a}
            spec: {minReplicas: 3, maxReplicas: 5, scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: w}}
            """, Autoscalers, "a", o => o.Status.Long("desiredReplicas") == 3) { Step = Little },
        new("ttl-after-finished-controller",
            $"{{apiVersion: batch/v1, kind: Job, metadata: {{name: j}}, spec: {{ttlSecondsAfterFinished: 0, template: {Task}}}}}",
            Resources.Jobs, "j", null),
        new("pod-garbage-collector-controller",
            "{apiVersion: v1, kind: Pod, metadata: {name: p}, spec: {nodeName: nowhere, containers: [{name: a, image: web}]}}",
            Resources.Pods, "p", null) { Step = Little },
        new("endpointslice-controller", Service("{app: w}"), Resources.EndpointSlices, "", o => o.Root.Items("endpoints").Any()),
        new("endpoints-controller", Service("{app: w}"), Resources.Endpoints, "s", o => o.Root.Items("subsets").Any()),
        new("endpointslice-mirroring-controller", """
            {apiVersion: v1, kind: Service, metadata: {name: s}, spec: {ports: [{port: 80}]}}
            ---
            {apiVersion: v1, kind: Endpoints, metadata: {name: s}, subsets: [{addresses: [{ip: 10.1.2.3}], ports: [{port: 80}]}]}
            """, Resources.EndpointSlices, "", o => o.Root.Items("endpoints").Any()),
        new("garbage-collector-controller", """
            {apiVersion: v1, kind: ConfigMap, metadata: {name: m, ownerReferences: [{apiVersion: v1, kind: ConfigMap, name: gone, uid: 4a0e2b1c-0000-4000-8000-000000000000}]}}
            """, Resources.ConfigMaps, "m", null),
        new("persistentvolume-binder-controller", Volume("binder", "hostPath: {path: /x}") + Claim("binder"),
            Resources.PersistentVolumeClaims, "c", o => o.Status.Text("phase") == "Bound"),
        new("persistentvolumeclaim-protection-controller", Claim("none"), Resources.PersistentVolumeClaims, "c", null) { Deletes = true },
        new("persistentvolume-protection-controller", Volume("protected", "hostPath: {path: /x}"), Resources.PersistentVolumes, "protected",
            null) { Deletes = true },
        new("persistentvolume-attach-detach-controller", $$$"""
            {{{Volume("attached", "csi: {driver: csi.example.com, volumeHandle: h}")}}}{{{Claim("attached")}}}
            ---
            {apiVersion: v1, kind: Pod, metadata: {name: p}, spec: {nodeName: node-1, containers: [{name: a, image: web}], volumes: [{name: v, persistentVolumeClaim: {claimName: c}}]}}
            """, new("storage.k8s.io", "v1", "volumeattachments"), "",
               o => o.Spec.Get("source").Text("persistentVolumeName") == "attached"),
        new("ephemeral-volume-controller", """
            apiVersion: v1
            kind: Pod
            metadata: {name: p}
            spec:
              containers: [{name: a, image: web}]
              volumes: [{name: v, ephemeral: {volumeClaimTemplate: {spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}}}]
            """, Resources.PersistentVolumeClaims, "p-v", IsThere),
        new("resourceclaim-controller", """
            {apiVersion: resource.k8s.io/v1, kind: ResourceClaimTemplate, metadata: {name: t}, spec: {spec: {devices: {requests: [{name: r, exactly: {deviceClassName: gpu}}]}}}}
            ---
            {apiVersion: v1, kind: Pod, metadata: {name: p}, spec: {containers: [{name: a, image: web}], resourceClaims: [{name: gpu, resourceClaimTemplateName: t}]}}
            """, new("resource.k8s.io", "v1", "resourceclaims"), "", o => o.Name.StartsWith("p-gpu-", StringComparison.Ordinal)),
        new("certificatesigningrequest-approving-controller",
            SigningRequest.Yaml("approve", "kubernetes.io/kube-apiserver-client-kubelet", "O=system:nodes, CN=system:node:x"),
            Resources.CertificateSigningRequests, "approve",
            o => o.Status.Items("conditions").Any(static c => c.Text("type") == "Approved")),
        new("certificatesigningrequest-signing-controller",
            SigningRequest.Yaml("sign", "kubernetes.io/kube-apiserver-client-kubelet", "O=system:nodes, CN=system:node:y"),
            Resources.CertificateSigningRequests, "sign", o => o.Status.Text("certificate").Length > 0),
        new("certificatesigningrequest-cleaner-controller",
            SigningRequest.Yaml("clean", "kubernetes.io/kube-apiserver-client", "CN=somebody"),
            Resources.CertificateSigningRequests, "clean", null) { Step = TimeSpan.FromHours(25) },
        new("podcertificaterequest-cleaner-controller",
            "{apiVersion: certificates.k8s.io/v1, kind: PodCertificateRequest, metadata: {name: r}, spec: {signerName: a.example/pods, "
                + "podName: p, podUID: u, serviceAccountName: s, serviceAccountUID: u, nodeName: n1, nodeUID: u, stubPKCS10Request: '"
                + StubRequest() + "'}}",
            Resources.PodCertificateRequests, "r", null) { Step = TimeSpan.FromMinutes(16) },
        new("kube-apiserver-serving-clustertrustbundle-publisher-controller", "", Resources.ClusterTrustBundles, "",
            o => o.Spec.Text("signerName") == "kubernetes.io/kube-apiserver-serving"),
        new("device-taint-eviction-controller",
            "{apiVersion: resource.k8s.io/v1, kind: DeviceTaintRule, metadata: {name: r}, spec: {taint: {key: sick, effect: None}}}",
            Resources.DeviceTaintRules, "r", o => o.Status.Items("conditions").Any(static c => c.Text("type") == "EvictionInProgress")),
        new("podgroup-protection-controller",
            "{apiVersion: scheduling.k8s.io/v1beta1, kind: PodGroup, metadata: {name: g}, spec: {schedulingPolicy: {basic: {}}}}",
            Resources.PodGroups, "g", null) { Deletes = true },
        new("storage-version-migrator-controller",
            "{apiVersion: storagemigration.k8s.io/v1, kind: StorageVersionMigration, metadata: {name: m}, spec: {resource: {group: "
                + "apps, resource: deployments}}}",
            Resources.StorageVersionMigrations, "m",
            o => o.Status.Items("conditions").Any(static c => c.Text("type") == "Succeeded")),
        new("deployment-controller",
            $"{{apiVersion: apps/v1, kind: Deployment, metadata: {{name: w}}, spec: {{selector: {{matchLabels: {{app: w}}}}, template: "
                + $"{Web}}}}}",
            Resources.Deployments, "w", o => o.Status.Long("readyReplicas") == 1),
    ];

    private static bool IsThere(KubeObject o) => true;

    private static string StubRequest()
    {
        using ECDsa key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        return Convert.ToBase64String(new CertificateRequest("", key, HashAlgorithmName.SHA256).CreateSigningRequest());
    }

    private static string Service(string selector) => $$"""
        {apiVersion: v1, kind: Pod, metadata: {name: p, labels: {app: w} }, spec: {containers: [{name: a, image: web}]} }
        ---
        {apiVersion: v1, kind: Service, metadata: {name: s}, spec: {selector: {{selector}}, ports: [{port: 80}]} }
        """;

    private static string Volume(string name, string source) =>
        $"{{apiVersion: v1, kind: PersistentVolume, metadata: {{name: {name}}}, spec: {{storageClassName: {name}, capacity: {{storage: "
            + $"1Gi}}, accessModes: [ReadWriteOnce], {source}}}}}";

    private static string Claim(string storageClass) => $$$"""

        ---
        {apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: c}, spec: {storageClassName: {{{storageClass}}}, accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi} } } }
        """;
}
