using System.Text.Json.Nodes;
using Kapell.Cel;
using Kapell.Cel.Values;
using Kapell.Kinds.Resources.AdmissionRegistration;
using Xunit;

namespace Kapell.Kube.Tests.Server;

/// <summary>Tests MutatingAdmissionPolicy through v1beta1, which is served only if <c>--runtime-config</c> enables it.</summary>
public sealed class MutatingPolicyTests
{
    private const string Registration = "/apis/admissionregistration.k8s.io/v1beta1/";
    private const string Pods = "/api/v1/namespaces/default/pods";
    private const string Maps = "/api/v1/namespaces/default/configmaps";

    [Theory]
    [InlineData(404)]
    [InlineData(404, "api/beta=true", "admissionregistration.k8s.io/v1beta1=false")]
    [InlineData(200, "api/all=true")]
    [InlineData(200, "admissionregistration.k8s.io/v1beta1")]
    public async Task Mutating_policies_are_served_when_the_runtime_config_enables_them(int code, params string[] config)
    {
        await using TestServer server = await TestServer.StartAsync(o => o with { RuntimeConfig = new(config) });
        (await server.Get(Registration + "mutatingadmissionpolicies")).Is(code);
        (await server.Get("/openapi/v3/apis/admissionregistration.k8s.io/v1beta1")).Is(code);
        (await server.Get("/openapi/v2")).Is(200);
    }

