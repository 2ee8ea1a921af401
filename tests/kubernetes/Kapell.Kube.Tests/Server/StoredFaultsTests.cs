using System.Text;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Verbs;
using Kapell.Etcd.Client;
using Kapell.Kinds.Resources.ApiExtensions;
using Kapell.Machinery;
using Kapell.TestKit;
using Xunit;

namespace Kapell.Kube.Tests.Server;

/// <summary>Tests that objects accepted by an older server stay usable when a newer server's validation would reject them.</summary>
public sealed class StoredFaultsTests
{
    private const string Ingresses = "/apis/networking.k8s.io/v1/namespaces/default/ingresses";
    private const string Merge = "application/merge-patch+json";
    private const string Pods = "/api/v1/namespaces/default/pods";
    private const string Apps = "/apis/apps/v1/namespaces/default/";

    private const string PodSpec = """
        {"containers":[{"name":"a","image":"a:1","resources":{"requests":{"cpu":"7m"}},"workingDir":"/"}]}
        """;

    private const string WorkloadSpec = $$$"""
        {"selector":{"matchLabels":{"a":"b"}},"template":{"metadata":{"labels":{"a":"b"}},"spec":{{{PodSpec}}} }}
        """;

    [Theory]
    [InlineData("pods")]
    [InlineData("deployments")]
    [InlineData("statefulsets")]
    [InlineData("daemonsets")]
    public async Task A_pod_spec_that_new_rules_refuse_or_rewrite_stays_as_it_is_until_it_is_deleted(string resource)
    {
        string collection = resource == "pods" ? Pods : Apps + resource, url = collection + "/x", key = $"/registry/{resource}/default/x";
        MemoryEtcd store = await StoreAsync(collection, resource == "pods" ? PodSpec : WorkloadSpec);
        await ReplaceAsync(store, key, "\"7m\"", "\"100u\"");
        await ReplaceAsync(store, key, "\"workingDir\":\"/\"", """
            "lifecycle":{"stopSignal":"SIGUSR1"},"securityContext":{"procMount":"Unmasked"}
            """);

        await using TestServer server = await TestServer.StartAsync(store: store);
        JsonObject stored = (await server.Get(url)).Is(200).Json;
        string?[] warnings = (await server.Send("PUT", url, stored.ToJsonString())).Is(200).Warnings;
        Assert.Equal(resource != "pods", warnings.Any(static w => w!.Contains("correct the template", StringComparison.Ordinal)));
        (await server.Patch(url + "/status", Merge, """{"status":{"observedGeneration":1}}""")).Is(200);
        JsonObject edited = (await server.Patch(url, Merge, """{"metadata":{"labels":{"a":"c"}}}""")).Is(200).Json;
        Assert.True(JsonNode.DeepEquals(stored["spec"], edited["spec"]));
        Assert.Equal(1, edited["metadata"].Long("generation"));

        edited["metadata"] = new JsonObject { ["name"] = "copy" };
        Assert.Contains("procMount", (await server.Post(collection, edited.ToJsonString())).Is(422).Message, StringComparison.Ordinal);

        (await server.Send("DELETE", url, "")).Is(200);
        (await server.Patch(url, Merge, """{"metadata":{"finalizers":null}}""")).Is(200);
        (await server.Get(url)).Is(404);
    }

    [Theory]
    [InlineData("Deployment", "100u")]
    [InlineData("Other", "1m")]
    public async Task The_ReplicaSet_of_a_Deployment_keeps_the_template_that_the_Deployment_has_stored(string owner, string cpu)
    {
        await using TestServer server = await TestServer.StartAsync();
        string set = $$"""
            {"metadata":{"name":"x","ownerReferences":[{"apiVersion":"apps/v1","kind":"{{owner}}","name":"a","uid":"1"}]},
            "spec":{{WorkloadSpec.Replace("7m", "100u", StringComparison.Ordinal)}} }
            """;
        JsonObject made = (await server.Post(Apps + "replicasets", set)).Is(201).Json;
        Assert.Equal(cpu, made.Object("spec", "template", "spec").Items("containers").Single().Object("resources", "requests").Text("cpu"));
    }

    [Fact]
    public async Task A_default_that_the_stored_object_lacks_does_not_unlock_its_immutable_fields()
    {
        const string Volumes = "/api/v1/persistentvolumes";
        MemoryEtcd store = await StoreAsync(Volumes, """{"accessModes":["ReadWriteOnce"],"capacity":{"storage":"1"},"hostPath":{"path":"/a"}}""");
        await ReplaceAsync(store, "/registry/persistentvolumes/x", ",\"type\":\"\"", "");

        await using TestServer server = await TestServer.StartAsync(store: store);
        (await server.Patch(Volumes + "/x", Merge, """{"spec":{"hostPath":{"path":"/b"}}}""")).Is(422);
        (await server.Patch(Volumes + "/x", Merge, """{"metadata":{"labels":{"a":"b"}}}""")).Is(200);
    }

