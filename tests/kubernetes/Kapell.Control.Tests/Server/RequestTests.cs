using System.Security.Cryptography;
using System.Text;
using System.Text.RegularExpressions;
using Kapell.ApiServer.Registry;
using Kapell.Control.Tests.Bench;
using Kapell.Controllers.Running;
using Kapell.Machinery;

namespace Kapell.Control.Tests.Server;

/// <summary>Sends sequences of client requests and compares the responses with approved files.</summary>
public sealed partial class RequestTests
{
    private const string Table = "application/json;as=Table;v=v1;g=meta.k8s.io";
    private static readonly Lazy<SharedServer> Rbac = new(
        static () => new SharedServer(static o => o with { AuthorizationModes = ["RBAC"] }));

    private static readonly Lazy<SharedServer> Beta = new(
        static () => new SharedServer(static o => o with { RuntimeConfig = new RuntimeConfig(["api/all=true"]) }));

    private static readonly Lazy<SharedServer> Nodes = new(
        static () => new SharedServer(static o => o with { AuthorizationModes = ["Node", "RBAC"] }));

    [Fact]
    public void Objects_are_read_and_written() => Check("Requests/objects", SharedServer.Usual(), """
        POST /api/v1/namespaces/default/configmaps {"metadata":{"name":"a","labels":{"app":"x"}},"data":{"k":"1"}}
        POST /api/v1/namespaces/default/configmaps {"metadata":{"name":"a"}}
        POST /api/v1/namespaces/default/configmaps {"metadata":{"generateName":"b-","labels":{"app":"y"}}}
        POST /api/v1/namespaces/default/configmaps {"metadata":{"name":"c","namespace":"other"}}
        POST /api/v1/namespaces/default/configmaps {"metadata":{"name":"c"},"unknown":1}
        POST /api/v1/namespaces/default/configmaps?fieldValidation=Ignore {"metadata":{"name":"c"},"unknown":1}
        POST /api/v1/namespaces/default/configmaps?fieldValidation=Strict {"metadata":{"name":"d"},"data":{"a":"1","a":"2"},"unknown":1}
        POST /api/v1/namespaces/default/configmaps {"metadata":
        POST /api/v1/namespaces/default/configmaps {"kind":"Secret","metadata":{"name":"d"}}
        GET /api/v1/namespaces/default/configmaps/a
        GET /api/v1/namespaces/default/configmaps/nothing
        GET /api/v1/namespaces/default/configmaps?labelSelector=app%3Dx
        GET /api/v1/namespaces/default/configmaps?labelSelector=app%20notin%20(x,y),!z
        GET /api/v1/namespaces/default/configmaps?labelSelector=app%20in%20x
        GET /api/v1/namespaces/default/configmaps?fieldSelector=metadata.name%3Da
        GET /api/v1/namespaces/default/configmaps?fieldSelector=data.k%3D1
        GET /api/v1/namespaces/default/configmaps?limit=1
        GET /api/v1/namespaces/default/configmaps?resourceVersion=1&resourceVersionMatch=Exact
        GET /api/v1/namespaces/default/configmaps?resourceVersionMatch=Exact
        GET /api/v1/namespaces/default/configmaps?sendInitialEvents=true
        GET /api/v1/namespaces/default/configmaps?resourceVersion=0&resourceVersionMatch=Exact
        GET /api/v1/namespaces/default/configmaps?resourceVersionMatch=NotOlderThan&resourceVersion=0
        GET /api/v1/namespaces/default/configmaps?continue=abc
        GET /api/v1/namespaces/default/configmaps?continue=abc&resourceVersion=5&resourceVersionMatch=Exact
        GET /api/v1/namespaces/default/configmaps?limit=-1
        GET /api/v1/namespaces/default/configmaps?limit=x
        GET /api/v1/namespaces/default/configmaps?timeoutSeconds=x
        GET /api/v1/namespaces/default/configmaps?resourceVersion=x
        GET /api/v1/namespaces/default/configmaps/a?resourceVersion=x
        TABLE /api/v1/namespaces/default/configmaps?limit=1
        TABLE /api/v1/namespaces/default/configmaps?includeObject=Object
        TABLE /api/v1/namespaces/default/configmaps?includeObject=None
        GET /api/v1/configmaps?limit=2
        PUT /api/v1/namespaces/default/configmaps/a {"metadata":{"name":"a"},"data":{"k":"2"}}
        PUT /api/v1/namespaces/default/configmaps/a {"metadata":{"name":"b"}}
        PUT /api/v1/namespaces/default/configmaps/a {"metadata":{"name":"a","resourceVersion":"1"}}
        PUT /api/v1/namespaces/default/configmaps/a {"metadata":{"name":"a","uid":"other"}}
        PUT /api/v1/namespaces/default/configmaps/none {"metadata":{"name":"none"}}
        PATCH application/merge-patch+json /api/v1/namespaces/default/configmaps/a {"data":{"k":null,"l":"3"}}
        PATCH application/json-patch+json /api/v1/namespaces/default/configmaps/a [{"op":"test","path":"/data/l","value":"3"},{"op":"add","path":"/data/m","value":"4"},{"op":"move","from":"/data/m","path":"/data/n"}]
        PATCH application/json-patch+json /api/v1/namespaces/default/configmaps/a [{"op":"test","path":"/data/l","value":"wrong"}]
        PATCH application/json-patch+json /api/v1/namespaces/default/configmaps/a [{"op":"remove","path":"/data/none"}]
        PATCH application/strategic-merge-patch+json /api/v1/namespaces/default/configmaps/a {"metadata":{"finalizers":["a.example/x","a.example/y"]}}
        PATCH application/strategic-merge-patch+json /api/v1/namespaces/default/configmaps/a {"metadata":{"$deleteFromPrimitiveList/finalizers":["a.example/x"]}}
        PATCH application/apply-patch+yaml /api/v1/namespaces/default/configmaps/a?fieldManager=me {"apiVersion":"v1","kind":"ConfigMap","metadata":{"name":"a"},"data":{"l":"5"}}
        PATCH application/apply-patch+yaml /api/v1/namespaces/default/configmaps/a?fieldManager=me&force=true {"apiVersion":"v1","kind":"ConfigMap","metadata":{"name":"a"},"data":{"l":"5"}}
        PATCH application/apply-patch+yaml /api/v1/namespaces/default/configmaps/a {"apiVersion":"v1","kind":"ConfigMap","metadata":{"name":"a"}}
        PATCH text/plain /api/v1/namespaces/default/configmaps/a {}
        DELETE /api/v1/namespaces/default/configmaps/a {"preconditions":{"uid":"other"}}
        DELETE /api/v1/namespaces/default/configmaps/a?dryRun=All
        DELETE /api/v1/namespaces/default/configmaps/a
        DELETE /api/v1/namespaces/default/configmaps/a {"propagationPolicy":"Sideways"}
        PATCH application/merge-patch+json /api/v1/namespaces/default/configmaps/a {"metadata":{"finalizers":null}}
        DELETE /api/v1/namespaces/default/configmaps?labelSelector=app%3Dy
        DELETE /api/v1/namespaces/default/configmaps/nothing
        POST /api/v1/namespaces/none/configmaps {"metadata":{"name":"a"}}
        POST /api/v1/namespaces/default/configmaps/a {}
        GET /api/v1/namespaces/default/nothings
        GET /apis/none.example/v1/things
        GET /nowhere
        """);