    [Fact]
    public async Task An_apply_configuration_merges_into_the_object_and_takes_nothing_away()
    {
        await using TestServer server = await StartAsync();
        await AddAsync(server, "sidecar", "pods", """
            "matchConditions":[{"name":"new","expression":"!object.spec.containers.exists(c, c.name == 'proxy')"}],
            "variables":[{"name":"image","expression":"'proxy:' + object.metadata.labels['v']"}],
            "mutations":[{"patchType":"ApplyConfiguration","applyConfiguration":{"expression":
             "Object{metadata: Object.metadata{labels: {'proxied': 'yes'}}, spec: Object.spec{containers: [Object.spec.containers{name: 'proxy', image: variables.image}]}}"}}]
            """);
        TestAnswer made = await server.Until(
            () => server.Post(Pods, """{"metadata":{"generateName":"p-","labels":{"v":"2"}},"spec":{"containers":[{"name":"c","image":"i","args":["a"]}]}}"""),
            static a => Task.FromResult(a.Is(201).Json["spec"]!["containers"]!.AsArray().Count == 2));
        Assert.Equal("""{"v":"2","proxied":"yes"}""", made.Json["metadata"]!["labels"]!.ToJsonString());
        JsonNode[] containers = [.. made.Json["spec"]!["containers"]!.AsArray().OfType<JsonNode>()];
        Assert.Equal(["c i", "proxy proxy:2"], containers.Select(static c => $"{c["name"]} {c["image"]}"));
        Assert.Equal("IfNotPresent", containers[1]["imagePullPolicy"]!.GetValue<string>()); // defaults are filled in
        Assert.DoesNotContain("mutating", made.Json["metadata"]!["managedFields"]!.ToJsonString(), StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_json_patch_uses_parameters_and_an_earlier_policy_is_reinvoked_if_it_asks_to_be()
    {
        await using TestServer server = await StartAsync();
        (await server.Post(Maps, """{"metadata":{"name":"settings"},"data":{"team":"blue"}}""")).Is(201);
        await AddAsync(server, "a-counts", "secrets", """
            "reinvocationPolicy":"IfNeeded","mutations":[{"patchType":"ApplyConfiguration","applyConfiguration":{"expression":
             "Object{metadata: Object.metadata{annotations: {'labels': string(has(object.metadata.labels) ? size(object.metadata.labels) : 0)}}}"}}]
            """);
        await AddAsync(server, "b-labels", "secrets", """
            "paramKind":{"apiVersion":"v1","kind":"ConfigMap"},"mutations":[
             {"patchType":"JSONPatch","jsonPatch":{"expression":"(has(object.metadata.labels) ? [] : [JSONPatch{op: 'add', path: '/metadata/labels', value: {}}]) + [JSONPatch{op: 'add', path: '/metadata/labels/' + jsonpatch.escapeKey('example.com/team'), value: params.data.team}]"}},
             {"patchType":"JSONPatch","jsonPatch":{"expression":"[JSONPatch{op: 'test', path: '/type', value: 'other'}, JSONPatch{op: 'remove', path: '/metadata/labels'}]"}}]
            """, """ ,"paramRef":{"name":"settings","parameterNotFoundAction":"Deny"} """);
        TestAnswer made = await server.Until(
            () => server.Post("/api/v1/namespaces/default/secrets", """{"metadata":{"generateName":"s-"}}"""),
            static a => Task.FromResult(
                a.Is(201).Json["metadata"]!["labels"] is not null && a.Json["metadata"]!["annotations"] is not null));
        Assert.Equal("""{"example.com/team":"blue"}""", made.Json["metadata"]!["labels"]!.ToJsonString());
        Assert.Equal("1", made.Json["metadata"]!["annotations"]!["labels"]!.GetValue<string>());
    }

    [Theory]
    [InlineData("Fail", "Object{spec: Object.spec{containers: [Object.spec.containers{name: 'c', args: ['b']}]}}",
        "may not mutate atomic arrays, maps or structs: .spec.containers[0].args")]
    [InlineData("Fail", "Object{spec: Object.spec{nodeNme: 'a'}}", "unknown field \\\"spec.nodeNme\\\"")]
    [InlineData("Fail", "Object{spec: Object.spec{nodeName: object.spec.none}}", "no such key: none")]
    [InlineData("Ignore", "Object{spec: Object.spec{nodeName: object.spec.none}}", "")]
    public async Task A_failed_mutation_refuses_the_object_unless_the_failure_policy_is_Ignore(string policy, string expression, string why)
    {
        await using TestServer server = await StartAsync();
        await AddAsync(server, "bad", "pods", """
            "failurePolicy":"@POLICY","mutations":[{"patchType":"ApplyConfiguration","applyConfiguration":{"expression":"@EXPRESSION"}},
             {"patchType":"ApplyConfiguration","applyConfiguration":{"expression":"Object{metadata: Object.metadata{labels: {'seen': 'yes'}}}"}}]
            """.Replace("@POLICY", policy, StringComparison.Ordinal).Replace("@EXPRESSION", expression, StringComparison.Ordinal));
        TestAnswer answer = await server.Until(
            () => server.Post(Pods, """{"metadata":{"generateName":"p-"},"spec":{"containers":[{"name":"c","image":"i"}]}}"""),
            static a => Task.FromResult(a.Code != 201 || a.Json["metadata"]!["labels"] is not null));
        Assert.Equal(why.Length == 0 ? 201 : 403, answer.Code);
        Assert.Contains(why, answer.Text, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("Object{a: 1, b: Object.b{c: 'Object{x: 1}'}}", """{"a":1,"b":{"c":"Object{x: 1}"}}""")]
    [InlineData("[JSONPatch{op: r'\\', path: \"/a\", value: Object.spec{}}]", """[{"op":"\\","path":"/a","value":{}}]""")]
    [InlineData("Object {\n // Object{\n spec : Object.spec {x: {'k': 1}, ?y: optional.none()}}", """{"spec":{"x":{"k":1}}}""")]
    [InlineData("Object{__if__: 1, a__dot__b__dash__c__slash__d: 2, ____: 3, `e-f`: 4}", """{"if":1,"a.b-c/d":2,"____":3,"e-f":4}""")]
    public void Object_literals_become_JSON(string text, string json)
    {
        CelProgram program = PolicyEnvironment.OfStored(null).CompileStored(text);
        Assert.Equal(json, JsonValues.ToJson(program.Run(new Dictionary<string, Func<object?>>(), new Budget()))!.ToJsonString());
    }

    [Theory]
    [InlineData("true ? Object{e: [Object.d{}]} : object", "expected \"Object.e\"")]
    [InlineData("JSONPatch{operation: 'add'}", "undefined field 'operation'")]
    [InlineData("Pod{}", "undeclared reference to 'Pod'")]
    public void Object_literals_are_checked(string text, string fault) =>
        Assert.Contains(fault, PolicyEnvironment.OfStored(null).FindFault(text), StringComparison.Ordinal);

    [Theory]
    [InlineData(""" "mutations":[] """, "spec.mutations: Required value")]
    [InlineData(""" "mutations":[{"patchType":"Merge"}] """, "spec.mutations[0].patchType: Unsupported value: \"Merge\"")]
    [InlineData(""" "mutations":[{"patchType":"JSONPatch","jsonPatch":{"expression":"[JSONPatch{op: 'add'"}}] """,
        "spec.mutations[0].jsonPatch.expression: Invalid value")]
    [InlineData(""" "reinvocationPolicy":"","mutations":[{"patchType":"JSONPatch","jsonPatch":{"expression":"[]"}}] """,
        "spec.reinvocationPolicy: Required value")]
    public async Task A_wrong_policy_is_refused_with_the_field(string spec, string why)
    {
        await using TestServer server = await StartAsync();
        Assert.Contains(why, (await server.Post(Registration + "mutatingadmissionpolicies", Policy("p", "pods", spec))).Is(422).Message,
            StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_policy_sees_the_version_that_its_rules_name()
    {
        await using TestServer server = await StartAsync();
        (await server.Post(Registration + "mutatingadmissionpolicies", """
            {"metadata":{"name":"p"},"spec":{"reinvocationPolicy":"Never",
             "matchConstraints":{"resourceRules":[{"apiGroups":["autoscaling"],"apiVersions":["v2"],"operations":["CREATE"],"resources":["horizontalpodautoscalers"]}]},
             "mutations":[{"patchType":"ApplyConfiguration","applyConfiguration":{"expression":
              "Object{metadata: Object.metadata{labels: {'cpu': string(object.spec.metrics[0].resource.target.averageUtilization)}}}"}}]}}
            """)).Is(201);
        (await server.Post(Registration + "mutatingadmissionpolicybindings", """{"metadata":{"name":"p"},"spec":{"policyName":"p"}}""")).Is(
            201);
        TestAnswer made = await server.Until(
            () => server.Post("/apis/autoscaling/v1/namespaces/default/horizontalpodautoscalers",
                """{"metadata":{"generateName":"a-"},"spec":{"maxReplicas":3,"targetCPUUtilizationPercentage":55,"scaleTargetRef":{"apiVersion":"apps/v1","kind":"Deployment","name":"d"}}}"""),
            static a => Task.FromResult(a.Is(201).Json["metadata"]!["labels"] is not null));
        Assert.Equal(("autoscaling/v1", "55", 55),
            ((string?)made.Json["apiVersion"], (string?)made.Json["metadata"]!["labels"]!["cpu"],
                (int?)made.Json["spec"]!["targetCPUUtilizationPercentage"]));
    }

    [Fact]
    public async Task A_policy_reads_the_fields_of_a_manager()
    {
        await using TestServer server = await StartAsync();
        await AddAsync(server, "owned", "configmaps", """
            "mutations":[{"patchType":"ApplyConfiguration","applyConfiguration":{"expression":
             "Object{data: {'owned': string('f:a' in object.metadata.managedFields[0].fieldsV1['f:data'])}}"}}]
            """);
        TestAnswer made = await server.Until(() => server.Post(Maps, """{"metadata":{"generateName":"m-"},"data":{"a":"b"}}"""),
            static a => Task.FromResult(a.Is(201).Json["data"]!["owned"] is not null));
        Assert.Equal("true", (string?)made.Json["data"]!["owned"]);
    }

    private static Task<TestServer> StartAsync() =>
        TestServer.StartAsync(o => o with { RuntimeConfig = new(["admissionregistration.k8s.io/v1beta1=true"]) });

    private static async Task AddAsync(TestServer server, string name, string resource, string spec, string binding = "")
    {
        (await server.Post(Registration + "mutatingadmissionpolicies", Policy(name, resource, spec))).Is(201);
        (await server.Post(Registration + "mutatingadmissionpolicybindings",
            $$$"""{"metadata":{"name":"{{{name}}}"},"spec":{"policyName":"{{{name}}}"{{{binding}}}}}""")).Is(201);
    }

    private static string Policy(string name, string resource, string spec) => """
        {"metadata":{"name":"@NAME"},"spec":{@SPEC,"matchConstraints":{"resourceRules":[{"apiGroups":[""],"apiVersions":["v1"],"operations":["CREATE"],"resources":["@RESOURCE"]}]}@AGAIN}}
        """.Replace("@NAME", name, StringComparison.Ordinal).Replace("@SPEC", spec, StringComparison.Ordinal)
           .Replace("@RESOURCE", resource, StringComparison.Ordinal)
        .Replace("@AGAIN", spec.Contains("reinvocationPolicy", StringComparison.Ordinal) ? "" : ""","reinvocationPolicy":"Never" """,
            StringComparison.Ordinal);
}
