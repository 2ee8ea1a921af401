using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using System.Threading.Channels;
using Kapell.Client;
using Kapell.Cluster.Tests.Testing;
using Kapell.Machinery;
using Kapell.TestKit;
using Xunit;

namespace Kapell.Cluster.Tests.Specs;

/// <summary>
/// The life cycle that the Kubernetes conformance suite requires of each kind: discovery, create, get, update, patch,
/// list by label, update status and delete, while a watch sees each step once. All controllers run, as in a real cluster.
/// </summary>
public sealed class LifeTests(ClusterFixture cluster) : IClassFixture<ClusterFixture>
{
    private const string Conditions =
        """{"conditions":[{"type":"Seen","status":"True","reason":"Test","message":"by a test","lastTransitionTime":"2026-01-02T03:04:05Z"}]}""";
    private const string Pod = "metadata: {labels: {a: b}}, spec: {restartPolicy: Never, containers: [{name: a, image: busybox}]}";
    private const string Workload = "selector: {matchLabels: {a: b}}, " + SpecRequests.Template;
    private const string Rules = "[{apiGroups: [none], apiVersions: [v1], operations: [CREATE], resources: [nones]}]";
    private const string Webhooks = "webhooks: [{name: a.b.example, admissionReviewVersions: [v1], sideEffects: None, "
        + "clientConfig: {service: {namespace: life, name: none}}}]";
    private static readonly CancellationToken None = TestContext.Current.CancellationToken;

