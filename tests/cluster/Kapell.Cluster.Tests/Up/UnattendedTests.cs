using System.Net;
using System.Net.Sockets;
using System.Text;
using Kapell.Base;
using Kapell.Client;
using Kapell.Cluster.Manifests;
using Kapell.Cluster.Objects;
using Kapell.Machinery;
using Kapell.Machinery.Yaml;
using Kapell.TestKit;
using Microsoft.Extensions.Time.Testing;
using Xunit;

namespace Kapell.Cluster.Tests.Up;

/// <summary>The faults that a cluster cannot heal, and the commands that <c>kapell status</c> names for them.</summary>
public sealed class UnattendedTests
{
    private const string Creating = "state: {waiting: {reason: ContainerCreating}}";

    private static CancellationToken None => TestContext.Current.CancellationToken;

    [Fact]
    public async Task A_server_starts_beside_a_dead_webhook_and_names_it()
    {
        static string Webhook(string name, string policy) => $$"""
            ---
            {apiVersion: admissionregistration.k8s.io/v1, kind: ValidatingWebhookConfiguration, metadata: {name: {{name}} },
             webhooks: [{name: {{name}}.kapell.test, admissionReviewVersions: [v1], sideEffects: None, failurePolicy: {{policy}},
               clientConfig: {url: "https://127.0.0.1:{{Ports.Next()}}/"},
               rules: [{apiGroups: ["*"], apiVersions: ["*"], operations: [CREATE, UPDATE], resources: ["*"]}]}]}

            """;
        await using LoopbackServer server = new();
        await server.StartAsync();
        byte[] webhooks = Encoding.UTF8.GetBytes(Webhook("lax", "Ignore") + Webhook("strict", "Fail"));
        await new Applier(server.Client, "test", TimeProvider.System).ApplyAsync(ManifestFiles.Parse(webhooks, "test"), "", None);

        server.Options = server.Options with { Disabled = [.. server.Options.Disabled.Except(["history"])] }; // needs new roles
        await server.StartAsync();
        Assert.Contains("strict.kapell.test", server.Role.Postponed.Fault, StringComparison.Ordinal);
        ProblemException dead = Assert.Single(await AdmissionCheck.FindAsync(server.Client.Config, TimeProvider.System, None));
        Assert.StartsWith("kubectl delete validatingwebhookconfiguration strict;", dead.NextStep, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("Fail", "pods", "namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: kube-public}}", "own writes fail")]
    [InlineData("Fail", "pods", "objectSelector: {matchLabels: {inject: sidecar}}", "own writes fail")]
    [InlineData("Fail", "pods", "objectSelector: {matchExpressions: [{key: inject, operator: Exists}]}", "own writes fail")]
    [InlineData("Fail", "replicasets", "matchPolicy: Exact", "own writes fail")]
    [InlineData("Fail", "jobs", "matchPolicy: Exact", "own writes fail")]
    [InlineData("Fail", "pods/binding", "namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: kube-public}}", "own writes fail")]
    [InlineData("Fail", "pods/status", "matchPolicy: Exact", "own writes fail")]
    [InlineData("Fail", "serviceaccounts/token", "matchPolicy: Exact", "own writes fail")]
    [InlineData("Fail", "persistentvolumeclaims", "matchPolicy: Exact", "own writes fail")]
    [InlineData("Fail", "persistentvolumes", "matchPolicy: Exact", "own writes fail")]
    [InlineData("Ignore", "leases", "matchPolicy: Exact", "lose their Lease")]
    public async Task A_silent_webhook_is_named_despite_its_selector_or_policy(string policy, string resource, string more, string said)
    {
        using TcpListener silent = new(IPAddress.Loopback, Ports.Next());
        silent.Start();
        await using LoopbackServer server = new();
        await server.StartAsync();
        byte[] objects = Encoding.UTF8.GetBytes($$"""
            ---
            {apiVersion: coordination.k8s.io/v1, kind: Lease, metadata: {name: kube-controller-manager, namespace: kube-system} }
            ---
            {apiVersion: v1, kind: ServiceAccount, metadata: {name: default, namespace: default} }
            ---
            {apiVersion: v1, kind: ServiceAccount, metadata: {name: default, namespace: kube-public} }
            ---
            {apiVersion: v1, kind: Pod, metadata: {name: a, namespace: default}, spec: {containers: [{name: a, image: busybox}]} }
            ---
            {apiVersion: admissionregistration.k8s.io/v1, kind: MutatingWebhookConfiguration, metadata: {name: silent},
             webhooks: [{name: silent.kapell.test, admissionReviewVersions: [v1], sideEffects: None, failurePolicy: {{policy}}, {{more}},
               timeoutSeconds: 6, clientConfig: {url: "https://{{silent.LocalEndpoint}}/"},
               rules: [{apiGroups: ["*"], apiVersions: ["*"], operations: [CREATE, UPDATE], resources: [{{resource}}]}]}]}
            """);
        await new Applier(server.Client, "test", TimeProvider.System).ApplyAsync(ManifestFiles.Parse(objects, "test"), "", None);

        List<ProblemException> dead = await Wait.ForAsync(
            () => AdmissionCheck.FindAsync(server.Client.Config, TimeProvider.System, None), static found => found.Count > 0);

        Assert.Contains(said, Assert.Single(dead).Why, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("DELETE", "pods", "Fail")]
    [InlineData("UPDATE", "pods", "Fail")]
    [InlineData("UPDATE", "persistentvolumeclaims", "Fail")]
    [InlineData("DELETE", "pods", "Ignore")]
    public async Task A_dead_webhook_for_existing_objects_is_named_and_the_pod_stays(string operation, string resource, string policy)
    {
        await using LoopbackServer server = new();
        await server.StartAsync();
        byte[] objects = Encoding.UTF8.GetBytes($$"""
            ---
            {apiVersion: v1, kind: ServiceAccount, metadata: {name: default, namespace: default} }
            ---
            {apiVersion: v1, kind: Pod, metadata: {name: a, namespace: default}, spec: {containers: [{name: a, image: busybox}]} }
            ---
            {apiVersion: v1, kind: Pod, metadata: {name: b, namespace: default, labels: {guarded: "yes"} },
             spec: {nodeName: one, containers: [{name: a, image: busybox}]} }
            ---
            {apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: b, namespace: default, labels: {guarded: "yes"} },
             spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi} } } }
            ---
            {apiVersion: admissionregistration.k8s.io/v1, kind: ValidatingWebhookConfiguration, metadata: {name: guard},
             webhooks: [{name: guard.kapell.test, admissionReviewVersions: [v1], sideEffects: None, failurePolicy: {{policy}},
               clientConfig: {url: "https://127.0.0.1:{{Ports.Next()}}/"},
               objectSelector: {matchExpressions: [{key: guarded, operator: In, values: ["yes"]}]},
               rules: [{apiGroups: [""], apiVersions: [v1], operations: [{{operation}}], resources: [{{resource}}]}]}]}
            """);
        await new Applier(server.Client, "test", TimeProvider.System).ApplyAsync(ManifestFiles.Parse(objects, "test"), "", None);

        await Wait.ForAsync(() => AdmissionCheck.FindAsync(server.Client.Config, TimeProvider.System, None),
            found => found.Count == (policy == "Fail" ? 1 : 0));

        Assert.False((await server.Client.GetAsync(Resources.Pods, new ObjectKey("default", "b"), None)).IsDeleting);
    }

    [Fact]
    public async Task A_scheduler_whose_lease_nobody_renews_is_named()
    {
        await using LoopbackServer server = new();
        await server.StartAsync();
        Task RenewAsync(DateTimeOffset at) => new Applier(server.Client, "test", TimeProvider.System).ApplyAsync(ManifestFiles.Parse(
            Encoding.UTF8.GetBytes($$"""
                ---
                {apiVersion: coordination.k8s.io/v1, kind: Lease, metadata: {name: kube-scheduler, namespace: kube-system},
                 spec: {renewTime: "{{at.UtcDateTime:s}}.000000Z"} }
                """), "test"), "", None);
        IdleLeaders leaders = new(server.Client, TimeProvider.System) { Patience = TimeSpan.Zero };
        Assert.Null(await leaders.FindAsync("restart", None));

        await RenewAsync(DateTimeOffset.UnixEpoch);
        Assert.StartsWith("no scheduler renews", (await leaders.FindAsync("restart", None))?.Why, StringComparison.Ordinal);

        // A leader whose clock is behind renews its Lease with old times.
        Task<ProblemException?> patient = new IdleLeaders(server.Client, TimeProvider.System).FindAsync("restart", None);
        for (int second = 1; !patient.IsCompleted; second++)
        {
            await RenewAsync(DateTimeOffset.UnixEpoch.AddSeconds(second));
        }

        Assert.Null(await patient);
    }

    [Fact]
    public async Task A_dead_webhook_that_only_a_workloads_pods_match_is_named_while_it_lacks_them()
    {
        await using LoopbackServer server = new();
        server.Options = server.Options with { ApiServerOnly = false };
        await server.StartAsync();
        Task ApplyAsync(string objects) => new Applier(server.Client, "test", TimeProvider.System)
            .ApplyAsync(ManifestFiles.Parse(Encoding.UTF8.GetBytes("---\n" + objects), "test"), "", None);
        Task ScaleAsync(int replicas) => ApplyAsync($$"""
            {apiVersion: apps/v1, kind: StatefulSet, metadata: {name: db, namespace: default},
             spec: {replicas: {{replicas}}, selector: {matchLabels: {a: b} },
               template: {metadata: {labels: {a: b}, annotations: {inject: "on"} }, spec: {containers: [{name: a, image: busybox}]} } } }
            """);
        Task<List<ProblemException>> FindAsync() => AdmissionCheck.FindAsync(server.Client.Config, TimeProvider.System, None);
        await ApplyAsync($$"""
            {apiVersion: admissionregistration.k8s.io/v1, kind: MutatingWebhookConfiguration, metadata: {name: injector},
             webhooks: [{name: injector.kapell.test, admissionReviewVersions: [v1], sideEffects: None,
               clientConfig: {url: "https://127.0.0.1:{{Ports.Next()}}/"},
               matchConditions: [{name: a, expression: "has(object.metadata.annotations)"}],
               rules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods]}]}]}
            """);
        Assert.Empty(await FindAsync());

        await ScaleAsync(1);
        ProblemException dead = Assert.Single(await Wait.ForAsync(FindAsync, static found => found.Count > 0));
        Assert.StartsWith("kubectl delete mutatingwebhookconfiguration injector;", dead.NextStep, StringComparison.Ordinal);

        await ScaleAsync(0);
        Assert.Empty(await FindAsync());
    }

    [Fact]
    public async Task Of_two_webhooks_with_one_name_only_the_dead_one_is_named_even_in_a_restricted_namespace()
    {
        static string Webhook(string name, string resource) => $$"""
            ---
            {apiVersion: admissionregistration.k8s.io/v1, kind: ValidatingWebhookConfiguration, metadata: {name: {{name}} },
             webhooks: [{name: same.kapell.test, admissionReviewVersions: [v1], sideEffects: None,
               clientConfig: {url: "https://127.0.0.1:{{Ports.Next()}}/"},
               rules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [{{resource}}]}]}]}

            """;
        ProblemException dead = await FindOneAsync("""
            {apiVersion: v1, kind: Namespace, metadata: {name: a, labels: {pod-security.kubernetes.io/enforce: restricted} } }
            ---
            {apiVersion: v1, kind: ServiceAccount, metadata: {name: default, namespace: a} }

            """ + Webhook("other", "secrets") + Webhook("dead", "pods"));

        Assert.StartsWith("kubectl delete validatingwebhookconfiguration dead;", dead.NextStep, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Silent_webhooks_that_may_fail_but_together_outlast_a_request_are_named()
    {
        using TcpListener silent = new(IPAddress.Loopback, Ports.Next());
        silent.Start();
        string Webhook(string kind, int seconds) => $$"""
            ---
            {apiVersion: admissionregistration.k8s.io/v1, kind: {{kind}}WebhookConfiguration, metadata: {name: silent},
             webhooks: [{name: silent.kapell.test, admissionReviewVersions: [v1], sideEffects: None, failurePolicy: Ignore,
               timeoutSeconds: {{seconds}}, clientConfig: {url: "https://{{silent.LocalEndpoint}}/"},
               rules: [{apiGroups: [apps], apiVersions: [v1], operations: [CREATE], resources: [replicasets]}]}]}

            """;
        ProblemException slow = await FindOneAsync(Webhook("Mutating", 29) + Webhook("Validating", 30));

        Assert.StartsWith("kubectl delete validatingwebhookconfiguration silent;", slow.NextStep, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_policy_that_stops_the_scheduler_is_named()
    {
        ProblemException denied = await FindOneAsync("""
            {apiVersion: coordination.k8s.io/v1, kind: Lease, metadata: {name: kube-scheduler, namespace: kube-system},
             spec: {renewTime: "2020-01-01T00:00:00.000000Z"}}
            ---
            {apiVersion: admissionregistration.k8s.io/v1, kind: ValidatingAdmissionPolicy, metadata: {name: team}, spec: {
              matchConstraints: {resourceRules: [{apiGroups: ["*"], apiVersions: ["*"], operations: [UPDATE], resources: ["*"]}]},
              validations: [{expression: has(object.metadata.labels)}]}}
            ---
            {apiVersion: admissionregistration.k8s.io/v1, kind: ValidatingAdmissionPolicyBinding, metadata: {name: team},
             spec: {policyName: team, validationActions: [Deny]}}
            """);

        Assert.Matches("^kube-scheduler does not work.*ValidatingAdmissionPolicy 'team'", denied.Why);
        Assert.StartsWith("kubectl delete validatingadmissionpolicybinding team;", denied.NextStep, StringComparison.Ordinal);
    }

    [Fact]
    public void Workloads_wait_for_a_person_if_a_replacement_could_lose_data()
    {
        const string Deleting = "deletionTimestamp: '2026-01-01T00:00:00Z'";
        static KubeObject Node(string name, string ready) =>
            Parse($"{{metadata: {{name: {name}}}, status: {{conditions: [{{type: Ready, status: '{ready}'}}]}}}}");
        static KubeObject Pod(string owner, string name, string metadata, string spec, string status = "") => Parse(
            $"{{metadata: {{namespace: shop, name: {name}-0, ownerReferences: [{{controller: true, kind: {owner}, name: {name}}}], "
            + $"{metadata}}}, spec: {{{spec}}}, status: {{{status}}}}}");
        KubeObject volume = Parse("""
            {metadata: {name: v}, status: {phase: Bound}, spec: {claimRef: {namespace: shop, name: data}, nodeAffinity: {required:
              {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [dead]}]}]}}}}
            """);
        const string Claim = "volumes: [{name: v, persistentVolumeClaim: {claimName: data}}]";
        KubeObject[] pods =
        [
            Pod("ReplicaSet", "web", Deleting, "nodeName: dead"),
            Pod("StatefulSet", "rolling", Deleting, "nodeName: well"),
            Pod("StatefulSet", "queue", Deleting, "nodeName: dead"),
            Pod("ReplicaSet", "db", Deleting, "nodeName: dead, " + Claim),
            Pod("ReplicaSet", "db", "", Claim),
            Pod("Job", "done", "", "nodeName: dead, " + Claim, "phase: Succeeded"),
            Pod("ReplicaSet", "logs", "", "nodeName: well", "containerStatuses: [{state: {waiting: {reason: ClaimExceeded, message: m}}}]"),
        ];

        ProblemException[] found = [.. new WaitingWorkloads([Node("dead", "Unknown"), Node("well", "True")], [volume]).Among(pods)];
        Assert.Equal(["shop/queue", "shop/db", "shop/logs"], found.Select(static p => p.Why.Split(' ')[1]));
        Assert.StartsWith("kubectl delete pod queue-0 --namespace shop --force;", found[0].NextStep, StringComparison.Ordinal);
        Assert.Contains("kapell remove dead --abandon-volumes", found[1].NextStep, StringComparison.Ordinal);

        KubeObject full = Parse("{metadata: {name: dead}, status: {conditions: [{type: DiskPressure, status: 'True'}]}}");
        Assert.Equal("ReplicaSet shop/db waits for room on dead, whose disk has its claim shop/data",
            Assert.Single(new WaitingWorkloads([full], [volume]).Among(pods[..^1])).Why);
        KubeObject cordoned = Parse("{metadata: {name: dead}, spec: {unschedulable: true}}");
        Assert.StartsWith("kubectl uncordon dead;", Assert.Single(new WaitingWorkloads([cordoned], [volume]).Among(pods[..^1])).NextStep,
            StringComparison.Ordinal);
        Assert.Equal("ReplicaSet shop/db waits, because dead has left with its claim shop/data",
            Assert.Single(new WaitingWorkloads([Node("well", "True")], [volume]).Among(pods[..^1])).Why);

        KubeObject recreated = Parse("{metadata: {namespace: shop, name: app}, spec: {replicas: 1, strategy: {type: Recreate}}}");
        KubeObject[] ending = [Pod("Job", "night", Deleting, "nodeName: dead"), pods[0],
            Pod("ReplicaSet", "app-x", Deleting + ", labels: {pod-template-hash: x}", "nodeName: dead")];
        Assert.Equal(["shop/night", "shop/app-x"], new WaitingWorkloads([Node("dead", "Unknown")], []) { Deployments = [recreated] }
            .Among(ending).Select(static p => p.Why.Split(' ')[1]));

        KubeObject apart = Parse(volume.Root.GetRawText().Replace("dead", "well").Replace("\"data\"", "\"log\""));
        KubeObject both = Pod("Job", "both", "", Claim[..^1] + ", {name: w, persistentVolumeClaim: {claimName: log}}]");
        Assert.Equal("kapell volumes move shop/log dead",
            Assert.Single(new WaitingWorkloads([Node("dead", "True"), Node("well", "True")], [volume, apart]).Among([both])).NextStep);
    }

    [Fact]
    public void The_ports_of_sites_are_those_of_the_own_classes_and_of_served_listeners()
    {
        static KubeObject Gateway(string writer, int port, string programmed) => Parse($$"""
            {spec: {listeners: [{name: a, port: {{port}} }]},
             status: {conditions: [{type: Programmed, status: 'True', message: '{{writer}}: the Gateway is served'}],
               listeners: [{name: a, conditions: [{type: Programmed, status: '{{programmed}}'}]}]} }
            """);
        KubeObject[] ingresses = [Parse("{metadata: {annotations: {kubernetes.io/ingress.class: nginx}}}"),
            Parse("{spec: {ingressClassName: other, tls: [{}]}}")];
        KubeObject[] gateways =
            [Gateway("kapell.io/gateway", 8080, "True"), Gateway("kapell.io/gateway", 22, "False"), Gateway("other.test/gw", 81, "True")];

        Assert.Equal([80, 8080], HarmfulPods.PortsOfSites(["kapell", "nginx"], ingresses, gateways));
        Assert.Equal([80, 443], HarmfulPods.PortsOfSites(["other"], ingresses, []));
    }

    [Theory]
    [InlineData("StatefulSet", "spec: {replicas: 2}", 1, true)]
    [InlineData("StatefulSet", "spec: {replicas: 3}", 2, false)]
    [InlineData("StatefulSet", "spec: {replicas: 0}", 0, false)]
    [InlineData("Deployment", "spec: {replicas: 3}", 1, false)]
    [InlineData("CronJob", "status: {active: [{name: nightly-1}]}", 0, true)]
    [InlineData("CronJob", "status: {}", 0, false)]
    public void A_workload_is_down_without_a_pod_or_without_a_majority(string kind, string fields, int ready, bool isDown)
    {
        KubeObject[] pods = [.. Enumerable.Repeat(Parse("{status: {conditions: [{type: Ready, status: 'True'}]}}"), ready)];

        Assert.Equal(isDown, new Workload(kind, Parse($"{{{fields}}}"), pods).IsDown);
    }

    [Theory]
    [InlineData("", Creating, 6, "has waited on one for over 5 minutes")]
    [InlineData("", Creating, 2, null)]
    [InlineData("", "state: {running: {}}", 6, null)]
    [InlineData("ownerReferences: [{apiVersion: v1, kind: Namespace, name: default, uid: a, controller: true}]", Creating, 6, "Namespace")]
    public async Task A_pod_that_hangs_without_an_error_is_named(string owner, string state, int minutes, string? said)
    {
        await using LoopbackServer server = new();
        await server.StartAsync();

        // The bare pod has run for an hour. The operator's is new, and only its owner is old.
        DateTimeOffset born = DateTimeOffset.UtcNow.AddHours(1), down = owner.Length == 0 ? born.AddHours(1) : born;
        KubeObject pod = Parse($$"""
            {metadata: {namespace: default, name: db, uid: db, creationTimestamp: '{{KubeTime.Format(born)}}', {{owner}} },
             spec: {nodeName: one, restartPolicy: Always},
             status: {phase: Running, startTime: '{{KubeTime.Format(born)}}', containerStatuses: [{name: a, {{state}} }],
               conditions: [{type: Ready, status: 'False', lastTransitionTime: '{{KubeTime.Format(down)}}'}]} }
            """);
        StuckWorkloads stuck = new(server.Client, static _ => "", new FakeTimeProvider(down.AddMinutes(minutes)));
        List<ProblemException> found = await stuck.FindAsync([pod], None);

        Assert.Contains(said ?? "Pod default/db has too few ready pods", Assert.Single(said is null ? stuck.Others : found).Why,
            StringComparison.Ordinal);
        Assert.Empty(said is null ? found : stuck.Others);
    }

    [Theory]
    [InlineData("Running")]
    [InlineData("Pending")]
    public void A_claim_without_its_volume_is_named_with_the_restore_that_mends_it(string phase)
    {
        KubeObject pod = Parse($$"""
            {metadata: {namespace: shop, name: db}, spec: {volumes: [{persistentVolumeClaim: {claimName: data} }]},
             status: {phase: {{phase}} } }
            """);
        KubeObject claim = Parse("{metadata: {namespace: shop, name: data}, status: {phase: Lost}}");

        ProblemException found = Assert.Single(new HarmfulPods([pod]).OnDeletedClaims([claim], DateTimeOffset.UtcNow));

        Assert.EndsWith("--only shop/pvc/data", found.NextStep, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_CronJob_whose_Jobs_are_refused_is_named_until_one_is_created()
    {
        await using LoopbackServer server = new();
        await server.StartAsync();
        KubeObject nightly = await server.Client.CreateAsync(Resources.CronJobs, "default", Parse("""
            {metadata: {name: nightly}, spec: {schedule: '@yearly',
              jobTemplate: {spec: {template: {spec: {restartPolicy: Never, containers: [{name: a, image: a}]}}}}}}
            """).ToNode(), None);
        await server.Client.PatchAsync(Resources.CronJobs, nightly.Key, PatchKind.Merge,
            Parse("{status: {lastSuccessfulTime: '2026-01-01T00:00:00Z'}}").ToNode(), RequestOptions.For("status"), None);
        async Task<List<ProblemException>> FindAfterAsync(string reason)
        {
            await server.Client.CreateAsync(Resources.Events, "default", Parse($$"""
                {metadata: {generateName: a}, involvedObject: {kind: CronJob, namespace: default, name: nightly, uid: {{nightly.Uid}} },
                 reason: {{reason}}, message: exceeded quota, firstTimestamp: '2026-01-02T00:00:00Z'}
                """).ToNode(), None);
            return await new StuckWorkloads(server.Client, static _ => "", TimeProvider.System).FindAsync([], None);
        }

        Assert.EndsWith("refused: exceeded quota", Assert.Single(await FindAfterAsync("FailedCreate")).Why, StringComparison.Ordinal);
        Assert.Empty(await FindAfterAsync("SuccessfulCreate"));
    }

    [Fact]
    public async Task An_evicted_pod_without_a_controller_is_a_fault()
    {
        await using LoopbackServer server = new();
        await server.StartAsync();
        KubeObject pod = Parse("""
            {metadata: {namespace: default, name: db, uid: db, creationTimestamp: '2026-01-01T00:00:00Z'},
             spec: {nodeName: one, restartPolicy: Always},
             status: {phase: Failed, reason: Evicted, message: The node was low on memory., startTime: '2026-01-01T00:00:00Z',
               conditions: [{type: Ready, status: 'False', lastTransitionTime: '2026-02-01T00:00:00Z'}]} }
            """);

        ProblemException found =
            Assert.Single(await new StuckWorkloads(server.Client, static _ => "", TimeProvider.System).FindAsync([pod], None));

        Assert.EndsWith("no controller replaces it: The node was low on memory.", found.Why, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData(2)]
    [InlineData(-2)]
    public async Task A_successor_whose_binding_is_rejected_is_named_also_after_the_clock_was_set_back(int hours)
    {
        await using LoopbackServer server = new();
        await server.StartAsync();
        KubeObject owner = await server.Client.CreateAsync(Resources.ConfigMaps, "default", Parse("{metadata: {name: db}}").ToNode(), None);
        await server.Client.CreateAsync(Resources.Events, "default", Parse("""
            {metadata: {name: a}, involvedObject: {kind: Pod, namespace: default, name: db, uid: db}, type: Warning,
             reason: FailedScheduling, message: 'binding rejected: a webhook'}
            """).ToNode(), None);
        DateTimeOffset born = DateTimeOffset.UtcNow.AddHours(hours);
        KubeObject pod = Parse($$"""
            {metadata: {namespace: default, name: db, uid: db, creationTimestamp: '{{KubeTime.Format(born)}}',
               ownerReferences: [{apiVersion: v1, kind: ConfigMap, name: db, uid: {{owner.Uid}}, controller: true}]},
             spec: {restartPolicy: Always}, status: {phase: Pending} }
            """);
        StuckWorkloads stuck = new(server.Client, static _ => "", new FakeTimeProvider(born.AddMinutes(1)));

        Assert.EndsWith("binding rejected: a webhook", Assert.Single(await stuck.FindAsync([pod], None)).Why, StringComparison.Ordinal);
    }

    private static KubeObject Parse(string yaml) => KubeObject.From(YamlToJson.Convert(Encoding.UTF8.GetBytes(yaml), out _)!.AsObject());

    private static async Task<ProblemException> FindOneAsync(string objects)
    {
        await using LoopbackServer server = new();
        await server.StartAsync();
        await new Applier(server.Client, "test", TimeProvider.System)
            .ApplyAsync(ManifestFiles.Parse(Encoding.UTF8.GetBytes(objects), "test"), "", None);
        return Assert.Single(await Wait.ForAsync(
            () => AdmissionCheck.FindAsync(server.Client.Config, TimeProvider.System, None), static found => found.Count > 0));
    }
}