    [Fact]
    public void Pod_subresources_answer_as_approved() => Check("Requests/pods", SharedServer.Usual(), """
        POST /api/v1/namespaces/default/pods {"metadata":{"name":"p","labels":{"app":"p"}},"spec":{"containers":[{"name":"a","image":"a","ports":[{"containerPort":80}],"resources":{"requests":{"cpu":"2"}}}]}}
        POST /api/v1/namespaces/default/pods/p/binding {"target":{"name":"n1"}}
        POST /api/v1/namespaces/default/pods/p/binding {"target":{"name":"n2"}}
        PATCH application/merge-patch+json /api/v1/namespaces/default/pods/p/status {"status":{"phase":"Running","conditions":[{"type":"Ready","status":"True"}]},"spec":{"hostname":"x"}}
        PATCH application/merge-patch+json /api/v1/namespaces/default/pods/p {"status":{"phase":"Failed"},"metadata":{"labels":{"b":"c"}}}
        PATCH application/merge-patch+json /api/v1/namespaces/default/pods/p {"spec":{"hostname":"x"}}
        PATCH application/strategic-merge-patch+json /api/v1/namespaces/default/pods/p {"spec":{"containers":[{"name":"a","image":"b"}]}}
        PATCH application/strategic-merge-patch+json /api/v1/namespaces/default/pods/p/ephemeralcontainers {"spec":{"ephemeralContainers":[{"name":"debug","image":"sh"}]}}
        PATCH application/strategic-merge-patch+json /api/v1/namespaces/default/pods/p/resize {"spec":{"containers":[{"name":"a","resources":{"requests":{"cpu":"1"}}}]}}
        POST /apis/policy/v1/namespaces/default/poddisruptionbudgets {"metadata":{"name":"b"},"spec":{"minAvailable":1,"selector":{"matchLabels":{"app":"p"}}}}
        POST /api/v1/namespaces/default/pods/p/eviction {"apiVersion":"policy/v1","kind":"Eviction","metadata":{"name":"p"}}
        PATCH application/merge-patch+json /apis/policy/v1/namespaces/default/poddisruptionbudgets/b/status {"status":{"disruptionsAllowed":1,"expectedPods":1,"currentHealthy":2,"desiredHealthy":1,"observedGeneration":1}}
        POST /api/v1/namespaces/default/pods/p/eviction {"apiVersion":"policy/v1","kind":"Eviction","metadata":{"name":"p"}}
        GET /apis/policy/v1/namespaces/default/poddisruptionbudgets/b
        GET /api/v1/namespaces/default/pods/p
        DELETE /api/v1/namespaces/default/pods/p {"gracePeriodSeconds":5}
        DELETE /api/v1/namespaces/default/pods/p {"gracePeriodSeconds":0}
        GET /api/v1/namespaces/default/pods/p/log
        GET /api/v1/namespaces/default/pods?fieldSelector=status.phase%3DRunning,spec.nodeName%3Dn1
        """);

