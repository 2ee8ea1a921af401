using System.Text;
using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Cluster.Tests.Testing;
using Kapell.Machinery;
using Xunit;

namespace Kapell.Cluster.Tests.Specs;

/// <summary>
/// API server behavior that the Kubernetes conformance suite has required since 1.24, other than the life cycle of each kind.
/// </summary>
public sealed class ApiSpecTests(ClusterFixture cluster) : IClassFixture<ClusterFixture>
{
    private static readonly GroupVersionResource PodTemplates = new("", "v1", "podtemplates");
    private static readonly GroupVersionResource Definitions = new("apiextensions.k8s.io", "v1", "customresourcedefinitions");
    private static readonly CancellationToken None = TestContext.Current.CancellationToken;

    [Fact]
    public async Task Namespace_deletion_removes_pods_before_all_other_objects()
    {
        await cluster.CreateAsync(Resources.Pods, "ordered", """
            {apiVersion: v1, kind: Pod, metadata: {name: p, finalizers: [example.com/hold]}, spec: {terminationGracePeriodSeconds: 1, containers: [{name: a, image: web}]}}
            """);
        await cluster.CreateAsync(Resources.ConfigMaps, "ordered", "{apiVersion: v1, kind: ConfigMap, metadata: {name: last}}");
        await cluster.Client.DeleteAsync(Resources.Namespaces, new ObjectKey("", "ordered"), DeleteOptions.None, None);
        KubeObject? going = await cluster.UntilAsync(Resources.Namespaces, "", "ordered", n =>
            n!.Status.Items("conditions")
                .Any(c => c.Text("type") == "NamespaceDeletionContentFailure"
                    || c.Text("type") == "NamespaceContentRemaining" && c.Text("status") == "True"));
        Assert.Equal("Terminating", going!.Status.Text("phase"));
        Assert.Equal("last", (await cluster.Client.GetAsync(Resources.ConfigMaps, new ObjectKey("ordered", "last"), None)).Name);
        await cluster.Client.PatchAsync(Resources.Pods, new ObjectKey("ordered", "p"), PatchKind.Merge,
            Node("""{"metadata":{"finalizers":null}}"""), None);
        await cluster.UntilAsync(Resources.Namespaces, "", "ordered", n => n is null);
    }

    [Fact]
    public async Task A_namespace_accepts_updates_of_finalizers_and_status()
    {
        await cluster.EnsureNamespaceAsync("space");
        ObjectKey key = new("", "space");
        JsonObject json = (await cluster.Client.GetAsync(Resources.Namespaces, key, None)).ToNode();
        json["spec"]!["finalizers"]!.AsArray().Add("example.com/fake");
        KubeObject held = await cluster.Client.UpdateAsync(Resources.Namespaces, key, json, RequestOptions.For("finalize"), None);
        Assert.Equal(["kubernetes", "example.com/fake"], held.Spec.Items("finalizers").Select(f => f.GetString()));
        json = held.ToNode();
        json["spec"]!["finalizers"]!.AsArray().RemoveAt(1);
        Assert.Single((await cluster.Client.UpdateAsync(Resources.Namespaces, key, json, RequestOptions.For("finalize"), None)).Spec.Items(
            "finalizers"));
        KubeObject patched = await cluster.Client.PatchAsync(Resources.Namespaces, key, PatchKind.Merge,
            Node("""{"status":{"conditions":[{"type":"StatusPatch","status":"True","reason":"Test","message":"m"}]}}"""),
            RequestOptions.For("status"), None);
        Assert.Equal(("Active", "StatusPatch"), (patched.Status.Text("phase"), patched.Status.Items("conditions").Single().Text("type")));
    }

