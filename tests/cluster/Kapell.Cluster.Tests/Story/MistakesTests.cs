using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text.Json.Nodes;
using System.Text.RegularExpressions;
using Kapell.Cli;
using Kapell.Client;
using Kapell.Cluster.Tests.Testing;
using Kapell.Machinery;
using Kapell.Story.Asking;
using Kapell.Story.Diagnosis;
using Kapell.TestKit;
using Xunit;

namespace Kapell.Cluster.Tests.Story;

/// <summary>
/// Makes beginners' mistakes in a cluster, each in its own namespace, and asks <c>kapell why</c>. A step is a manifest,
/// <c>= KIND/NAME</c> to wait until that is well, <c>- KIND/NAME</c> to delete it, or <c>? KIND/NAME PATTERN</c> to wait for that fault.
/// </summary>
public sealed class MistakesTests(ClusterFixture cluster) : IClassFixture<ClusterFixture>
{
    private const string Probed = "ports: [{name: http, containerPort: 80}], readinessProbe: {tcpSocket: {port: http}, periodSeconds: 1}";
    private const string Claim = "accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}";
    private const string Later = "ten minutes later";
    private const string Hold = "finalizers: [example.com/hold]", Apps = "apps/v1", Net = "networking.k8s.io/v1";
    private const string Gateways = GatewayDiagnosis.Group + "/v1";
    private const string Rbac = "rbac.authorization.k8s.io/v1", Mapped = "volumes: [{name: v, configMap: {name: a}}]";
    private static readonly string Map = Make("v1", "ConfigMap", "data: {run: a}");
    private static readonly string Headless = Make("v1", "Service", "spec: {clusterIP: None, selector: {app: a}}");
    private static readonly string Web = Workload("Deployment", Probed), Served = Service("targetPort: http");