    [Fact]
    public void Inconsistent_specs_are_answered_as_approved() => Check("Requests/contradictions", SharedServer.Usual(), """
        POST /api/v1/namespaces/default/pods {"metadata":{"name":"p"},"spec":{"containers":[{"name":"a","image":"a"}]}}
        PATCH application/strategic-merge-patch+json /api/v1/namespaces/default/pods/p/ephemeralcontainers {"spec":{"ephemeralContainers":[{"name":"d","image":"sh","ports":[{"containerPort":1}],"livenessProbe":{"exec":{"command":["a"]}},"lifecycle":{"preStop":{"exec":{"command":["a"]}}},"resources":{"limits":{"cpu":"1"}}}]}}
        PATCH application/strategic-merge-patch+json /api/v1/namespaces/default/pods/p/ephemeralcontainers {"spec":{"ephemeralContainers":[{"name":"d","image":"sh","targetContainerName":"none"}]}}
        PATCH application/strategic-merge-patch+json /api/v1/namespaces/default/pods/p/ephemeralcontainers {"spec":{"ephemeralContainers":[{"name":"a","image":"sh"}]}}
        POST /api/v1/namespaces/default/pods {"metadata":{"name":"q"},"spec":{"containers":[{"name":"a","image":"a","securityContext":{"allowPrivilegeEscalation":false,"capabilities":{"add":["CAP_SYS_ADMIN"]}}}]}}
        POST /api/v1/namespaces/default/pods {"metadata":{"name":"q"},"spec":{"containers":[{"name":"a","image":"a","securityContext":{"allowPrivilegeEscalation":false,"privileged":true}}]}}
        POST /api/v1/namespaces/default/pods {"metadata":{"name":"q"},"spec":{"os":{"name":"windows"},"hostPID":true,"securityContext":{"runAsUser":5,"fsGroup":1,"seLinuxOptions":{"user":"a"}},"containers":[{"name":"a","image":"a","securityContext":{"privileged":true,"runAsGroup":1}}]}}
        POST /api/v1/namespaces/default/pods {"metadata":{"name":"q"},"spec":{"os":{"name":"linux"},"securityContext":{"windowsOptions":{"hostProcess":true}},"containers":[{"name":"a","image":"a"}]}}
        POST /api/v1/namespaces/default/pods {"metadata":{"name":"q"},"spec":{"hostUsers":false,"hostNetwork":true,"containers":[{"name":"a","image":"a"}]}}
        POST /api/v1/namespaces/default/pods {"metadata":{"name":"q"},"spec":{"dnsPolicy":"None","containers":[{"name":"a","image":"a"}]}}
        POST /api/v1/namespaces/default/pods {"metadata":{"name":"q"},"spec":{"dnsConfig":{"nameservers":["a","1.1.1.1","1.1.1.2","1.1.1.3"],"searches":["a_b","-"],"options":[{"value":"1"}]},"containers":[{"name":"a","image":"a"}]}}
        POST /api/v1/namespaces/default/pods {"metadata":{"name":"q"},"spec":{"shareProcessNamespace":true,"hostPID":true,"containers":[{"name":"a","image":"a"}]}}
        POST /api/v1/namespaces/default/pods {"metadata":{"name":"q"},"spec":{"initContainers":[{"name":"i","image":"a","lifecycle":{"preStop":{"sleep":{"seconds":1}}}},{"name":"a","image":"a"}],"containers":[{"name":"a","image":"a","volumeMounts":[{"name":"v","mountPath":"/a"},{"name":"v","mountPath":"/a"}],"volumeDevices":[{"name":"v","devicePath":"/a"}]}],"volumes":[{"name":"v","emptyDir":{}},{"name":"v","emptyDir":{},"hostPath":{"path":"/"}}]}}
        POST /apis/batch/v1/namespaces/default/jobs {"metadata":{"name":"j"},"spec":{"selector":{"matchLabels":{"a":"b"}},"template":{"metadata":{"labels":{"a":"b"}},"spec":{"restartPolicy":"Never","containers":[{"name":"a","image":"a"}]}}}}
        POST /apis/batch/v1/namespaces/default/jobs {"metadata":{"name":"j"},"spec":{"manualSelector":true,"selector":{"matchLabels":{"a":"b"}},"template":{"metadata":{"labels":{"a":"c"}},"spec":{"restartPolicy":"Always","containers":[{"name":"a","image":"a"}]}}}}
        POST /apis/batch/v1/namespaces/default/jobs {"metadata":{"name":"j"},"spec":{"completionMode":"Indexed","backoffLimitPerIndex":1,"maxFailedIndexes":9,"parallelism":200000,"template":{"spec":{"restartPolicy":"OnFailure","containers":[{"name":"a","image":"a"}]}}}}
        POST /apis/batch/v1/namespaces/default/jobs {"metadata":{"name":"j"},"spec":{"podFailurePolicy":{"rules":[{"action":"FailIndex","onExitCodes":{"containerName":"b","operator":"In","values":[0,0]},"onPodConditions":[{"type":"a","status":"True"}]}]},"template":{"spec":{"restartPolicy":"OnFailure","containers":[{"name":"a","image":"a"}]}}}}
        POST /apis/batch/v1/namespaces/default/jobs {"metadata":{"name":"j"},"spec":{"successPolicy":{"rules":[{"succeededIndexes":"5-2","succeededCount":9}]},"completions":3,"template":{"spec":{"restartPolicy":"Never","containers":[{"name":"a","image":"a"}]}}}}
        POST /apis/admissionregistration.k8s.io/v1/validatingadmissionpolicybindings {"metadata":{"name":"b"},"spec":{"policyName":"p","validationActions":["Deny","Warn","Deny"]}}
        POST /apis/admissionregistration.k8s.io/v1/validatingadmissionpolicybindings {"metadata":{"name":"b"},"spec":{"policyName":"p"}}
        POST /apis/admissionregistration.k8s.io/v1/validatingadmissionpolicies {"metadata":{"name":"p"},"spec":{"matchConstraints":{"resourceRules":[{"apiGroups":["*","a"],"apiVersions":[],"operations":["*","CREATE"],"resources":["*/*","pods"]}]},"validations":[{"expression":"1 + 'a'"},{"expression":"true","reason":"Odd","messageExpression":"1"}],"auditAnnotations":[{"key":"a b","valueExpression":"1"}],"variables":[{"name":"a-b","expression":"1"}],"matchConditions":[{"name":"c","expression":"'a'"},{"name":"c","expression":"true"}]}}
        POST /apis/apps/v1/namespaces/default/statefulsets {"metadata":{"name":"s"},"spec":{"serviceName":"A_b","selector":{"matchLabels":{"a":"b"}},"updateStrategy":{"type":"OnDelete","rollingUpdate":{"partition":-1}},"persistentVolumeClaimRetentionPolicy":{"whenDeleted":"Often"},"ordinals":{"start":-1},"template":{"metadata":{"labels":{"a":"b"}},"spec":{"containers":[{"name":"a","image":"a"}]}}}}
        POST /apis/apps/v1/namespaces/default/deployments {"metadata":{"name":"d"},"spec":{"selector":{"matchLabels":{"a":"b"}},"progressDeadlineSeconds":5,"minReadySeconds":5,"strategy":{"type":"Recreate","rollingUpdate":{"maxSurge":0}},"template":{"metadata":{"labels":{"a":"b"}},"spec":{"containers":[{"name":"a","image":"a"}]}}}}
        POST /apis/apps/v1/namespaces/default/deployments {"metadata":{"name":"d"},"spec":{"selector":{"matchLabels":{"a":"b"}},"strategy":{"rollingUpdate":{"maxSurge":0,"maxUnavailable":"0%"}},"template":{"metadata":{"labels":{"a":"b"}},"spec":{"containers":[{"name":"a","image":"a"}]}}}}
        POST /apis/autoscaling/v2/namespaces/default/horizontalpodautoscalers {"metadata":{"name":"h"},"spec":{"minReplicas":5,"maxReplicas":2,"scaleTargetRef":{"kind":"Deployment","name":"d"},"metrics":[{"type":"Resource","resource":{"name":"cpu","target":{"type":"Utilization","averageUtilization":0,"averageValue":"1"}}},{"type":"Pods"}],"behavior":{"scaleUp":{"stabilizationWindowSeconds":4000,"policies":[{"type":"Pods","value":0,"periodSeconds":1801}]}}}}
        POST /apis/networking.k8s.io/v1/namespaces/default/ingresses {"metadata":{"name":"i"},"spec":{"tls":[{"hosts":["*.*.a","a_b"]}],"rules":[{"host":"1.1.1.1","http":{"paths":[{"path":"a","pathType":"Prefix","backend":{"service":{"name":"a","port":{"name":"p","number":80}}}},{"path":"/a//b","pathType":"Exact","backend":{"service":{"name":"a"},"resource":{"kind":"B","name":"b"}}}]}}]}}
        POST /apis/networking.k8s.io/v1/namespaces/default/networkpolicies {"metadata":{"name":"n"},"spec":{"podSelector":{},"policyTypes":["Ingress","Egress","Both"],"ingress":[{"from":[{"ipBlock":{"cidr":"10.0.0.0/8","except":["11.0.0.0/8","10.0.0.0/8"]},"podSelector":{}},{}],"ports":[{"port":80,"endPort":70},{"endPort":5},{"port":"name","endPort":90},{"protocol":"ICMP","port":0}]}]}}
        """);