    [Fact]
    public async Task A_paged_list_continues_after_its_version_was_compacted()
    {
        await cluster.EnsureNamespaceAsync("pages");
        for (int i = 0; i < 40; i++)
        {
            await cluster.Client.CreateAsync(PodTemplates, "pages",
                Node($$$"""{"metadata":{"name":"t-{{{i:00}}}"},"template":{"spec":{"containers":[{"name":"a","image":"i"}]} } }"""), None);
        }

        KubeList first = await cluster.Client.ListPageAsync(PodTemplates, "pages", new ListOptions { Limit = 10 }, None);
        string? next = await cluster.UntilAsync("the first page's version", async () =>
        {
            await cluster.JumpAsync(TimeSpan.FromMinutes(6)); // the server compacts every five minutes
            try
            {
                await cluster.Client.ListPageAsync(PodTemplates, "pages", new ListOptions { Limit = 10, Continue = first.Continue }, None);
                return null;
            }
            catch (StatusException e) when (e.Code == 410)
            {
                return e.Status.Continue;
            }
        }, static token => token is { Length: > 0 });
        KubeList page = await cluster.Client.ListPageAsync(PodTemplates, "pages", new ListOptions { Limit = 10, Continue = next! }, None);
        Assert.NotEqual(first.ResourceVersion, page.ResourceVersion);
        List<string> names = [.. first.Items.Concat(page.Items).Select(i => i.Name)];
        while (page.Continue.Length > 0)
        {
            string version = page.ResourceVersion;
            page = await cluster.Client.ListPageAsync(PodTemplates, "pages", new ListOptions { Limit = 10, Continue = page.Continue },
                None);
            Assert.Equal(version, page.ResourceVersion);
            names.AddRange(page.Items.Select(i => i.Name));
        }

        Assert.Equal(Enumerable.Range(0, 40).Select(i => $"t-{i:00}"), names);
    }

    [Fact]
    public async Task A_service_account_token_passes_a_token_review()
    {
        await cluster.EnsureNamespaceAsync("tokens");
        KubeObject request = await cluster.Client.CreateAsync(Resources.ServiceAccounts, new ObjectKey("tokens", "default"),
            Node("""{"apiVersion":"authentication.k8s.io/v1","kind":"TokenRequest","spec":{}}"""), RequestOptions.For("token"), None);
        KubeObject review = await cluster.Client.CreateAsync(new GroupVersionResource("authentication.k8s.io", "v1", "tokenreviews"), "",
            new JsonObject { ["spec"] = new JsonObject { ["token"] = request.Status.Text("token") } }, None);
        Assert.Equal((true, "", "system:serviceaccount:tokens:default"),
            (review.Status.Get("authenticated").GetBoolean(), review.Status.Text("error"), review.Status.Get("user").Text("username")));
        KubeObject access = await cluster.Client.CreateAsync(
            new GroupVersionResource("authorization.k8s.io", "v1", "localsubjectaccessreviews"), "tokens",
            Node("""{"metadata":{"namespace":"tokens"},"spec":{"user":"system:serviceaccount:tokens:default","resourceAttributes":{"namespace":"tokens","verb":"list","resource":"configmaps"}}}"""), None);
        Assert.False(access.Status.Get("allowed").GetBoolean());
    }