    private static readonly Dictionary<string, string[]> Mistakes = new()
    {
        ["new-tag"] = [Web, "= deploy/a", Workload("Deployment", Probed, image: "no/such"),
            "? deploy/a rollout is stuck.*image no/such.*rollout undo"],
        ["target-port"] = [Web, Service("targetPort: 8080"), "? svc/a port 8080.*declares: http 80"],
        ["protocol"] = [Web, Service("targetPort: http, protocol: UDP"), "? svc/a no port named http for UDP"],
        ["set-service"] = [Workload("StatefulSet", spec: "serviceName: b"), "? sts/a the service b is not there"],
        ["port-name"] = [Web, Service("targetPort: htpp"), "? svc/a no port named htpp"],
        ["deny-all"] = [Web, Served, "= svc/a", Policy("policyTypes: [Ingress]"), "? svc/a network policy a"],
        ["policy-port"] = [Web, Served, Policy("ingress: [{ports: [{port: 8080}]}]"), "? svc/a network policy a",
            Policy("ingress: [{ports: [{port: http}]}]"), "= svc/a"],
        ["policy-peer"] = [Web, Served, Policy("ingress: [{from: [{podSelector: {matchLabels: {app: b}}}]}]"), "? svc/a network policy a"],
        ["selector"] = [Web, Service("targetPort: 80", "b"), "? svc/a no pod has the labels app=b.*pods here have: app=a"],
        ["scaled-away"] = [Workload("Deployment", spec: "replicas: 0"), Served, "? svc/a deployment a has no pods.*kubectl scale"],
        ["service-of-broken"] = [Workload("Deployment", image: "no/such"), Served, "? svc/a pod a-.* image no/such"],
        ["daemon-nodes"] = [Workload("DaemonSet", pod: "nodeSelector: {disk: ssd}"), "? ds/a no node matches.*disk=ssd"],
        ["key"] = [Make("v1", "ConfigMap", "data: {DB_HOST: a}"),
            Pod("env: [{name: A, valueFrom: {configMapKeyRef: {name: a, key: db_host}}}]"),
            "? pod/a key db_host.*did you mean DB_HOST"],
        ["root"] = [Pod("securityContext: {runAsNonRoot: true}"), "? pod/a cannot set up.*runAsNonRoot"],
        ["secret"] = [Pod("envFrom: [{secretRef: {name: db}}]"), "? pod/a secret db, which is not there"],
        ["secret-volume"] = [Pod(pod: "volumes: [{name: v, secret: {secretName: db}}]",
            container: "volumeMounts: [{name: v, mountPath: /v}]"),
            "? pod/a cannot be mounted.*db"],
        ["ingress-class"] = [Web, Served, Ingress("ngnix"), "? ing/a class ngnix is not there"],
        ["ingress-backend"] = [Web, Served, Ingress(service: "aa"), "? ing/a service aa, which is not there"],
        ["ingress-port"] = [Web, Served, Ingress(port: 8080), "? ing/a port 8080, which the service a lacks"],
        ["ingress-tls"] = [Web, Served, Ingress(more: "tls: [{secretName: tls}],"), "? ing/a Secret tls is not there"],
        ["ingress-chain"] = [Workload("Deployment", behavior: "exit=3"), Served, Ingress(), "? ing/a service a pod a-.*exit code 3"],
        ["ingress-unserved"] = [Web, Served, Ingress(), "? ing/a no controller serves it"],
        ["route-parent"] = [Route(), "? httproute/a Gateway route-parent/a is not there"],
        ["route-class"] = [Gateway("kapel"), Route(), "? httproute/a Gateway a .*class kapel is not there.*did you mean kapell"],
        ["route-refused"] = [Gateway("kapell"), Route("False"), @"? httproute/a is not accepted \(Why\).*because.*kubectl edit"],
        ["route-chain"] = [Gateway("kapell"), Web, Service("targetPort: htpp"), Route("True"), "? httproute/a service a .*named htpp",
            Served, "= httproute/a"],
        ["gateway-listener"] = [Gateway("kapell", "False"), @"? gateway/a listener web is not accepted \(Why\)"],
        ["cron-suspended"] = [Cron("schedule: '* * * * *', suspend: true"), "? cronjob/a is suspended"],
        ["cron-never"] = [Cron("schedule: '0 0 30 2 *'"), "? cronjob/a never runs"],
        ["scaler-requests"] = [Web, "= deploy/a", Scaler("a"), "? hpa/a ScalingActive=False.*(missing request|metrics)"],
        ["scaler-target"] = [Scaler("b"), "? hpa/a AbleToScale=False.*not found"],
        ["held-namespace"] = [$"{{apiVersion: v1, kind: ConfigMap, metadata: {{name: a, {Hold}}}}}", "- ns/held-namespace",
            "? ns/held-namespace what is left.*example.com/hold.*kubectl get configmaps -n"],
        ["held-pod"] = [$"{{apiVersion: v1, kind: Pod, metadata: {{name: a, {Hold}}}, spec: {{containers: [{{name: a, image: a}}]}}}}",
            "- pod/a",
            "? pod/a finalizers: example.com/hold.*kubectl describe", Later, "? pod/a finalizers: example.com/hold.*kubectl patch"],
        ["budget"] = [Web, Make("policy/v1", "PodDisruptionBudget", "spec: {minAvailable: 1, selector: {matchLabels: {app: a}}}"),
            "? pdb/a blocks every drain: 1 pods must stay"],
        ["budget-selector"] = [Make("policy/v1", "PodDisruptionBudget", "spec: {minAvailable: 1, selector: {matchLabels: {app: b}}}"),
            "? pdb/a selects no pod"],
        ["forbidden"] = [Pod(behavior: "exit=1,log=pods is Forbidden"), "? pod/a exit code 1.*pods is Forbidden"],
        ["stateful-class"] = [Workload("StatefulSet",
            spec: $"volumeClaimTemplates: [{{metadata: {{name: d}}, spec: {{storageClassName: gp2, {Claim}}}}}]"),
            "? sts/a claim d-a-0 names the storage class gp2"],
        ["claim"] = [Pod(pod: "volumes: [{name: v, persistentVolumeClaim: {claimName: b}}]"), "? pod/a volume claim b, which is not there"],
        ["claim-by-hand"] = [Make("v1", "PersistentVolumeClaim", $"spec: {{storageClassName: '', {Claim}}}"), "? pvc/a made by hand"],
        ["backoff"] = [Make("batch/v1", "Job",
            $"spec: {{backoffLimit: 0, {Template(pod: "restartPolicy: Never", behavior: "exit=2,log=no table")}}}"),
            "? job/a BackoffLimitExceeded.*exit code 2.*no table.*kubectl logs a-\\S+ -c a -n backoff$"],
        ["job-suspended"] = [Make("batch/v1", "Job", $"spec: {{suspend: true, {Template(pod: "restartPolicy: Never")}}}"),
            "? job/a is suspended"],
        ["no-command"] = [Workload("Deployment", behavior: "exit=0"), "? deploy/a must keep running.*kubectl edit deployment/a"],
        ["init"] = [Pod(pod: "initContainers: [{name: wait, image: a, command: [wait-for, db]}]"),
            "? pod/a init container wait.*wait-for db"],
        ["init-fails"] = [Pod(pod: "initContainers: [{name: first, image: a, command: ['false']}]"),
            "? pod/a container first ended with exit code 1"],
        ["account"] = [Workload("Deployment", pod: "serviceAccountName: b"),
            "? deploy/a admission refuses.*serviceaccount \"b\" not found"],
        ["image"] = [Pod(image: "no/such"), "? pod/a cannot get its image no/such.*not found"],
        ["cores"] = [Pod("resources: {requests: {cpu: 500}}"), "? pod/a enough room.*did you mean 500m"],
        ["command"] = [Pod("command: ['sleep 3600']", behavior: "start-error=not found"),
            "? pod/a cannot start the command.*\"sleep\", \"3600\""],
        ["readiness"] = [Pod(Probed, behavior: "ready-after=1h"), "? pod/a fails the probe.*Readiness"],
        ["liveness"] = [Pod("livenessProbe: {tcpSocket: {port: 1}, periodSeconds: 1, failureThreshold: 1}", behavior: "sick-after=0s"),
            "? pod/a restarted for it.*Liveness"],
        ["memory"] = [Pod("resources: {limits: {memory: 256}}", behavior: "exit=137,memory=1073741824"),
            "? pod/a more memory.*did you mean 256Mi"],
        ["webhook"] = [Make("admissionregistration.k8s.io/v1", "ValidatingWebhookConfiguration", """
            webhooks: [{name: a.example.com, sideEffects: None, admissionReviewVersions: [v1], clientConfig: {service: {namespace: a, name: b}},
              namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: webhook}},
              rules: [{apiGroups: [''], apiVersions: [v1], resources: [pods], operations: [CREATE]}]}]
            """), Workload("Deployment", spec: "replicas: 0"), "? deploy/a scaled to 0", Web,
            "? deploy/a service a/b is not there.*failed calling webhook"],
        ["quota"] = [Make("v1", "ResourceQuota", "spec: {hard: {requests.cpu: 1}}"), Workload("Deployment", spec: "replicas: 0"),
            "= quota/a", Web, "? deploy/a quota needs requests"],
        ["paused"] = [Workload("Deployment", spec: "paused: true"), "? deploy/a is paused.*rollout resume"],
        ["node-label"] = [Pod(pod: "nodeSelector: {disk: ssd}"), "? pod/a labels that it asks for"],
        ["scheduler"] = [Pod(pod: "schedulerName: other"), "? pod/a scheduler other"],
        ["gate"] = [Pod(pod: "schedulingGates: [{name: later}]"), "? pod/a scheduling gates: later"],
        ["readiness-gate"] = [Pod(pod: "readinessGates: [{conditionType: example.com/ok}]"), "? pod/a readiness gate example.com/ok"],
        ["node-name"] = [Pod(pod: "nodeName: gone"), "? pod/a node gone, which does not exist"],
        ["role"] = [Make("rbac.authorization.k8s.io/v1", "RoleBinding", "roleRef: {kind: Role, name: view}"),
            "? rolebinding/a Role view is not there"],
        ["hook"] = [Pod("lifecycle: {postStart: {exec: {command: [migrate]}}}", behavior: "exec=1"), "? pod/a postStart hook.*migrate"],
        ["sidecar"] = [Make("batch/v1", "Job", "spec: {template: {spec: {restartPolicy: Never, "
            + "containers: [{name: work, image: a, command: ['true']}, {name: proxy, image: a}]}}}"), "? job/a work is done, but proxy"],
        ["native-sidecar"] = [Make("batch/v1", "Job", "spec: {backoffLimit: 0, " + Template(behavior: "exit=3",
            pod: "restartPolicy: Never, initContainers: [{name: proxy, image: a, restartPolicy: Always}]") + "}"),
            "? job/a failed for good.*container a ended with exit code 3"],
        ["small-volume"] = [
            Make("v1", "PersistentVolume",
                "spec: {storageClassName: m, capacity: {storage: 1Mi}, accessModes: [ReadWriteOnce], hostPath: {path: /a}}"),
            Make("v1", "PersistentVolumeClaim", $"spec: {{storageClassName: m, {Claim}}}"), "? pvc/a too small.*1Mi.*1Gi"],
        ["egress"] = [Web, Pod(Probed), Served, Policy("policyTypes: [Ingress, Egress], ingress: [{from: [{podSelector: {}}]}]"),
            "? svc/a drops the egress.*allows no egress"],
        ["map-gone"] = [Make("v1", "ConfigMap", "data: {}"), Pod("envFrom: [{configMapRef: {name: a}}]"), "= pod/a", "- cm/a",
            "? pod/a but the ConfigMap a is not there"],
        ["read-only"] = [Pod("securityContext: {readOnlyRootFilesystem: true}", behavior: "exit=1,log=Read-only file system"),
            "? pod/a readOnlyRootFilesystem: true"],
        ["role-group"] =
            [Make("rbac.authorization.k8s.io/v1", "Role", "rules: [{apiGroups: [''], verbs: [get], resources: [deployments]}]"),
            "? role/a matches no request.*apps"],
        ["set-corrected"] = [Workload("StatefulSet", image: "no/such"), "? sts/a no/such.*kubectl edit", Workload("StatefulSet"),
            "? sts/a changed template.*kubectl delete pod/a-0", "- pod/a-0", "= sts/a"],
        ["wide-selector"] = [Web, Pod("ports: [{containerPort: 9}]"), Service("targetPort: 80"), "? svc/a selector also matches pod/a",
            Served, "= svc/a"],
        ["short-alias"] = [Make("v1", "Service", "spec: {type: ExternalName, externalName: kubernetes.default}"),
            "? svc/a did you mean kubernetes.default.svc.cluster.local"],
        ["lost-alias"] = [Make("v1", "Service", "spec: {type: ExternalName, externalName: b.default.svc.cluster.local}"),
            "? svc/a not there"],
        ["sub-path"] = [Map, Pod("volumeMounts: [{name: v, mountPath: /v, subPath: ran}]", Mapped), "? pod/a ran names no file.*has: run"],
        ["mode"] = [Map, Pod("command: [/v/run], volumeMounts: [{name: v, mountPath: /v}]", Mapped,
            "start-error=/v/run: permission denied"),
            "? pod/a defaultMode: 0755"],
        ["slow-start"] = [Pod("livenessProbe: {tcpSocket: {port: 1}, periodSeconds: 1}", behavior: "sick-after=0s"),
            "? pod/a about 3 s.*startupProbe"],
        ["probe-host"] = [Pod("readinessProbe: {tcpSocket: {host: localhost, port: 1}}", behavior: "ready-after=1h"),
            "? pod/a leave host out"],
        ["split-script"] = [Pod("command: [sh, -c, serve, now]", behavior: "exit=1"), "? pod/a runs only \"serve\""],
        ["no-shell"] = [Pod("command: [serve, $PORT]", behavior: "exit=1,log=bad port $PORT"), "? pod/a no shell reads"],
        ["localhost"] = [Pod(behavior: "exit=1,log=localhost:5432 refused"), "? pod/a localhost is this pod"],
        ["newline"] = [Make("v1", "Secret", "data: {word: YQo=}"), Pod("envFrom: [{secretRef: {name: a}}]", behavior: "exit=1,log=denied"),
            "? pod/a word of secret/a ends in a newline"],
        ["pull-secret"] = [Make("v1", "Secret", "data: {}"), Pod(pod: "imagePullSecrets: [{name: a}]", image: "no/such"),
            "? pod/a pull secret a is ignored"],
        ["certificate"] = [Web, Served, Ingress(more: "tls: [{hosts: [a.test], secretName: a}],"), Make("v1", "Secret", "data: {}"),
            "? ing/a no certificate in PEM", Certificate("b.test", 2200), "? ing/a for b.test, not for a.test",
            Certificate("a.test", 2001), "? ing/a expired at 2001", Certificate("a.test", 2200), "? ing/a no controller serves it"],
        ["role-exec"] = [Make(Rbac, "Role", "rules: [{apiGroups: [''], verbs: [exec], resources: [pods]}]"), "? role/a create.*pods/exec"],
        ["flow-level"] = [Make("flowcontrol.apiserver.k8s.io/v1", "FlowSchema", "spec: {priorityLevelConfiguration: {name: b}}"),
            "? flowschema/a Dangling=True"],
    };