    [Fact]
    public void Tables_show_the_status_of_pods()
    {
        using FakeCluster cluster = new();
        string[] statuses =
        [
            "{phase: Pending}", "{phase: Running, conditions: [{type: Ready, status: 'True'}, {type: Initialized, status: 'True'}], "
                + "containerStatuses: [{name: a, image: a, imageID: a, ready: true, restartCount: 2, state: {running: {startedAt: "
                + "'2026-01-02T03:04:05Z'}}, lastState: {terminated: {exitCode: 1, finishedAt: '2026-01-02T03:04:05Z'}}}]}",
            "{phase: Running, containerStatuses: [{name: a, image: a, imageID: a, ready: false, restartCount: 0, state: {waiting: {reason: "
                + "CrashLoopBackOff}}}]}",
            "{phase: Running, conditions: [{type: Initialized, status: 'True'}], containerStatuses: [{name: a, image: a, imageID: a, "
                + "ready: false, restartCount: 0, state: {terminated: {exitCode: 0, reason: Completed}}}, {name: b, image: a, imageID: a, "
                + "ready: true, restartCount: 0, state: {running: {startedAt: '2026-01-02T03:04:05Z'}}}]}",
            "{phase: Failed, reason: Evicted}",
            "{phase: Failed, containerStatuses: [{name: a, image: a, imageID: a, ready: false, restartCount: 0, state: {terminated: "
                + "{exitCode: 3}}}]}",
            "{phase: Failed, containerStatuses: [{name: a, image: a, imageID: a, ready: false, restartCount: 0, state: {terminated: "
                + "{exitCode: 0, signal: 9}}}]}",
                "{phase: Succeeded, containerStatuses: [{name: a, image: a, imageID: a, ready: false, restartCount: 0, state: {terminated: "
                    + "{exitCode: 0, reason: Completed}}}]}",
            "{phase: Pending, initContainerStatuses: [{name: i, image: a, imageID: a, ready: false, restartCount: 1, state: {waiting: "
                + "{reason: PodInitializing}}}]}",
                "{phase: Pending, initContainerStatuses: [{name: i, image: a, imageID: a, ready: false, restartCount: 1, state: "
                    + "{terminated: {exitCode: 2}}}]}",
            "{phase: Pending, initContainerStatuses: [{name: i, image: a, imageID: a, ready: false, restartCount: 1, state: {terminated: "
                + "{exitCode: 2, reason: Error}}}]}",
                "{phase: Pending, initContainerStatuses: [{name: i, image: a, imageID: a, ready: false, restartCount: 0, state: {waiting: "
                    + "{reason: ImagePullBackOff}}}]}",
            "{phase: Running, initContainerStatuses: [{name: i, image: a, imageID: a, ready: true, started: true, restartCount: 4, state: "
                + "{running: {startedAt: '2026-01-02T03:04:05Z'}}}], containerStatuses: [{name: a, image: a, imageID: a, ready: true, "
                + "restartCount: 1, state: {running: {startedAt: '2026-01-02T03:04:05Z'}}}], podIP: 10.1.2.3, nominatedNodeName: n2, "
                + "conditions: [{type: a.example/gate, status: 'True'}]}",
        ];
        StringBuilder text = new();
        for (int i = 0; i < statuses.Length; i++)
        {
            cluster.Create($"{{apiVersion: v1, kind: Pod, metadata: {{name: p{i}}}, spec: {{readinessGates: [{{conditionType: "
                + $"a.example/gate}}], initContainers: [{{name: i, image: a, restartPolicy: {(i == 12 ? "Always" : "null")}}}], "
                + $"containers: [{{name: a, image: a}}, {{name: b, image: a}}]}}}}");
            cluster.SetStatus($"pods/p{i}", statuses[i]);
        }

        foreach (System.Text.Json.JsonElement row in cluster.Ask("GET", "/api/v1/namespaces/default/pods", "", "application/json",
            ("Accept", Table)).Taken().Root.Items("rows"))
        {
            text.Append(DaysAgo().Replace(row.GetProperty("cells").GetRawText(), "(*)")).Append('\n');
        }

        Approved.Check("Requests/pod-table", text.ToString());
    }