    [Theory]
    [InlineData("""{"metadata":{"name":"d"},"spec":{"unknownField":"foo","replicas":2,"replicas":3,"selector":{"matchLabels":{"a":"b"}}}}""",
        "strict decoding error: unknown field \"spec.unknownField\", duplicate field \"spec.replicas\"")]
    [InlineData("""{"metadata":{"name":"d","unknownMeta":"foo"},"spec":{"selector":{"matchLabels":{"a":"b"}}}}""",
        "strict decoding error: unknown field \"metadata.unknownMeta\"")]
    public async Task Unknown_and_duplicate_fields_are_reported(string body, string message)
    {
        await cluster.EnsureNamespaceAsync("fields");
        StatusException e = await Assert.ThrowsAsync<StatusException>(() => cluster.Client.CreateAsync(
            Resources.Deployments, new ObjectKey("fields", ""), Encoding.UTF8.GetBytes(body),
            new RequestOptions { FieldValidation = "Strict" }, None));
        Assert.Contains(message, e.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Custom_objects_are_selected_by_their_fields()
    {
        await cluster.CreateAsync(Definitions, "", """
            apiVersion: apiextensions.k8s.io/v1
            kind: CustomResourceDefinition
            metadata: {name: shirts.stable.example.com}
            spec:
              group: stable.example.com
              scope: Namespaced
              names: {plural: shirts, singular: shirt, kind: Shirt}
              versions:
              - name: v1
                served: true
                storage: true
                schema: {openAPIV3Schema: {type: object, properties: {spec: {type: object, properties: {color: {type: string}, size: {type: string}}}}}}
                selectableFields: [{jsonPath: .spec.color}, {jsonPath: .spec.size}]
            """);
        await cluster.UntilAsync(Definitions, "", "shirts.stable.example.com",
            d => d!.Status.Items("conditions").Any(c => c.Text("type") == "Established" && c.Text("status") == "True"));
        GroupVersionResource shirts = new("stable.example.com", "v1", "shirts");
        foreach ((string name, string color, string size) in new[] { ("a", "blue", "S"), ("b", "blue", "M"), ("c", "green", "M") })
        {
            await cluster.CreateAsync(shirts, "shirts",
                $$"""{apiVersion: stable.example.com/v1, kind: Shirt, metadata: {name: {{name}} }, spec: {color: {{color}}, size: {{size}} } }""");
        }

        async Task<string> Names(string selector) =>
            string.Concat((await cluster.Client.ListAsync(shirts, "shirts", new ListOptions { FieldSelector = selector },
                None)).Items.Select(i => i.Name));
        Assert.Equal(("ab", "bc", "b"),
            (await Names("spec.color=blue"), await Names("spec.size=M"), await Names("spec.color=blue,spec.size=M")));
        string from = (await cluster.Client.ListAsync(shirts, "shirts", ListOptions.None, None)).ResourceVersion;
        await cluster.Client.PatchAsync(shirts, new ObjectKey("shirts", "a"), PatchKind.Merge, Node("""{"spec":{"color":"green"}}"""),
            None);
        await foreach (WatchEvent change in cluster.Client.WatchAsync(shirts, "shirts",
            new ListOptions { FieldSelector = "spec.color=blue", ResourceVersion = from }, None))
        {
            Assert.Equal((WatchEventType.Deleted, "a"), (change.Type, change.Object.Name)); // the object no longer matches the selector
            break;
        }
    }

    [Fact]
    public async Task A_migration_writes_custom_objects_in_the_new_version_and_forgets_the_old()
    {
        await cluster.CreateAsync(Definitions, "", """
            apiVersion: apiextensions.k8s.io/v1
            kind: CustomResourceDefinition
            metadata: {name: hats.stable.example.com}
            spec:
              group: stable.example.com
              scope: Namespaced
              names: {plural: hats, singular: hat, kind: Hat}
              versions:
              - {name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}
              - {name: v2, served: true, storage: false, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}
            """);
        await cluster.UntilAsync(Definitions, "", "hats.stable.example.com",
            d => d!.Status.Items("conditions").Any(c => c.Text("type") == "Established" && c.Text("status") == "True"));
        await cluster.CreateAsync(new("stable.example.com", "v1", "hats"), "hats",
            "{apiVersion: stable.example.com/v1, kind: Hat, metadata: {name: a}}");
        await cluster.ChangeAsync(Definitions, new ObjectKey("", "hats.stable.example.com"), "", static d =>
        {
            JsonArray versions = d["spec"]!["versions"]!.AsArray();
            (versions[0]!["storage"], versions[1]!["storage"]) = (false, true);
        });
        await cluster.UntilAsync(Definitions, "", "hats.stable.example.com", d => d!.Status.Items("storedVersions").Count() == 2);
        GroupVersionResource migrations = new("storagemigration.k8s.io", "v1beta1", "storageversionmigrations");
        await cluster.CreateAsync(migrations, "", """
            {apiVersion: storagemigration.k8s.io/v1beta1, kind: StorageVersionMigration, metadata: {name: hats}, spec: {resource: {group: stable.example.com, resource: hats}}}
            """);
        KubeObject? done = await cluster.UntilAsync(migrations, "", "hats",
            m => m!.Status.Items("conditions").Any(c => c.Text("type") is "Succeeded" or "Failed" && c.Text("status") == "True"));
        Assert.Equal("Succeeded", done!.Status.Items("conditions").Last().Text("type"));
        Assert.Equal(["v2"], (await cluster.Client.GetAsync(Definitions, new ObjectKey("", "hats.stable.example.com"), None)).Status.Items(
            "storedVersions").Select(v => v.GetString()));
    }

    [Fact]
    public async Task A_policy_refers_to_its_variables()
    {
        GroupVersionResource policies = new("admissionregistration.k8s.io", "v1", "validatingadmissionpolicies");
        GroupVersionResource bindings = new("admissionregistration.k8s.io", "v1", "validatingadmissionpolicybindings");
        await cluster.CreateAsync(policies, "", """
            apiVersion: admissionregistration.k8s.io/v1
            kind: ValidatingAdmissionPolicy
            metadata: {name: replicas.example.com}
            spec:
              matchConstraints: {resourceRules: [{apiGroups: [apps], apiVersions: [v1], operations: [CREATE, UPDATE], resources: [deployments]}]}
              variables: [{name: replicas, expression: object.spec.replicas}, {name: oddReplicas, expression: variables.replicas % 2 == 1}]
              validations:
              - {expression: variables.replicas > 1}
              - {expression: variables.oddReplicas}
            """);
        await cluster.CreateAsync(bindings, "", """
            apiVersion: admissionregistration.k8s.io/v1
            kind: ValidatingAdmissionPolicyBinding
            metadata: {name: replicas.example.com}
            spec: {policyName: replicas.example.com, validationActions: [Deny], matchResources: {namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: policies}}}}
            """);
        string Deployment(int replicas) => $$"""
            {apiVersion: apps/v1, kind: Deployment, metadata: {name: d{{replicas}} }, spec: {replicas: {{replicas}}, selector: {matchLabels: {a: b} },
             template: {metadata: {labels: {a: b} }, spec: {containers: [{name: a, image: web}]} } } }
            """;
        await cluster.UntilAsync("the policy", async () =>
        {
            try
            {
                await cluster.CreateAsync(Resources.Deployments, "policies", Deployment(1));
                await cluster.Client.DeleteAsync(Resources.Deployments, new ObjectKey("policies", "d1"), DeleteOptions.None, None);
                return null;
            }
            catch (StatusException e) when (e.Code == 422)
            {
                return e.Message;
            }
        }, m => m?.Contains("variables.replicas > 1", StringComparison.Ordinal) == true);
        await Assert.ThrowsAsync<StatusException>(() => cluster.CreateAsync(Resources.Deployments, "policies", Deployment(4)));
        Assert.Equal("d3", (await cluster.CreateAsync(Resources.Deployments, "policies", Deployment(3))).Name);
    }

    [Fact]
    public async Task Discovery_in_one_document_names_built_in_and_custom_resources()
    {
        using HttpRequestMessage request = new(HttpMethod.Get, "/apis");
        request.Headers.TryAddWithoutValidation("Accept", "application/json;v=v2;g=apidiscovery.k8s.io;as=APIGroupDiscoveryList");
        using HttpResponseMessage response = await cluster.Client.SendAsync(request, None);
        JsonNode all = Node(await response.Content.ReadAsStringAsync(None));
        Assert.Equal("APIGroupDiscoveryList", (string?)all["kind"]);
        string[] groups = [.. all["items"]!.AsArray().Select(g => (string)g!["metadata"]!["name"]!)];
        Assert.Superset(new HashSet<string> { "apps", "batch", "admissionregistration.k8s.io", "apiextensions.k8s.io", "resource.k8s.io" },
            groups.ToHashSet());
    }

    [Fact]
    public async Task Revision_numbers_of_a_daemon_set_keep_increasing()
    {
        GroupVersionResource revisions = Resources.ControllerRevisions;
        await cluster.CreateAsync(Resources.DaemonSets, "revisions", """
            apiVersion: apps/v1
            kind: DaemonSet
            metadata: {name: ds, labels: {a: b}}
            spec: {selector: {matchLabels: {a: b}}, template: {metadata: {labels: {a: b}}, spec: {terminationGracePeriodSeconds: 30, containers: [{name: a, image: web}]}}}
            """);
        KubeObject first = (await cluster.UntilListAsync(revisions, "revisions", r => r.Count == 1)).Single();
        JsonObject second = first.ToNode();
        second["metadata"] = new JsonObject
        {
            ["name"] = "ds-other", ["labels"] = new JsonObject { ["a"] = "b", ["controller-revision-hash"] = "other" },
            ["ownerReferences"] = second["metadata"]!["ownerReferences"]!.DeepClone(),
        };
        second["revision"] = 2;
        await cluster.Client.CreateAsync(revisions, "revisions", second, None);
        await cluster.Client.DeleteAsync(revisions, first.Key, DeleteOptions.None, None);
        await cluster.UntilListAsync(revisions, "revisions", r => r.Count == 1 && r[0].Name == "ds-other");
        await cluster.Client.PatchAsync(revisions, new ObjectKey("revisions", "ds-other"), PatchKind.Merge,
            Node("""{"metadata":{"labels":{"old":"yes"}}}"""), None);
        await cluster.Client.PatchAsync(Resources.DaemonSets, new ObjectKey("revisions", "ds"), PatchKind.Strategic,
            Node("""{"spec":{"template":{"spec":{"terminationGracePeriodSeconds":1}}}}"""), None);
        await cluster.UntilListAsync(revisions, "revisions", r => r.Count == 2);
        await cluster.Client.DeleteCollectionAsync(revisions, "revisions", DeleteOptions.None,
            new ListOptions { LabelSelector = "old=yes" }, None);
        Assert.Equal(3, (await cluster.UntilListAsync(revisions, "revisions", r => r.Count == 1)).Single().Root.Long("revision"));
    }

    [Fact]
    public async Task A_replication_controller_has_a_scale()
    {
        await cluster.CreateAsync(Resources.ReplicationControllers, "scale", """
            {apiVersion: v1, kind: ReplicationController, metadata: {name: rc}, spec: {replicas: 1, selector: {a: b}, template: {metadata: {labels: {a: b}}, spec: {containers: [{name: a, image: web}]}}}}
            """);
        ObjectKey key = new("scale", "rc");
        Assert.Equal("Scale", (await cluster.ChangeAsync(Resources.ReplicationControllers, key, "scale",
            s => s["spec"]!["replicas"] = 2)).Kind);
        await cluster.UntilAsync(Resources.ReplicationControllers, "scale", "rc", r => r!.Status.Long("readyReplicas") == 2);
    }

    [Fact]
    public async Task An_event_becomes_a_series()
    {
        await cluster.EnsureNamespaceAsync("series");
        await cluster.Client.CreateAsync(Resources.EventsV1, "series", Node("""
            {"metadata":{"name":"e"},"regarding":{"namespace":"series"},"eventTime":"2017-09-19T13:49:16.000000Z","note":"n","action":"Do","reason":"Test","type":"Normal",
             "reportingController":"test-controller","reportingInstance":"test-node"}
            """), None);
        Assert.Single((await cluster.Client.ListAsync(Resources.Events, "series",
            new ListOptions { FieldSelector = "source=test-controller" }, None)).Items);
        KubeObject patched = await cluster.Client.PatchAsync(Resources.EventsV1, new ObjectKey("series", "e"), PatchKind.Strategic,
            Node("""{"series":{"count":2,"lastObservedTime":"2017-09-19T13:49:11.000000Z"}}"""), None);
        Assert.Equal((2, "n"), (patched.Root.Get("series").Long("count"), patched.Root.Text("note")));
    }

    [Fact]
    public async Task A_quota_counts_itself_and_objects_that_existed_before_it()
    {
        GroupVersionResource quotas = new("", "v1", "resourcequotas");
        for (int i = 0; i < 10; i++)
        {
            string ns = $"quota-{i}";
            await cluster.CreateAsync(Resources.ConfigMaps, ns, "{apiVersion: v1, kind: ConfigMap, metadata: {name: before}}");
            await cluster.CreateAsync(quotas, ns,
                "{apiVersion: v1, kind: ResourceQuota, metadata: {name: q}, spec: {hard: {resourcequotas: 1, configmaps: 5}}}");
            // The ConfigMap kube-root-ca.crt may not exist yet, so the count is 1 or 2.
            await cluster.UntilAsync(quotas, ns, "q",
                q => q!.Status.Get("used").Text("resourcequotas") == "1" && q.Status.Get("used").Text("configmaps") is "1" or "2");
        }
    }

    private static JsonNode Node(string json) => JsonNode.Parse(json)!; // the tests pass valid JSON objects
}