    [Fact]
    public async Task A_stored_fault_does_not_let_a_resize_change_the_QoS_class()
    {
        MemoryEtcd store = await StoreAsync(Pods, """{"containers":[{"name":"a","image":"a:1","workingDir":"/"}]}""");
        await ReplaceAsync(store, "/registry/pods/default/x", "\"workingDir\":\"/\"", "\"securityContext\":{\"procMount\":\"Unmasked\"}");

        await using TestServer server = await TestServer.StartAsync(store: store);
        const string Resize = """{"spec":{"containers":[{"name":"a","resources":{"requests":{"cpu":"1"}}}]}}""";
        (await server.Patch(Pods + "/x/resize", "application/strategic-merge-patch+json", Resize)).Is(422);
    }

    [Fact]
    public void A_stored_fault_in_a_schema_does_not_let_an_unchecked_rule_in()
    {
        static JsonObject Definition(string rule) => JsonNode.Parse($$"""
            {"spec":{"versions":[{"name":"v1","schema":{"openAPIV3Schema":
            {"type":"object","x-kubernetes-preserve-unknown-fields":false,"x-kubernetes-validations":[{"rule":"{{rule}}"}]} } }]} }
            """)!.AsObject();

        Assert.Empty(DefinitionValidation.ValidateUpdate(Definition("true"), Definition("true")));
        Assert.Single(DefinitionValidation.ValidateUpdate(Definition("self.("), Definition("true")));
    }

    [Fact]
    public async Task A_stored_rule_that_fails_the_type_check_still_judges_and_lets_its_schema_change()
    {
        const string Definitions = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", Url = Definitions + "/things.a.test";
        const string Former = "self.n == 1.0 || self.kind.startswith('a')";
        static string Definition(string rule, int maximum = 5) => $$"""
            {"metadata":{"name":"things.a.test"},"spec":{"group":"a.test","scope":"Cluster","names":{"plural":"things","kind":"Thing"},
            "versions":[{"name":"v1","served":true,"storage":true,"schema":{"openAPIV3Schema":{"type":"object",
            "properties":{"n":{"type":"integer","maximum":{{maximum}} } },"x-kubernetes-validations":[{"rule":"{{rule}}"}]} } }]} }
            """;

        MemoryEtcd store = new();
        await using (TestServer first = await TestServer.StartAsync(store: store))
        {
            (await first.Post(Definitions, Definition(Former))).Is(422);
            (await first.Post(Definitions, Definition("self.n == 7"))).Is(201);
        }

        await ReplaceAsync(store, "/registry/apiextensions.k8s.io/customresourcedefinitions/things.a.test", "self.n == 7", Former);
        await using TestServer server = await TestServer.StartAsync(store: store);
        Task<TestAnswer> Create(int n) =>
            server.Post("/apis/a.test/v1/things",
                $$"""{"apiVersion":"a.test/v1","kind":"Thing","metadata":{"name":"a{{n}}"},"n":{{n}} }""");
        (await Wait.ForAsync(() => Create(1), static answer => answer.Code != 404)).Is(201);
        (await Create(2)).Is(422);
        (await server.Patch(Url, Merge, Definition(Former, maximum: 6))).Is(200);
        (await server.Patch(Url, Merge, Definition("self.n == 2.0"))).Is(422);
    }

    [Fact]
    public async Task A_stored_policy_that_fails_the_type_check_still_judges_and_can_be_changed()
    {
        const string Policies = "/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicies";
        MemoryEtcd store = await StoreAsync(Policies, """
            {"matchConstraints":{"resourceRules":[{"apiGroups":[""],"apiVersions":["v1"],"operations":["CREATE"],"resources":["secrets"]}]},
            "validations":[{"expression":"7 == 7"}]}
            """);
        await ReplaceAsync(store, "/registry/validatingadmissionpolicies/x", "7 == 7", "math.abs(size(request.name)) in [1.0, 'a']");

        await using TestServer server = await TestServer.StartAsync(store: store);
        (await server.Patch(Policies + "/x", Merge, """{"spec":{"failurePolicy":"Ignore"}}""")).Is(200);
        (await server.Patch(Policies + "/x", Merge, """{"spec":{"validations":[{"expression":"math.abs(1) == 1"}]}}""")).Is(422);
        (await server.Post("/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicybindings",
            """{"metadata":{"name":"x"},"spec":{"policyName":"x","validationActions":["Deny"]}}""")).Is(201);
        Task<TestAnswer> Create(string name) =>
            server.Post("/api/v1/namespaces/default/secrets?dryRun=All", $$"""{"metadata":{"name":"{{name}}"} }""");
        await Wait.ForAsync(() => Create("ab"), static answer => answer.Code == 422);
        (await Create("a")).Is(201);
    }