    /// <summary>Each row has the resource, whether it is namespaced, the object, and the status to set.</summary>
    public static TheoryData<string, bool, string, string> Kinds { get; } = new()
    {
        { "/v1/podtemplates", true, $"template: {{{Pod}}}", "" },
        { "/v1/configmaps", true, "data: {a: b}", "" },
        { "/v1/serviceaccounts", true, "{}", "" },
        { "/v1/limitranges", true, "spec: {limits: [{type: Container, max: {cpu: 1}}]}", "" },
        { "/v1/resourcequotas", true, "spec: {hard: {cpu: 1, memory: 500Mi}}", """{"hard":{"cpu":"2","memory":"1Gi"}}""" },
        { "/v1/events", true, "{message: m, reason: Test, type: Normal, involvedObject: {namespace: life}}", "" },
        { "/v1/nodes", false, "{}", Conditions.Replace("Seen", "Ready", StringComparison.Ordinal) },
        { "/v1/persistentvolumes", false,
            "spec: {capacity: {storage: 1Gi}, accessModes: [ReadWriteOnce], storageClassName: none, hostPath: {path: /tmp/none}}",
            """{"message":"m","reason":"r"}""" },
        { "/v1/persistentvolumeclaims", true,
            "spec: {accessModes: [ReadWriteOnce], storageClassName: none, resources: {requests: {storage: 1Gi}}}", Conditions },
        { "apps/v1/controllerrevisions", true, "{revision: 1, data: {}}", "" },
        { "batch/v1/jobs", true, $"spec: {{suspend: true, template: {{{Pod}}}}}", """{"conditions":[{"type":"Seen","status":"True"}]}""" },
        { "flowcontrol.apiserver.k8s.io/v1/flowschemas", false,
            "spec: {matchingPrecedence: 9000, priorityLevelConfiguration: {name: global-default}, rules: [{subjects: [{kind: User, user: "
                + "{name: nobody-here}}], nonResourceRules: [{verbs: ['*'], nonResourceURLs: ['*']}]}]}",
            Conditions },
        { "flowcontrol.apiserver.k8s.io/v1/prioritylevelconfigurations", false,
            "spec: {type: Limited, limited: {nominalConcurrencyShares: 2, limitResponse: {type: Reject}}}", Conditions },
        { "admissionregistration.k8s.io/v1/validatingadmissionpolicies", false,
            $"spec: {{matchConstraints: {{resourceRules: {Rules}}}, validations: [{{expression: 'true'}}]}}", Conditions },
        { "admissionregistration.k8s.io/v1/validatingadmissionpolicybindings", false,
            "spec: {policyName: none.example.com, validationActions: [Deny]}", "" },
        { "networking.k8s.io/v1/ipaddresses", false,
            "spec: {parentRef: {group: mygroup, resource: myresources, namespace: foo, name: bar}}", "" },
        { "networking.k8s.io/v1/servicecidrs", false, "spec: {cidrs: [203.0.113.0/24]}", Conditions },
        { "resource.k8s.io/v1/deviceclasses", false, "spec: {}", "" },
        { "resource.k8s.io/v1/resourceclaims", true,
            "spec: {devices: {requests: [{name: a, exactly: {deviceClassName: none.example.com}}]}}", "{}" },
        { "resource.k8s.io/v1/resourceclaimtemplates", true,
            "spec: {spec: {devices: {requests: [{name: a, exactly: {deviceClassName: none.example.com}}]}}}", "" },
        { "resource.k8s.io/v1/resourceslices", false,
            "spec: {driver: none.example.com, allNodes: true, pool: {name: p, generation: 1, resourceSliceCount: 1}}", "" },
        { "storage.k8s.io/v1/csidrivers", false, "spec: {attachRequired: false}", "" },
        { "storage.k8s.io/v1/csinodes", false, "spec: {drivers: []}", "" },
        { "storage.k8s.io/v1/csistoragecapacities", true, "{storageClassName: none, capacity: 1Gi}", "" },
        { "storage.k8s.io/v1/storageclasses", false, "provisioner: none.example.com", "" },
        { "storage.k8s.io/v1/volumeattachments", false,
            "spec: {attacher: none.example.com, nodeName: none, source: {persistentVolumeName: none}}", """{"attached":true}""" },
        { "storage.k8s.io/v1/volumeattributesclasses", false, "{driverName: none.example.com, parameters: {a: b}}", "" },
        { "/v1/secrets", true, "stringData: {a: b}", "" },
        { "/v1/endpoints", true, "subsets: [{addresses: [{ip: 192.0.2.1}], ports: [{port: 80}]}]", "" },
        { "/v1/services", true, "spec: {type: LoadBalancer, loadBalancerClass: example.com/none, ports: [{port: 80}]}",
            """{"loadBalancer":{"ingress":[{"ip":"203.0.113.1"}]}}""" },
        { "/v1/pods", true,
            "spec: {schedulerName: none, containers: [{name: a, image: web}], volumes: [{name: a, csi: {driver: none.example.com}}]}",
            Conditions },
        { "/v1/replicationcontrollers", true, $"spec: {{replicas: 0, {SpecRequests.Template}}}", Conditions },
        { "apps/v1/daemonsets", true, $"spec: {{{Workload}}}", Conditions },
        { "apps/v1/deployments", true, $"spec: {{replicas: 0, {Workload}}}", Conditions },
        { "apps/v1/replicasets", true, $"spec: {{replicas: 0, {Workload}}}", Conditions },
        { "apps/v1/statefulsets", true, $"spec: {{replicas: 0, {Workload}}}",
            """{"collisionCount":0,"conditions":[{"type":"Seen","status":"True"}]}""" },
        { "batch/v1/cronjobs", true, $"spec: {{suspend: true, schedule: '@yearly', jobTemplate: {{spec: {{template: {{{Pod}}}}}}}}}",
            """{"lastScheduleTime":"2026-01-02T03:04:05Z"}""" },
        { "policy/v1/poddisruptionbudgets", true, "spec: {minAvailable: 1, selector: {matchLabels: {a: none}}}", Conditions },
        { "coordination.k8s.io/v1/leases", true, "spec: {holderIdentity: a}", "" },
        { "discovery.k8s.io/v1/endpointslices", true, "{addressType: IPv4, endpoints: [{addresses: [192.0.2.1]}]}", "" },
        { "events.k8s.io/v1/events", true, "{eventTime: '2026-01-02T03:04:05.000000Z', regarding: {namespace: life}, action: Do, "
            + "reason: Test, type: Normal, reportingController: test, reportingInstance: test}", "" },
        { "networking.k8s.io/v1/ingresses", true,
            "spec: {ingressClassName: none, defaultBackend: {service: {name: a, port: {number: 80}}}}",
            """{"loadBalancer":{"ingress":[{"ip":"203.0.113.1"}]}}""" },
        { "networking.k8s.io/v1/ingressclasses", false, "spec: {controller: example.com/none}", "" },
        { "node.k8s.io/v1/runtimeclasses", false, "handler: none", "" },
        { "admissionregistration.k8s.io/v1/validatingwebhookconfigurations", false, Webhooks, "" },
        { "admissionregistration.k8s.io/v1/mutatingwebhookconfigurations", false, Webhooks, "" },
        { "admissionregistration.k8s.io/v1/mutatingadmissionpolicies", false,
            $"spec: {{reinvocationPolicy: Never, matchConstraints: {{resourceRules: {Rules}}}, "
                + "mutations: [{patchType: JSONPatch, jsonPatch: {expression: '[JSONPatch{}].filter(p, false)'}}]}", "" },
        { "admissionregistration.k8s.io/v1/mutatingadmissionpolicybindings", false, "spec: {policyName: none.example.com}", "" },
        { "storagemigration.k8s.io/v1/storageversionmigrations", false,
            "spec: {resource: {group: none.example.com, resource: nones}}", "" },
        { "resource.k8s.io/v1/devicetaintrules", false, "spec: {taint: {key: example.com/none, effect: NoSchedule}}", "" },
        { "certificates.k8s.io/v1/certificatesigningrequests", false,
            "spec: {signerName: example.com/none, usages: [client auth], request: $PEM_REQUEST}", Conditions },
        { "certificates.k8s.io/v1/clustertrustbundles", false, "spec: {trustBundle: $AUTHORITY}", "" },
        { "certificates.k8s.io/v1/podcertificaterequests", true,
            "spec: {signerName: example.com/none, podName: a, podUID: a, serviceAccountName: a, serviceAccountUID: a, nodeName: a, "
                + "nodeUID: a, stubPKCS10Request: $REQUEST}", Conditions.Replace("Seen", "Denied", StringComparison.Ordinal) },
    };