    private static CancellationToken Cancel => TestContext.Current.CancellationToken;

    [Fact]
    public async Task Each_mistake_gets_its_cause()
    {
        cluster.Rules.ForImage("no/such", "pull-error=not found");
        await cluster.Cluster.ApplyAsync(
            "{apiVersion: networking.k8s.io/v1, kind: IngressClass, metadata: {name: a}, spec: {controller: a.b/c}}", Cancel);
        foreach (string kind in (string[])["GatewayClass", "Gateway", "HTTPRoute"])
        {
            await DefineAsync(GatewayDiagnosis.Group, "v1", kind);
        }

        await cluster.Cluster.ApplyAsync(
            $"{{apiVersion: {Gateways}, kind: GatewayClass, metadata: {{name: kapell}}, status: {{{Accepted("True")}}}}}", Cancel);
        string?[] wrong = await Task.WhenAll(Mistakes.Select(m => TryAsync(m.Key, m.Value)));
        Assert.True(wrong.All(static w => w is null), string.Join('\n', wrong.OfType<string>()));

        (int code, string list) = await RunAsync(cluster.Cluster.KubeconfigPath, "--check", "-o", "json");
        Assert.Equal(1, code);
        Assert.Contains(JsonNode.Parse(list).Items("items"),
            static i => i.Text("namespace") == "new-tag" && i.Text("kind") == "deployment");
        Assert.DoesNotContain(JsonNode.Parse(list).Items("items"), static i => i.Text("namespace") == "new-tag" && i.Text("kind") == "pod");
    }