    [Theory]
    [InlineData("resource.kubernetes.io/pod-claim-name", "device.capacity.a.b > quantity('1')", 201)]
    [InlineData("resource.kubernetes.io/pod-claim-name", "other.driver == 'a'", 422)]
    [InlineData("other", "device.capacity.a.b > quantity('1')", 422)]
    public async Task A_claim_from_a_template_may_have_a_selector_of_an_earlier_release(string annotation, string selector, int code)
    {
        await using TestServer server = await TestServer.StartAsync();
        (await server.Post("/apis/resource.k8s.io/v1/namespaces/default/resourceclaims", $$"""
            {"metadata":{"name":"a","annotations":{"{{annotation}}":"a"} },"spec":{"devices":{"requests":[
            {"name":"a","exactly":{"deviceClassName":"a","selectors":[{"cel":{"expression":"{{selector}}"} }]} }]} } }
            """)).Is(code);
    }

    [Theory]
    [InlineData("abc", 0)]
    [InlineData("abcd", 1)]
    public void An_error_that_quotes_no_value_is_excused_only_for_the_stored_value(string value, int errors)
    {
        List<FieldError> tooLong = [FieldError.TooLong(FieldPath.New("list").Index(0), 2)];
        JsonObject next = new() { ["list"] = new JsonArray(value) }, stored = new() { ["list"] = new JsonArray("abc") };
        Assert.Equal(errors, ValidationRatcheting.Subtract(tooLong, next, tooLong, stored).Count);
    }

    private static async Task<MemoryEtcd> StoreAsync(string collection, string spec)
    {
        MemoryEtcd store = new();
        await using TestServer server = await TestServer.StartAsync(store: store);
        await server.Post("/api/v1/namespaces/default/serviceaccounts", """{"metadata":{"name":"default"}}""");
        (await server.Post(collection, $$"""{"metadata":{"name":"x","finalizers":["a.b/c"]},"spec":{{spec}} }""")).Is(201);
        return store;
    }

    [Fact]
    public async Task An_object_with_an_old_validation_error_can_be_changed_and_deleted()
    {
        MemoryEtcd store = new();
        await using (TestServer server = await TestServer.StartAsync(store: store))
        {
            (await server.Post(Ingresses,
                """{"metadata":{"name":"x","finalizers":["a.b/c"]},"spec":{"tls":[{"secretName":"good"}],"rules":[{"host":"a"}]}}""")).Is(
                    201);
            await ReplaceAsync(store, "/registry/ingress/default/x", "\"good\"", "\"a_b\"");
        }

        await using TestServer newer = await TestServer.StartAsync(store: store);
        JsonObject stored = (await newer.Get(Ingresses + "/x")).Is(200).Json;
        Assert.Equal("a_b", stored["spec"]!["tls"]![0]!["secretName"]!.GetValue<string>());
        (await newer.Patch(Ingresses + "/x", "application/merge-patch+json",
            """{"metadata":{"labels":{"a":"b"}},"spec":{"rules":[{"host":"b"}]}}""")).Is(200);

        // A new validation error is refused, and the old one is not reported with it.
        TestAnswer refused = await newer.Patch(Ingresses + "/x", "application/merge-patch+json",
            """{"spec":{"tls":[{"secretName":"a_b"},{"secretName":"c_d"}]}}""");
        Assert.Contains("spec.tls[1].secretName", refused.Is(422).Message, StringComparison.Ordinal);
        Assert.DoesNotContain("a_b", refused.Message, StringComparison.Ordinal);

        (await newer.Send("DELETE", Ingresses + "/x", "")).Is(200);
        (await newer.Patch(Ingresses + "/x", "application/merge-patch+json", """{"metadata":{"finalizers":null}}""")).Is(200);
        (await newer.Get(Ingresses + "/x")).Is(404);
    }

    /// <summary>Changes a stored value directly, to simulate a write by an older server.</summary>
    private static async Task ReplaceAsync(MemoryEtcd store, string key, string old, string made)
    {
        byte[] name = Encoding.UTF8.GetBytes(key);
        EtcdRangeResult found = await store.RangeAsync(new EtcdRange(name), CancellationToken.None);
        string text = Encoding.UTF8.GetString(Assert.Single(found.Entries).Value.Span);
        Assert.Contains(old, text, StringComparison.Ordinal);
        await store.TxnAsync(new EtcdTxn([], [new EtcdPut(name, Encoding.UTF8.GetBytes(text.Replace(old, made, StringComparison.Ordinal)))],
            []), CancellationToken.None);
    }

    [Fact]
    public void An_old_error_is_recognized_when_its_list_item_moves()
    {
        static FieldError Bad(int index, string value) =>
            FieldError.Invalid(FieldPath.New("spec", "list").Index(index).Child("name"), value, "is bad");
        Assert.Empty(ValidationRatcheting.Subtract([Bad(0, "a")], [], [Bad(3, "a")], []));
        Assert.Equal(["\"b\"", "\"a\""], ValidationRatcheting.Subtract([Bad(0, "a"), Bad(1, "b"), Bad(2, "a")], [], [Bad(0, "a")], [])
            .Select(static e => e.BadValueText));
    }
}