    [Theory]
    [MemberData(nameof(Kinds))]
    public async Task Each_kind_passes_through_its_life_cycle(string path, bool hasNamespace, string yaml, string status)
    {
        string[] parts = path.Split('/');
        GroupVersionResource resource = new(parts[0], parts[1], parts[2]);
        string ns = hasNamespace ? "life" : "";
        string name = parts[2] == "ipaddresses" ? "255.255.255.255" : "life-" + parts[2];
        if (hasNamespace)
        {
            await cluster.EnsureNamespaceAsync(ns);
        }

        KubeObject served = await cluster.Client.GetPathAsync(parts[0].Length == 0 ? "/api/v1" : $"/apis/{parts[0]}/{parts[1]}", None);
        string[] names = [.. served.Root.Items("resources").Select(static r => r.Text("name"))];
        Assert.Contains(parts[2], names);
        Assert.True(status.Length == 0 || names.Contains(parts[2] + "/status"), "discovery lacks the status");

        ObjectKey key = new(ns, name);
        ListOptions ours = new() { LabelSelector = "life=" + parts[2] };
        JsonObject wanted = SpecRequests.Yaml(WithKeys(yaml)).AsObject();
        wanted["metadata"] = new JsonObject { ["name"] = name, ["labels"] = new JsonObject { ["life"] = parts[2] } };

        string from = (await cluster.Client.ListAsync(resource, "", ours, None)).ResourceVersion;
        Channel<WatchEvent> events = Channel.CreateUnbounded<WatchEvent>();
        using CancellationTokenSource stop = CancellationTokenSource.CreateLinkedTokenSource(None);
        Task watching = WatchAsync(resource, ours with { ResourceVersion = from }, events.Writer, stop.Token);

        KubeObject made = await cluster.Client.CreateAsync(resource, new ObjectKey(ns, ""), wanted,
            new RequestOptions { FieldValidation = "Strict" }, None);
        await SeeAsync(events.Reader, WatchEventType.Added, made);
        Assert.Equal(made.Uid, (await cluster.Client.GetAsync(resource, key, None)).Uid);

        KubeObject patched = await cluster.Client.PatchAsync(resource, key, PatchKind.Strategic,
            Node("""{"metadata":{"labels":{"patched":"yes"}}}"""), None);
        Assert.Equal("yes", patched.Labels["patched"]);
        await SeeAsync(events.Reader, WatchEventType.Modified, patched);
        KubeObject updated = await cluster.ChangeAsync(resource, key, "", json => json["metadata"]!["labels"]!["updated"] = "yes");
        Assert.Equal(("yes", "yes"), (updated.Labels["patched"], updated.Labels["updated"]));
        Assert.True(updated.ResourceVersion.Length > made.ResourceVersion.Length
            || string.CompareOrdinal(updated.ResourceVersion, made.ResourceVersion) > 0);

        if (status.Length > 0)
        {
            await PassThroughStatusAsync(resource, key, status);
        }

        Assert.Equal(name, Assert.Single((await cluster.Client.ListAsync(resource, "", ours, None)).Items).Name);
        await cluster.Client.DeleteAsync(resource, key, DeleteOptions.None, None);
        await UntilDeletedAsync();
        await SeeAsync(events.Reader, WatchEventType.Deleted, made);

        KubeObject again = await cluster.Client.CreateAsync(resource, ns, wanted, None);
        Assert.NotEqual(made.Uid, again.Uid);
        await cluster.Client.DeleteCollectionAsync(resource, ns, DeleteOptions.None, ours, None);
        await UntilDeletedAsync();
        await stop.CancelAsync();
        await watching;

        async Task UntilDeletedAsync()
        {
            if (parts[2] == "servicecidrs")
            {
                await cluster.JumpAsync(TimeSpan.FromSeconds(10)); // the grace period of its finalizer
            }

            await cluster.UntilAsync(resource, ns, name, o => o is null);
        }
    }