    [Fact]
    public async Task Nothing_is_healthy_that_the_user_cannot_check()
    {
        Assert.Null(await TryAsync("viewer", [Web, Served, "= svc/a", "= deploy/a",
            Make("rbac.authorization.k8s.io/v1", "Role",
                "rules: [{apiGroups: ['*'], verbs: [get, list], resources: [services, pods, endpointslices]}]"),
            Make("rbac.authorization.k8s.io/v1", "RoleBinding", "roleRef: {kind: Role, name: a}, subjects: [{kind: User, name: vera}]")]));
        string admin = cluster.Cluster.KubeconfigPath, vera = admin + ".vera";
        await File.WriteAllTextAsync(vera, cluster.Cluster.KubeconfigFor("vera"), Cancel);
        Assert.Equal((0, "service/a in viewer: leads to 1 pod\n  the node is simulated: no process runs\n  checked: selector, endpoints, "
            + "network policies, containers and their restarts, readiness probes, port 80, references\n"),
            await RunAsync(admin, "svc", "a", "-n", "viewer", "--check"));
        Assert.Matches("^service/a in viewer: 파드 1개로 이어집니다\n", (await RunAsync(admin, "svc/a", "-n", "viewer", "--lang=ko")).Text);
        Assert.Equal(0, (await RunAsync(admin, "-n", "viewer", "--check")).Code);
        Assert.Contains("no namespace veiwer", (await RunAsync(admin, "-n", "veiwer")).Text, StringComparison.Ordinal);
        (int code, _) = await cluster.Cluster.UntilAsync(() => RunAsync(vera, "svc/a", "-n", "viewer", "--check"),
            static r => r.Text.Contains("may not read them: events, networkpolicies", StringComparison.Ordinal), Cancel);
        Assert.Equal(1, code);
        Assert.Contains("not checked", (await RunAsync(vera, "-n", "viewer")).Text, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData(60, true)]
    [InlineData(600, false)]
    public async Task A_container_has_recovered_once_it_outlasts_its_last_run(int lastRunSeconds, bool hasRecovered)
    {
        string Ago(int seconds) => $"{cluster.Clock.GetUtcNow().AddSeconds(-seconds):s}Z";
        JsonObject status = new() { ["name"] = "a", ["ready"] = true, ["restartCount"] = 3 };
        status.ObjectOrNew("state").ObjectOrNew("running")["startedAt"] = Ago(100);
        status.ObjectOrNew("lastState")["terminated"] =
            new JsonObject { ["exitCode"] = 1, ["startedAt"] = Ago(100 + lastRunSeconds), ["finishedAt"] = Ago(100) };
        Surroundings around = new(cluster.Client, cluster.Clock, Cancel) { Surveyed = "" };
        ContainerDiagnosis diagnosis = new(around, new Wording(false), new KubeObject("{}"u8), KubeObject.From(status).Root, []);
        Assert.Equal(hasRecovered, await diagnosis.FindAsync() is null);
    }

    [Fact]
    public async Task A_probe_stays_the_cause_once_its_events_are_throttled()
    {
        KubeObject status = new("""{"name":"a","lastState":{"terminated":{"exitCode":137,"startedAt":"2001-01-01T00:05:00Z"}}}"""u8);
        KubeObject[] events =
        [
            new("""{"reason":"Killing","message":"a failed liveness probe","count":2,"lastTimestamp":"2001-01-01T00:00:00Z"}"""u8),
            new("""{"reason":"Unhealthy","count":23}"""u8),
        ];
        Surroundings around = new(cluster.Client, cluster.Clock, Cancel) { Surveyed = "" };
        Finding? found = await new ContainerDiagnosis(around, new Wording(false), new KubeObject("{}"u8), status.Root, events).FindAsync();
        Assert.Matches("fails the probe", found?.Text);
    }

    [Fact]
    public async Task A_question_with_two_ends_is_followed()
    {
        Assert.Null(await TryAsync("ends", [Web, Served, "= svc/a", Make(Net, "Ingress", "spec: {rules: [{host: shop.test, http: {paths: "
            + "[{path: /cart, pathType: Exact, backend: {service: {name: a, port: {number: 80}}}}]}}]}")]));
        async Task<string> AskAsync(params string[] args) => (await RunAsync(cluster.Cluster.KubeconfigPath, ["-n", "ends", .. args])).Text;
        Assert.Matches("nothing found that keeps it from service/a:80", await AskAsync("deploy/a", "--to", "svc/a:80"));
        Assert.Matches("has no port 81", await AskAsync("deploy/a", "--to", "a:81"));
        Assert.Matches("is in the namespace default", await AskAsync("deploy/a", "--to", "service/kubernetes"));
        Assert.Matches("--to must be", await AskAsync("deploy/a", "--to", "pod/b"));
        Assert.Matches("matches a rule of ingress/a -n ends", await AskAsync("http://shop.test/cart"));
        Assert.Matches("account default may not get pods/log in ends", await AskAsync("deploy/a", "--can", "get po/log"));
        Assert.Matches("^bob: may not list nodes", await AskAsync("User \"bob\" cannot list resource \"nodes\" in API group \"\""));
    }

    [Fact]
    public async Task A_pod_needs_neither_a_load_balancer_nor_every_pod_of_a_service()
    {
        Assert.Null(await TryAsync("enough", [Web, Served, "= svc/a", Pod(pod: "nodeSelector: {a: b}"), "? pod/a has no node",
            Served.Replace("spec: {", "spec: {type: LoadBalancer, loadBalancerClass: a.example/none, ", StringComparison.Ordinal)]));
        (_, string answer) = await RunAsync(cluster.Cluster.KubeconfigPath, "-n", "enough", "deploy/a", "--to", "svc/a");
        Assert.Matches("nothing found that keeps it from service/a", answer);
    }

    [Fact]
    public async Task An_unreadable_object_is_not_called_absent()
    {
        Assert.Null(await TryAsync("narrow", [Web, Served, "= svc/a",
            Make(Rbac, "Role", "rules: [{apiGroups: ['*'], verbs: [get, list], resources: [services, pods, deployments]}]"),
            Make(Rbac, "RoleBinding", "roleRef: {kind: Role, name: a}, subjects: [{kind: User, name: nina}]")]));
        string nina = cluster.Cluster.KubeconfigPath + ".nina";
        await File.WriteAllTextAsync(nina, cluster.Cluster.KubeconfigFor("nina"), Cancel);
        Task SeesAsync(string pattern, string asked) => SaysAsync("narrow", pattern, "--kubeconfig", nina, asked);
        await SeesAsync("selects pods.*may not read them: endpointslices.*checked: selector, containers", "svc/a");
        await SeesAsync("was not followed.*may not read them: .*ingresses", "http://narrow.test/");
        await SeesAsync("can-i --list\n", "User \"nina\" cannot list resource \"nodes\" in API group \"\"");
        Assert.Null(await TryAsync("narrow", [Workload("Deployment", pod: "nodeSelector: {a: b}")]));
        await SeesAsync("has no node.*may not read them: .*replicasets", "deploy/a");
    }

    [Fact]
    public async Task An_undeclared_port_that_cannot_be_tried_is_no_fault()
    {
        KubeObject pod = new("""{"metadata":{"name":"a","namespace":"none"},"spec":{"containers":[{"ports":[{"containerPort":9}]}]}}"""u8);
        KubeObject port = new("""{"targetPort":80,"protocol":"TCP"}"""u8);
        PortDiagnosis diagnosis = new(new(cluster.Client, cluster.Clock, Cancel), new(false), new KubeObject("{}"u8), port.Root, null);
        Assert.Equal(Health.Unknown, (await diagnosis.OfAsync([pod]))?.Health);
    }

    [Fact]
    public async Task Questions_are_understood_in_the_words_of_kubectl()
    {
        Assert.Null(await TryAsync("words", [Web, Make("v1", "ServiceAccount", ""),
            Make(Rbac, "Role", "rules: [{apiGroups: [''], verbs: [exec, get], resources: [pods, pods/log]}]"),
            Make(Rbac, "RoleBinding", "roleRef: {kind: Role, name: a}, subjects: [{kind: ServiceAccount, name: a}]")]));
        await SaysAsync("words", "may get pods/log", "sa/a", "--can", "logs pods");
        await SaysAsync("words", "may not create pods/exec", "sa/a", "--can", "exec pods");
        await SaysAsync("words", "may not patch deployments/scale", "sa/a", "--can", "scale deploy");
        await SaysAsync("words", "needs the verb list", "sa/a", "--can", "get pods");
        await SaysAsync("words", "serviceAccountName: a", "deploy/a", "--can", "get pods");
        await SaysAsync("words", "^deployment/a in words", "a");
        await SaysAsync("words", "quota needs requests", "pods \"x\" is forbidden: failed quota: q: must specify requests.cpu for: x");
    }

    [Fact]
    public async Task A_url_is_followed_with_its_port_scheme_and_path()
    {
        Assert.Null(await TryAsync("url", [Web, Served, "= svc/a", Make(Net, "Ingress", "spec: {rules: [{host: url.test, http: {paths: "
            + "[{path: /app, pathType: Prefix, backend: {service: {name: a, port: {number: 80}}}}]}}]}")]));
        await cluster.ChangeAsync(IngressDiagnosis.Ingresses, new ObjectKey("url", "a"), "status", static o =>
            o.ObjectOrNew("status").ObjectOrNew("loadBalancer")["ingress"] = new JsonArray(new JsonObject { ["ip"] = "192.0.2.1" }));
        await SaysAsync("url", "is served.*the pod receives the path /app/x", "http://url.test/app/x");
        await SaysAsync("url", "the whole path.*next: kapell why '?http://url.test/app", "ing/a");
        await SaysAsync("url", "Unknown.*port 8080 is not", "http://url.test:8080/app", "-o", "json");
        await SaysAsync("url", "no tls entry gives it a certificate", "https://url.test/app");
        await SaysAsync("url", "inside the cluster.*--to a.url:80", "http://a.url");
    }

    [Fact]
    public async Task The_dns_name_of_a_stateful_pod_is_followed()
    {
        Assert.Null(await TryAsync("named", [Workload("StatefulSet", spec: "serviceName: a"), Headless, "= sts/a"]));
        Assert.Null(await TryAsync("nameless", [Workload("StatefulSet", spec: "serviceName: b"), Headless, "? sts/a serviceName: a"]));
        await SaysAsync("named", "nothing found that keeps it from a-0.a:80", "sts/a", "--to", "a-0.a:80");
        await SaysAsync("named", "no pod has the host name a-1", "sts/a", "--to", "a-1.a:80");
        await SaysAsync("nameless", "does not have this DNS name.*subdomain: b", "sts/a", "--to", "a-0.a:80");
        Assert.Null(await TryAsync("named", [Policy("ingress: [{from: [{namespaceSelector: {matchLabels: {name: nameless}}}]}]")]));
        await SaysAsync("nameless", "drops.*kubernetes.io/metadata.name=nameless",
            "sts/a", "--to", "http://a-0.a.named.svc.cluster.local/");
    }

    [Fact]
    public async Task Deliberate_states_are_explained_but_not_listed()
    {
        const string Held = "serviceName: b, updateStrategy: {rollingUpdate: {partition: 1}}";
        string[][] states =
        [
            [Workload("Deployment", spec: "replicas: 0"), Served, "? svc/a scaled to 0"],
            [Make("storage.k8s.io/v1", "StorageClass", "provisioner: a.example/b, volumeBindingMode: WaitForFirstConsumer"),
                Make("v1", "PersistentVolumeClaim", $"spec: {{storageClassName: a, {Claim}}}"), "? pvc/a first pod"],
            ["- svc/a", Workload("StatefulSet", spec: Held), "? sts/a no DNS names"],
            [Workload("StatefulSet", spec: Held, image: "b"), "? sts/a partition: 1"],
        ];
        foreach (string[] steps in states)
        {
            Assert.Null(await TryAsync("meant", steps));
            await SaysAsync("meant", "^no fault found");
        }
    }

    [Theory]
    [InlineData("Failed", "False", "cluster/a in failed: has failed")]
    [InlineData("Ready", "True", "cluster/a in ready: is degraded")]
    [InlineData("Sleeping", "False", "^no fault found")]
    public async Task A_hosted_cluster_is_listed_if_it_has_a_fault(string phase, string degraded, string pattern)
    {
        await DefineAsync("kapell.io", "v1alpha1", "Cluster");
        string ns = phase.ToLowerInvariant();
        Assert.Null(await TryAsync(ns,
            [Make("kapell.io/v1alpha1", "Cluster",
                $"status: {{phase: {phase}, conditions: [{{type: Degraded, status: '{degraded}'}}]}}")]));
        await SaysAsync(ns, pattern);
    }

    [Fact]
    public async Task Mistakes_that_show_only_over_time_get_their_cause()
    {
        // The jumps of the clock would disturb the other tests' pods.
        await using ClusterFixture own = new() { KeepsHistory = true };
        await own.InitializeAsync();
        async Task StepsAsync(string ns, params string[] steps) => Assert.Null(await new MistakesTests(own).TryAsync(ns, steps));
        string failing = Template(pod: "restartPolicy: Never", behavior: "exit=4");
        await StepsAsync("hung", Cron("schedule: '* * * * *', concurrencyPolicy: Forbid"));
        await StepsAsync("forgot", Make("batch/v1", "CronJob",
            $"spec: {{schedule: '* * * * *', failedJobsHistoryLimit: 0, jobTemplate: {{spec: {{backoffLimit: 0, {failing}}}}}}}"));
        await StepsAsync("lost", Make("batch/v1", "Job",
            $"spec: {{backoffLimit: 1, {Template(pod: "restartPolicy: OnFailure", behavior: "exit=3")}}}"));
        await StepsAsync("stale", Map, Make("v1", "Secret", "stringData: {used: a}"), Workload("Deployment",
            "envFrom: [{configMapRef: {name: a}}], env: [{name: A, valueFrom: {secretKeyRef: {name: a, key: used}}}]"), "= deploy/a");
        await own.JumpAsync(TimeSpan.FromMinutes(1));
        await own.UntilListAsync(Resources.Jobs, "hung", static jobs => jobs.Count > 0);
        await own.JumpAsync(TimeSpan.FromMinutes(1));
        await StepsAsync("hung", "? cronjob/a skips its runs.*Forbid");
        await StepsAsync("forgot", "? cronjob/a exit code 4.*failedJobsHistoryLimit: 0");
        await StepsAsync("lost", "? job/a exit code 3.*Never keeps");
        await StepsAsync("stale", Make("v1", "Secret", "stringData: {used: a, unused: b}"),
            Make("v1", "ConfigMap", "data: {run: b}"), "? deploy/a before run of configmap/a changed.*rollout restart", Map, "= deploy/a",
            Make("v1", "Secret", "stringData: {used: b}"), "? deploy/a before used of secret/a changed");
    }

    [Fact]
    public async Task The_keys_of_etcd_follow_the_rights_of_the_user()
    {
        Assert.Null(await TryAsync("keys", [Make("v1", "Secret", "stringData: {a: b}"),
            Make("rbac.authorization.k8s.io/v1", "ClusterRole",
                "rules: [{verbs: [get], nonResourceURLs: [/kapell/keys]}, {apiGroups: [''], verbs: [list], resources: [namespaces]}]"),
            Make("rbac.authorization.k8s.io/v1", "ClusterRoleBinding",
                "roleRef: {kind: ClusterRole, name: a}, subjects: [{kind: User, name: kim}]")]));
        const string Keys = "/kapell/keys?kind=/registry/secrets/";
        Assert.NotEmpty((await cluster.Client.GetPathAsync(Keys, Cancel)).Root.Items("keys"));
        string seen = await cluster.Cluster.UntilAsync(async () =>
        {
            using HttpRequestMessage request = new(HttpMethod.Get, Keys[1..]) { Headers = { { "Impersonate-User", "kim" } } };
            using HttpResponseMessage response = await cluster.Client.SendAsync(request, Cancel);
            return await response.Content.ReadAsStringAsync(Cancel);
        }, static text => text.Contains("/registry/namespaces/", StringComparison.Ordinal), Cancel);
        Assert.Contains("\"isPartial\":true", seen, StringComparison.Ordinal);
        Assert.DoesNotContain("secrets", seen, StringComparison.Ordinal);
    }

    private static async Task<(int Code, string Text)> RunAsync(string kubeconfig, params string[] args)
    {
        using StringWriter output = new();
        int code = await Program.RunAsync("why", ["--kubeconfig", kubeconfig, "--lang=en", .. args], output, output);
        return (code, output.ToString().Replace(" --kubeconfig " + kubeconfig, "", StringComparison.Ordinal));
    }

    private async Task DefineAsync(string group, string version, string kind)
    {
        string plural = kind.ToLowerInvariant() + (kind == "GatewayClass" ? "es" : "s");
        await cluster.Cluster.ApplyAsync($$"""
            apiVersion: apiextensions.k8s.io/v1
            kind: CustomResourceDefinition
            metadata: {name: {{plural}}.{{group}}, annotations: {api-approved.kubernetes.io: unapproved} }
            spec: {group: {{group}}, scope: {{(kind == "GatewayClass" ? "Cluster" : "Namespaced")}},
              names: {kind: {{kind}}, plural: {{plural}} }, versions: [{name: {{version}}, served: true, storage: true,
                schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true} } }]}
            """, Cancel);
    }

    /// <summary>Runs the command until its output matches.</summary>
    private async Task SaysAsync(string ns, string pattern, params string[] args) => await Wait.ForAsync(
        () => RunAsync(cluster.Cluster.KubeconfigPath, ["-n", ns, .. args]),
        answer => Regex.IsMatch(answer.Text, pattern, RegexOptions.Singleline), static answer => answer.Text, what: pattern);

    /// <returns>Null if every step gets its answer; else what was answered.</returns>
    private async Task<string?> TryAsync(string ns, string[] steps)
    {
        await cluster.EnsureNamespaceAsync(ns);
        TimeProvider clock = cluster.Clock;
        foreach (string step in steps)
        {
            if (step == Later)
            {
                clock = new LaterClock(clock);
                continue;
            }

            if (step.Split(' ', 3) is not ["=" or "-" or "?", var named, .. var pattern])
            {
                await cluster.Cluster.ApplyAsync("---\n" + step, ns, Cancel);
                continue;
            }

            (KnownKind kind, string name) = ((await KnownKind.FindAsync(cluster.Client, named.Split('/')[0], Cancel))!,
                named.Split('/')[1]);
            if (step[0] == '-')
            {
                await cluster.Client.DeleteAsync(kind.Resource, new ObjectKey(kind.IsNamespaced ? ns : "", name), new DeleteOptions(),
                    Cancel);
                continue;
            }

            try
            {
                await Wait.ForAsync(
                    () => new WhyAnswerer(cluster.Client, new Wording(false), clock).AskAsync(kind, ns, name, false, Cancel),
                    answer => step[0] == '=' ? answer.Finding.Health == Health.Well
                        : answer.Finding.Health >= Health.Waiting && Regex.IsMatch(TextOf(answer.Finding), pattern[0]),
                    static answer => $"{answer.Finding.Health}: {TextOf(answer.Finding)}",
                    what: $"{ns}: {step}");
            }
            catch (TimeoutException e)
            {
                return e.Message;
            }
        }

        return null;
    }

    private static string TextOf(Finding found) => $"{found.Text} | {found.Detail} | {string.Join(' ', found.Log)} | {found.Next}";

    private static string Make(string apiVersion, string kind, string fields) =>
        $"{{apiVersion: {apiVersion}, kind: {kind}, metadata: {{name: a}}, {fields.ReplaceLineEndings(" ")}}}";

    private static string Fields(string container, string pod, string behavior, string image) =>
        $"metadata: {{name: a, labels: {{app: a}}, annotations: {{simulation.kapell/a: '{behavior}'}}}}, "
            + $"spec: {{containers: [{{name: a, image: {image}, {container}}}], {pod}}}";

    private static string Pod(string container = "", string pod = "", string behavior = "", string image = "a") =>
        $"{{apiVersion: v1, kind: Pod, {Fields(container, pod, behavior, image)}}}";

    private static string Template(string container = "", string pod = "", string behavior = "", string image = "a") =>
        $"template: {{{Fields(container, pod, behavior, image)}}}";

    private static string Workload(string kind, string container = "", string pod = "", string spec = "", string behavior = "",
        string image = "a") =>
        Make(Apps, kind, $"spec: {{selector: {{matchLabels: {{app: a}}}}, {Template(container, pod, behavior, image)}, {spec}}}");

    private static string Service(string port, string app = "a") =>
        Make("v1", "Service", $"spec: {{selector: {{app: {app}}}, ports: [{{port: 80, {port}}}]}}");

    private static string Policy(string spec) => Make(Net, "NetworkPolicy", $"spec: {{podSelector: {{}}, {spec}}}");

    private static string Ingress(string type = "a", string service = "a", int port = 80, string more = "") => Make(Net, "Ingress",
        $"spec: {{ingressClassName: {type}, {more} defaultBackend: {{service: {{name: {service}, port: {{number: {port}}}}}}}}}");

    private static string Certificate(string host, int lastYear)
    {
        using ECDsa key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        using X509Certificate2 certificate = new CertificateRequest("CN=" + host, key, HashAlgorithmName.SHA256)
            .CreateSelfSigned(DateTimeOffset.UnixEpoch, new DateTimeOffset(lastYear, 6, 1, 0, 0, 0, TimeSpan.Zero));
        return Make("v1", "Secret", $"stringData: {{tls.crt: \"{certificate.ExportCertificatePem().ReplaceLineEndings("\\n")}\"}}");
    }

    private static string Accepted(string status) =>
        $"conditions: [{{type: Accepted, status: '{status}', reason: Why, message: because}}, {{type: Programmed, status: 'True'}}]";

    private static string Gateway(string type, string accepted = "True") => Make(Gateways, "Gateway",
        $"spec: {{gatewayClassName: {type}}}, status: {{{Accepted("True")}, listeners: [{{name: web, {Accepted(accepted)}}}]}}");

    private static string Route(string accepted = "") => Make(Gateways, "HTTPRoute",
        "spec: {parentRefs: [{name: a}], rules: [{backendRefs: [{name: a, port: 80}]}]}"
            + (accepted.Length == 0 ? "" : $", status: {{parents: [{{parentRef: {{name: a}}, {Accepted(accepted)}}}]}}"));

    private static string Cron(string spec) =>
        Make("batch/v1", "CronJob", $"spec: {{{spec}, jobTemplate: {{spec: {{{Template(pod: "restartPolicy: Never")}}}}}}}");

    private static string Scaler(string target) => Make("autoscaling/v2", "HorizontalPodAutoscaler",
        $"spec: {{maxReplicas: 3, scaleTargetRef: {{apiVersion: apps/v1, kind: Deployment, name: {target}}}}}");

    private sealed class LaterClock(TimeProvider clock) : TimeProvider
    {
        public override DateTimeOffset GetUtcNow() => clock.GetUtcNow().AddMinutes(10);
    }
}