    [GeneratedRegex(@"\(\d+\w+ ago\)")]
    private static partial Regex DaysAgo();

    [Fact]
    public void Workloads_and_services_answer_as_approved() => Check("Requests/workloads", SharedServer.Usual(), """
        POST /apis/apps/v1/namespaces/default/deployments {"metadata":{"name":"d"},"spec":{"replicas":2,"selector":{"matchLabels":{"a":"b"}},"template":{"metadata":{"labels":{"a":"b"}},"spec":{"containers":[{"name":"a","image":"a"}]}}}}
        GET /apis/apps/v1/namespaces/default/deployments/d/scale
        PUT /apis/apps/v1/namespaces/default/deployments/d/scale {"metadata":{"name":"d"},"spec":{"replicas":5}}
        PATCH application/merge-patch+json /apis/apps/v1/namespaces/default/deployments/d/scale {"spec":{"replicas":-1}}
        PATCH application/merge-patch+json /apis/apps/v1/namespaces/default/deployments/d {"spec":{"selector":{"matchLabels":{"c":"d"}}}}
        GET /apis/apps/v1/namespaces/default/deployments/d
        POST /api/v1/namespaces/default/services {"metadata":{"name":"s"},"spec":{"ports":[{"port":80}],"clusterIP":"10.0.0.9"}}
        POST /api/v1/namespaces/default/services {"metadata":{"name":"t"},"spec":{"ports":[{"port":80}],"clusterIP":"10.0.0.9"}}
        POST /api/v1/namespaces/default/services {"metadata":{"name":"t"},"spec":{"ports":[{"port":80}],"clusterIP":"192.0.2.1"}}
        POST /api/v1/namespaces/default/services {"metadata":{"name":"n"},"spec":{"type":"NodePort","ports":[{"port":80,"nodePort":30080}]}}
        POST /api/v1/namespaces/default/services {"metadata":{"name":"m"},"spec":{"type":"NodePort","ports":[{"port":80,"nodePort":30080}]}}
        PATCH application/merge-patch+json /api/v1/namespaces/default/services/n {"spec":{"type":"ClusterIP"}}
        PATCH application/merge-patch+json /api/v1/namespaces/default/services/s {"spec":{"clusterIP":"10.0.0.8"}}
        POST /api/v1/namespaces/default/services {"metadata":{"name":"h"},"spec":{"clusterIP":"None","selector":{"a":"b"}}}
        POST /api/v1/namespaces {"metadata":{"name":"ns"}}
        DELETE /api/v1/namespaces/ns
        PUT /api/v1/namespaces/ns/finalize {"metadata":{"name":"ns"},"spec":{"finalizers":[]}}
        GET /api/v1/namespaces/ns
        DELETE /api/v1/namespaces/default
        POST /apis/apiextensions.k8s.io/v1/customresourcedefinitions {"metadata":{"name":"boats.a.example"},"spec":{"group":"a.example","scope":"Namespaced","names":{"plural":"boats","kind":"Boat","shortNames":["bt"]},"versions":[{"name":"v1","served":true,"storage":true,"additionalPrinterColumns":[{"name":"Size","type":"integer","jsonPath":".spec.size"}],"subresources":{"status":{},"scale":{"specReplicasPath":".spec.size","statusReplicasPath":".status.size","labelSelectorPath":".status.selector"}},"schema":{"openAPIV3Schema":{"type":"object","properties":{"spec":{"type":"object","required":["size"],"properties":{"size":{"type":"integer","default":3,"maximum":9},"name":{"type":"string"}},"x-kubernetes-validations":[{"rule":"!has(self.name) || self.name.startsWith('b')","message":"boats begin with b"}]},"status":{"type":"object","properties":{"size":{"type":"integer"},"selector":{"type":"string"}}}}}}}]}}
        GET /apis/a.example/v1
        POST /apis/a.example/v1/namespaces/default/boats {"apiVersion":"a.example/v1","kind":"Boat","metadata":{"name":"b"},"spec":{"extra":1}}
        POST /apis/a.example/v1/namespaces/default/boats {"apiVersion":"a.example/v1","kind":"Boat","metadata":{"name":"c"},"spec":{"size":10,"name":"x"}}
        POST /apis/a.example/v1/namespaces/default/boats {"apiVersion":"a.example/v1","kind":"Boat","metadata":{"name":"c"},"spec":{"size":1,"name":"x"}}
        PATCH application/merge-patch+json /apis/a.example/v1/namespaces/default/boats/b/scale {"spec":{"replicas":4}}
        PATCH application/merge-patch+json /apis/a.example/v1/namespaces/default/boats/b/status {"status":{"size":4,"selector":"a=b"},"spec":{"size":1}}
        GET /apis/a.example/v1/namespaces/default/boats/b/scale
        TABLE /apis/a.example/v1/namespaces/default/boats
        DELETE /apis/apiextensions.k8s.io/v1/customresourcedefinitions/boats.a.example
        GET /apis/a.example/v1/namespaces/default/boats
        """);