    /// <summary>Replaces <c>$AUTHORITY</c> with a CA certificate, and <c>$REQUEST</c> and <c>$PEM_REQUEST</c> with requests.</summary>
    private static string WithKeys(string yaml)
    {
        using ECDsa key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        CertificateRequest request = new("CN=life", key, HashAlgorithmName.SHA256);
        request.CertificateExtensions.Add(X509BasicConstraintsExtension.CreateForCertificateAuthority());
        using X509Certificate2 authority = request.CreateSelfSigned(DateTimeOffset.UnixEpoch, DateTimeOffset.UnixEpoch.AddYears(200));
        byte[] stub = new CertificateRequest("", key, HashAlgorithmName.SHA256).CreateSigningRequest();
        return yaml.Replace("$AUTHORITY", JsonValue.Create(authority.ExportCertificatePem()).ToJsonString(), StringComparison.Ordinal)
            .Replace("$PEM_REQUEST", Convert.ToBase64String(Encoding.ASCII.GetBytes(request.CreateSigningRequestPem())),
                StringComparison.Ordinal)
            .Replace("$REQUEST", Convert.ToBase64String(stub), StringComparison.Ordinal);
    }

    private async Task PassThroughStatusAsync(GroupVersionResource resource, ObjectKey key, string status)
    {
        JsonObject wanted = Node(status).AsObject();
        KubeObject before = await cluster.Client.GetAsync(resource, key, RequestOptions.For("status"), None);
        KubeObject patched = await cluster.Client.PatchAsync(resource, key, PatchKind.Merge,
            new JsonObject { ["metadata"] = new JsonObject { ["annotations"] = new JsonObject { ["status"] = "patched" } },
                ["status"] = wanted.DeepClone() },
            RequestOptions.For("status"), None);
        Assert.Equal(before.Uid, patched.Uid);
        Assert.True(Includes(patched.Status, wanted), patched.Status.ToString());

        // For these kinds, upstream lets a writer of the status change no metadata.
        bool keepsMetadata = resource.Resource is "podcertificaterequests" or "validatingadmissionpolicies" or "resourceclaims"
            or "volumeattachments" or "servicecidrs" or "flowschemas" or "prioritylevelconfigurations";
        Assert.Equal(!keepsMetadata, patched.Annotations.ContainsKey("status"));
        if (before.Spec.ValueKind == JsonValueKind.Object)
        {
            // Controllers may add fields at the same time, a node's podCIDR for example.
            Assert.All(before.Spec.EnumerateObject(),
                f => Assert.Equal(f.Value.GetRawText(), patched.Spec.GetProperty(f.Name).GetRawText()));
        }

        KubeObject updated = await cluster.ChangeAsync(resource, key, "status", json => json["status"] = wanted.DeepClone());
        Assert.True(Includes(updated.Status, wanted), updated.Status.ToString());
    }

    /// <summary>Returns true if a value has all fields and items of <paramref name="wanted"/>; the server may have added others.</summary>
    private static bool Includes(JsonElement value, JsonNode? wanted) => wanted switch
    {
        JsonObject fields => fields.All(f => Includes(value.Get(f.Key), f.Value)),
        JsonArray items => value.ValueKind == JsonValueKind.Array && items.All(i => value.EnumerateArray().Any(v => Includes(v, i))),
        _ => value.ToString().Equals(wanted?.ToString(), StringComparison.OrdinalIgnoreCase), // JsonElement writes "True"
    };

    private async Task WatchAsync(GroupVersionResource resource, ListOptions options, ChannelWriter<WatchEvent> to, CancellationToken stop)
    {
        try
        {
            await foreach (WatchEvent change in cluster.Client.WatchAsync(resource, "", options, stop))
            {
                to.TryWrite(change);
            }
        }
        catch (OperationCanceledException) when (stop.IsCancellationRequested)
        {
            // The test has canceled the watch.
        }
    }

    /// <summary>Waits for a watch event. Only modifications by controllers may precede it.</summary>
    private static async Task SeeAsync(ChannelReader<WatchEvent> events, WatchEventType type, KubeObject about)
    {
        while (true)
        {
            WatchEvent change = await events.ReadAsync(None).AsTask().WaitAsync(Wait.Deadline, None);
            Assert.Equal(about.Uid, change.Object.Uid);
            if (change.Type == type)
            {
                return;
            }

            Assert.Equal(WatchEventType.Modified, change.Type);
        }
    }

    private static JsonNode Node(string json) => JsonNode.Parse(json)!; // the tests pass valid JSON objects
}