    [Fact]
    public void Requests_are_authorized() => Check("Requests/rights", Rbac.Value, """
        ALICE GET /api/v1/namespaces/default/configmaps
        ALICE GET /version
        ALICE GET /healthz
        ALICE GET /metrics
        POST /apis/rbac.authorization.k8s.io/v1/namespaces/default/roles {"metadata":{"name":"r"},"rules":[{"apiGroups":[""],"resources":["configmaps"],"verbs":["get","list"],"resourceNames":["a"]},{"apiGroups":["apps"],"resources":["deployments/scale"],"verbs":["*"]},{"apiGroups":["rbac.authorization.k8s.io"],"resources":["roles","rolebindings"],"verbs":["create"]}]}
        POST /apis/rbac.authorization.k8s.io/v1/namespaces/default/rolebindings {"metadata":{"name":"r"},"subjects":[{"kind":"Group","name":"staff","apiGroup":"rbac.authorization.k8s.io"}],"roleRef":{"kind":"Role","name":"r","apiGroup":"rbac.authorization.k8s.io"}}
        POST /api/v1/namespaces/default/configmaps {"metadata":{"name":"a"}}
        ALICE GET /api/v1/namespaces/default/configmaps/a
        ALICE GET /api/v1/namespaces/default/configmaps/b
        ALICE GET /api/v1/namespaces/default/configmaps
        ALICE GET /api/v1/namespaces/default/configmaps?fieldSelector=metadata.name%3Da
        ALICE DELETE /api/v1/namespaces/default/configmaps/a
        ALICE GET /apis/apps/v1/namespaces/default/deployments/d/scale
        ALICE POST /apis/rbac.authorization.k8s.io/v1/namespaces/default/roles {"metadata":{"name":"more"},"rules":[{"apiGroups":[""],"resources":["secrets"],"verbs":["get"]}]}
        ALICE POST /apis/rbac.authorization.k8s.io/v1/namespaces/default/roles {"metadata":{"name":"same"},"rules":[{"apiGroups":[""],"resources":["configmaps"],"verbs":["get"],"resourceNames":["a"]}]}
        ALICE POST /apis/rbac.authorization.k8s.io/v1/namespaces/default/rolebindings {"metadata":{"name":"up"},"roleRef":{"kind":"ClusterRole","name":"cluster-admin","apiGroup":"rbac.authorization.k8s.io"}}
        ALICE POST /apis/authorization.k8s.io/v1/selfsubjectaccessreviews {"spec":{"resourceAttributes":{"namespace":"default","verb":"get","resource":"configmaps","name":"a"}}}
        ALICE POST /apis/authorization.k8s.io/v1/selfsubjectaccessreviews {"spec":{"resourceAttributes":{"namespace":"default","verb":"delete","resource":"configmaps"}}}
        ALICE POST /apis/authorization.k8s.io/v1/selfsubjectrulesreviews {"spec":{"namespace":"default"}}
        ALICE POST /apis/authentication.k8s.io/v1/selfsubjectreviews {}
        POST /apis/authorization.k8s.io/v1/subjectaccessreviews {"spec":{"user":"bob","groups":["staff"],"nonResourceAttributes":{"path":"/metrics","verb":"get"}}}
        POST /apis/authentication.k8s.io/v1/tokenreviews {"spec":{"token":"alice"}}
        POST /apis/authentication.k8s.io/v1/tokenreviews {"spec":{"token":"wrong"}}
        ALICE DELETE /api/v1/nodes
        """);

    /// <summary>
    /// Tries each verb on each kind as the kubelet of n1: on its own objects, on other nodes' objects, and on collections.
    /// </summary>
    [Fact]
    public void Kubelets_have_the_rights_of_their_node()
    {
        using FakeCluster cluster = new(Nodes.Value, new ControllerOptions());
        cluster.Create("{apiVersion: v1, kind: ServiceAccount, metadata: {name: robot}}");
        cluster.Create("{apiVersion: v1, kind: Pod, metadata: {name: own}, spec: {nodeName: n1, serviceAccountName: robot, containers: "
            + "[{name: a, image: a, envFrom: [{secretRef: {name: own}}, {configMapRef: {name: own}}]}], volumes: [{name: v, "
            + "persistentVolumeClaim: {claimName: own}}]}}");
        cluster.Create("{apiVersion: v1, kind: Pod, metadata: {name: other}, spec: {nodeName: n2, containers: [{name: a, image: a}]}}");
        StringBuilder text = new();
        foreach (string resource in (string[])["/pods", "/pods/status", "/pods/eviction", "/pods/log", "/secrets", "/configmaps",
            "/persistentvolumeclaims", "/persistentvolumeclaims/status", "/persistentvolumes",
            "/serviceaccounts", "/serviceaccounts/token", "/nodes", "/nodes/status", "/nodes/proxy", "/services", "/events",
            "coordination.k8s.io/leases", "storage.k8s.io/csinodes", "storage.k8s.io/volumeattachments",
            "resource.k8s.io/resourceclaims", "resource.k8s.io/resourceslices", "certificates.k8s.io/certificatesigningrequests",
            "apps/deployments"])
        {
            string[] parts = resource.Split('/');
            foreach (string name in (string[])["", "own", "other", "n1", "robot"])
            {
                ILookup<string, string> verbs =
                    ((string[])["get", "list", "watch", "create", "update", "patch", "delete", "deletecollection"]).ToLookup(verb =>
                {
                    string review = $$$$"""{"spec":{"user":"system:node:n1","groups":["system:nodes"],"resourceAttributes":{"namespace":"{{{{(parts[1] == "leases" ? "kube-node-lease" : "default")}}}}","verb":"{{{{verb}}}}","group":"{{{{parts[0]}}}}","resource":"{{{{parts[1]}}}}","subresource":"{{{{parts.ElementAtOrDefault(2)}}}}","name":"{{{{name}}}}"}}}""";
                    KubeObject answer = cluster.Ask("POST", "/apis/authorization.k8s.io/v1/subjectaccessreviews", review).Taken();
                    return answer.Status.GetProperty("allowed").GetBoolean() ? "yes" : "no, " + answer.Status.Text("reason");
                });
                text.Append("# ").Append(resource).Append(' ').Append(name).Append('\n').AppendJoin("",
                    verbs.Select(static v => $"{string.Join(' ', v)}: {v.Key}\n"));
            }
        }

        Approved.Check("Requests/nodes", text.ToString());
    }

    [Fact]
    public void Servers_describe_themselves() => Check("Requests/discovery", SharedServer.Usual(), """
        GET /
        GET /version
        GET /healthz
        GET /livez?verbose
        GET /readyz?verbose&exclude=ping
        GET /readyz/none
        GET /api
        GET /apis
        GET /api/v1
        GET /apis/apps
        GET /apis/apps/v1
        GET /apis/batch/v1
        GET /apis/rbac.authorization.k8s.io/v1
        HASH /openapi/v2
        HASH application/com.github.proto-openapi.spec.v2.v1.0+protobuf /openapi/v2
        HASH /openapi/v3
        HASH /openapi/v3/api/v1
        HASH /openapi/v3/apis/apps/v1
        HASH /openapi/v3/apis/apiextensions.k8s.io/v1
        HASH /openapi/v3/apis/batch/v1
        HASH /openapi/v3/apis/networking.k8s.io/v1
        """);

    [Fact]
    public void Beta_kinds_are_served_on_request() => Check("Requests/beta", Beta.Value, """
        POST /apis/storagemigration.k8s.io/v1beta1/storageversionmigrations {"metadata":{"name":"a"},"spec":{"resource":{"group":"apps","resource":"deployments"}}}
        POST /apis/storagemigration.k8s.io/v1beta1/storageversionmigrations {"metadata":{"name":"b"},"spec":{"resource":{"group":"apps"}}}
        PATCH application/merge-patch+json /apis/storagemigration.k8s.io/v1beta1/storageversionmigrations/a {"spec":{"resource":{"resource":"pods"}}}
        PATCH application/merge-patch+json /apis/storagemigration.k8s.io/v1beta1/storageversionmigrations/a/status {"status":{"resourceVersion":"x"}}
        PATCH application/merge-patch+json /apis/storagemigration.k8s.io/v1beta1/storageversionmigrations/a/status {"status":{"resourceVersion":"5","conditions":[{"type":"Running","status":"True"},{"type":"Failed","status":"True"}]}}
        PATCH application/merge-patch+json /apis/storagemigration.k8s.io/v1beta1/storageversionmigrations/a/status {"status":{"resourceVersion":"5","conditions":[{"type":"Succeeded","status":"True"}]}}
        PATCH application/merge-patch+json /apis/storagemigration.k8s.io/v1beta1/storageversionmigrations/a/status {"status":{"resourceVersion":"6"}}
        TABLE /apis/storagemigration.k8s.io/v1beta1/storageversionmigrations
        POST /apis/resource.k8s.io/v1beta2/namespaces/default/resourceclaims {"metadata":{"name":"a"},"spec":{"devices":{"requests":[{"name":"a","exactly":{"deviceClassName":"c"}}]}}}
        GET /apis/resource.k8s.io/v1/namespaces/default/resourceclaims/a
        POST /apis/admissionregistration.k8s.io/v1beta1/mutatingadmissionpolicies {"metadata":{"name":"a"},"spec":{"reinvocationPolicy":"Never","failurePolicy":"Fail","matchConstraints":{"resourceRules":[{"apiGroups":[""],"apiVersions":["v1"],"operations":["CREATE"],"resources":["configmaps"]}]},"matchConditions":[{"name":"a","expression":"object.metadata.name.startsWith('m')"}],"variables":[{"name":"v","expression":"object.metadata.name + '!'"}],"mutations":[{"patchType":"ApplyConfiguration","applyConfiguration":{"expression":"Object{data: {'by': variables.v}}"}},{"patchType":"JSONPatch","jsonPatch":{"expression":"[JSONPatch{op: 'add', path: '/metadata/labels', value: {'a': 'b'}}]"}}]}}
        POST /apis/admissionregistration.k8s.io/v1beta1/mutatingadmissionpolicies {"metadata":{"name":"b"},"spec":{"reinvocationPolicy":"Often","mutations":[{"patchType":"JSONPatch","applyConfiguration":{"expression":"1 +"}}]}}
        POST /apis/admissionregistration.k8s.io/v1beta1/mutatingadmissionpolicybindings {"metadata":{"name":"a"},"spec":{"policyName":"a"}}
        POST /apis/admissionregistration.k8s.io/v1beta1/mutatingadmissionpolicybindings {"metadata":{"name":"b"},"spec":{}}
        POST /api/v1/namespaces/default/configmaps {"metadata":{"name":"mine"}}
        POST /api/v1/namespaces/default/configmaps {"metadata":{"name":"other"}}
        GET /apis/admissionregistration.k8s.io/v1beta1
        """);

    /// <summary>Sends requests and compares the responses with an approved file.</summary>
    /// <param name="requests">One <c>METHOD [type] PATH [body]</c> per line. TABLE reads as kubectl does, HASH records only the size and
    /// the hash of a large document, and ALICE sends the request as an unprivileged user.</param>
    private static void Check(string name, SharedServer server, string requests)
    {
        StringBuilder text = new();
        foreach (string line in requests.Split('\n').Select(static l => l.Trim()).Where(static l => l.Length > 0))
        {
            bool isAlice = line.StartsWith("ALICE ", StringComparison.Ordinal);
            string[] words = (isAlice ? line[6..] : line).Split(' ');
            int path = words[1].StartsWith('/') ? 1 : 2;
            string body = string.Join(' ', words.Skip(path + 1));
            string method = words[0] is "TABLE" or "HASH" ? "GET" : words[0];
            Answer answer = server.Ask(method, words[path], Encoding.UTF8.GetBytes(body), path == 2 ? words[1] : "application/json",
                [("Accept", words[0] == "TABLE" ? Table : words[0] == "HASH" && path == 2 ? words[1] : "application/json"),
                    ("Authorization", isAlice ? "Bearer alice" : "Bearer admin")]);
            server.Loop.Settle();
            string said = words[0] == "HASH" ? $"{answer.Body.Length} bytes {Convert.ToHexStringLower(SHA256.HashData(answer.Body))[..16]}"
                : Changing().Replace(answer.Text.TrimEnd(), "*");
            text.Append("# ").Append(line.Length > 200 ? line[..200] + "..." : line).Append('\n').Append(answer.Code).Append(' ')
                .Append(said).Append('\n');
        }

        server.Clear();
        Approved.Check(name, text.ToString());
    }

    /// <summary>Matches UIDs, times, resource versions, random names, and addresses that the server allocates.</summary>
    [GeneratedRegex(@"[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f-]{22}|20\d\d-\d\d-\d\dT[0-9:.]+Z|(?<=""resourceVersion"":"")\d+|(?<=b-)[a-z0-9]{5}\b|\b10\.0\.0\.(?![89]\b)\d+\b|(?<=""continue"":"")[^""]+|(?<=current: )\d+|""(git|build|compiler|go|platform)[A-Za-z]*"":\s*""[^""]*""")]
    private static partial Regex Changing();
}
