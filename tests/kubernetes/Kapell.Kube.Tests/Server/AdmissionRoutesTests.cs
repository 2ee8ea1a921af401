using System.Collections.Concurrent;
using System.Text;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Registry;
using Kapell.Etcd.Client;
using Xunit;

namespace Kapell.Kube.Tests.Server;

/// <summary>Tests that every write passes admission webhooks and policies, on every route.</summary>
public sealed class AdmissionRoutesTests
{
    private const string Registration = "/apis/admissionregistration.k8s.io/v1/";

    /// <summary>Subresources to skip: connect requests, which another test covers, and reads.</summary>
    private static readonly string[] Others = ["exec", "attach", "portforward", "proxy", "log"];

    /// <summary>
    /// Groups exempt from admission: reviews and metrics, which store nothing, and the admission configuration, so that it can always be
    /// repaired.
    /// </summary>
    private static readonly string[] Exempt = ["authentication.k8s.io", "authorization.k8s.io", "admissionregistration.k8s.io",
        "metrics.k8s.io"];

    [Fact]
    public async Task Every_route_that_writes_passes_admission()
    {
        using TestTokenKey key = new();
        await using TestServer server = await TestServer.StartAsync(key.Use);
        ConcurrentDictionary<string, bool> asked = new();
        server.Backends.Webhook = question =>
        {
            JsonNode request = question["request"]!;
            asked[$"{request["operation"]} {request["resource"]!["group"]}/{request["resource"]!["resource"]}/{request["subResource"]}"] =
                true;
            return new JsonObject
            {
                ["apiVersion"] = "admission.k8s.io/v1", ["kind"] = "AdmissionReview",
                ["response"] = new JsonObject { ["uid"] = request["uid"]!.DeepClone(), ["allowed"] = true },
            };
        };
        (await server.Post("/api/v1/namespaces/default/services", """{"metadata":{"name":"hook"},"spec":{"ports":[{"port":10443}]}}""")).Is(
            201);
        (await server.Post(Registration + "mutatingwebhookconfigurations", $$"""
            {"metadata":{"name":"hook"},"webhooks":[{"name":"hook.example.com","admissionReviewVersions":["v1"],"sideEffects":"None","failurePolicy":"Fail",
             "clientConfig":{"caBundle":"{{FakeBackends.Bundle}}","service":{"namespace":"default","name":"hook","port":10443} },
             "rules":[{"operations":["*"],"apiGroups":["*"],"apiVersions":["*"],"resources":["*/*"]}]}]}
            """)).Is(201);
        await server.Until(() => server.Post("/api/v1/namespaces/default/configmaps", """{"metadata":{"generateName":"a"}}"""),
            _ => Task.FromResult(!asked.IsEmpty));

        List<string> forgotten = [];
        foreach ((string path, string group, JsonNode resource) in await RoutesAsync(server))
        {
            string[] name = ((string)resource["name"]!).Split('/');
            string verbs = resource["verbs"]!.ToJsonString();
            string place = path + ((bool)resource["namespaced"]! ? "/namespaces/default/" : "/") + name[0];
            string sub = name.Length > 1 ? name[1] : "";
            await PutAsync(server, group, name[0]);
            foreach ((string verb, string operation) in ((string, string)[])[("patch", "UPDATE"), ("update", "UPDATE"),
                ("create", "CREATE"), ("delete", "DELETE")])
            {
                if (!verbs.Contains($"\"{verb}\"", StringComparison.Ordinal))
                {
                    continue;
                }

                asked.Clear();
                string target = verb == "create" && sub.Length == 0 ? place : sub.Length == 0 ? place + "/x" : $"{place}/x/{sub}";
                TestAnswer answer = await WriteAsync(server, verb, target);
                if (answer.Code is 404 or 409)
                {
                    // A controller inside the server has changed or deleted the invalid object: store it again and retry.
                    await PutAsync(server, group, name[0]);
                    answer = await WriteAsync(server, verb, target);
                }

                if (!asked.ContainsKey($"{operation} {group}/{name[0]}/{sub}"))
                {
                    forgotten.Add($"{verb} {target}: {answer.Code} {answer.Text}");
                }
            }
        }

        Assert.True(forgotten.Count == 0, string.Join('\n', forgotten));
    }

    /// <summary>The core group and events.k8s.io serve the same Event objects.</summary>
    [Fact]
    public async Task A_policy_on_events_applies_to_both_groups()
    {
        await using TestServer server = await TestServer.StartAsync();
        await AddPolicyAsync(server, "events", "CREATE", "object.message != 'bad'");
        const string Old = """{"metadata":{"generateName":"e"},"involvedObject":{"namespace":"default"},"message":"bad"}""";
        const string New = """
            {"metadata":{"generateName":"e"},"regarding":{"namespace":"default"},"note":"bad","eventTime":"2026-01-02T03:04:05.000000Z","action":"a","reason":"r","type":"Normal",
             "reportingController":"c","reportingInstance":"i"}
            """;
        await server.Until(() => server.Post("/api/v1/namespaces/default/events", Old), static a => Task.FromResult(a.Code == 422));
        Assert.Contains("denied request", (await server.Post("/apis/events.k8s.io/v1/namespaces/default/events", New)).Is(422).Message,
            StringComparison.Ordinal);
        (await server.Post("/apis/events.k8s.io/v1/namespaces/default/events", New.Replace("bad", "good", StringComparison.Ordinal))).Is(
            201);
    }

    [Fact]
    public async Task A_policy_on_scale_sees_a_scale()
    {
        await using TestServer server = await TestServer.StartAsync();
        (await server.Post("/api/v1/namespaces/default/replicationcontrollers", """
            {"metadata":{"name":"r"},"spec":{"replicas":1,"selector":{"a":"b"},"template":{"metadata":{"labels":{"a":"b"}},"spec":{"containers":[{"name":"c","image":"i"}]}}}}
            """)).Is(201);
        await AddPolicyAsync(server, "replicationcontrollers/scale", "UPDATE",
            "object.kind == 'Scale' && request.kind.kind == 'Scale' && object.spec.replicas < 5 && oldObject.spec.replicas < 5");
        Task<TestAnswer> Scale(int replicas) =>
            server.Patch("/api/v1/namespaces/default/replicationcontrollers/r/scale", "application/merge-patch+json",
                $$$"""{"spec":{"replicas":{{{replicas}}}}}""");
        await server.Until(() => Scale(Random.Shared.Next(5, 1000)), static a => Task.FromResult(a.Code == 422));
        (await server.Patch("/api/v1/namespaces/default/replicationcontrollers/r", "application/merge-patch+json",
            """{"spec":{"replicas":2}}""")).Is(200);
        (await Scale(4)).Is(200);
    }

    [Fact]
    public async Task A_field_that_is_stored_as_null_is_equal_in_the_old_and_the_new_object()
    {
        const string Roles = "/apis/rbac.authorization.k8s.io/v1/clusterroles";
        await using TestServer server = await TestServer.StartAsync();
        (await server.Post(Roles, """{"metadata":{"name":"r"}}""")).Is(201);
        await AddPolicyAsync(server, "clusterroles", "UPDATE", "object.rules == oldObject.rules", "rbac.authorization.k8s.io");
        const string Rules = """{"rules":[{"verbs":["get"],"nonResourceURLs":["/a"]}]}""", Merge = "application/merge-patch+json";
        await server.Until(() => server.Patch(Roles + "/r?dryRun=All", Merge, Rules), static a => Task.FromResult(a.Code == 422));
        (await server.Patch(Roles + "/r", Merge, """{"metadata":{"labels":{"a":"b"}}}""")).Is(200);
    }

    [Theory]
    [InlineData("""{"matchConditions":[{"name":"a","expression":"namespaceObject.metadata.name == 'other'"}]}""")]
    [InlineData("""{"auditAnnotations":[{"key":"a","valueExpression":"string(authorizer.path('/a').check('get').allowed())"}]}""")]
    public async Task A_variable_without_a_value_in_its_place_fails_the_policy(string spec)
    {
        await using TestServer server = await TestServer.StartAsync();
        await AddPolicyAsync(server, "configmaps", "CREATE", "true");
        const string Policy = Registration + "validatingadmissionpolicies/p";
        (await server.Patch(Policy, "application/merge-patch+json", $"{{\"spec\":{spec}}}")).Is(200);
        await server.Until(() => server.Post("/api/v1/namespaces/default/configmaps?dryRun=All", """{"metadata":{"name":"a"}}"""),
            static a => Task.FromResult(a.Code != 201 && a.Message.Contains("denied request", StringComparison.Ordinal)));
    }

    private static async Task AddPolicyAsync(TestServer server, string resource, string operation, string expression, string group = "")
    {
        (await server.Post(Registration + "validatingadmissionpolicies", $$$"""
            {"metadata":{"name":"p"},"spec":{"matchConstraints":{"resourceRules":[{"apiGroups":["{{{group}}}"],"apiVersions":["v1"],"operations":["{{{operation}}}"],"resources":["{{{resource}}}"]}]},
             "validations":[{"expression":"{{{expression}}}"}]} }
            """)).Is(201);
        (await server.Post(Registration + "validatingadmissionpolicybindings",
            """{"metadata":{"name":"p"},"spec":{"policyName":"p","validationActions":["Deny"]}}""")).Is(201);
    }

    private static async Task<TestAnswer> WriteAsync(TestServer server, string verb, string path)
    {
        string body = path.EndsWith("/scale", StringComparison.Ordinal) ? """{"metadata":{"name":"x"},"spec":{"replicas":2}}"""
            : """{"metadata":{"name":"x"},"target":{"name":"n"}}""";
        if (verb == "update" && (await server.Get(path)) is { Code: 200 } there)
        {
            body = $$$"""{"metadata":{"name":"x","resourceVersion":"{{{there.Json["metadata"]!["resourceVersion"]}}}"},"spec":{} }""";
        }

        return verb switch
        {
            "create" => await server.Post(path, body),
            "delete" => await server.Send("DELETE", path, ""),
            "update" => await server.Send("PUT", path, body),
            _ => await server.Patch(path, "application/merge-patch+json", """{"metadata":{"labels":{"a":"b"}}}"""),
        };
    }

    private static async Task<List<(string Path, string Group, JsonNode Resource)>> RoutesAsync(TestServer server)
    {
        List<(string, string)> versions = [("/api/v1", "")];
        foreach (JsonNode? group in (await server.Get("/apis")).Is(200).Json["groups"]!.AsArray())
        {
            versions.AddRange(group!["versions"]!.AsArray().Select(v => ($"/apis/{v!["groupVersion"]}", (string)group["name"]!)));
        }

        List<(string, string, JsonNode)> routes = [];
        foreach ((string path, string group) in versions.Where(static v => !Exempt.Contains(v.Item2)))
        {
            JsonArray resources = (await server.Get(path)).Is(200).Json["resources"]!.AsArray();
            routes.AddRange(resources.Where(static r => !Others.Contains(((string)r!["name"]!).Split('/')[^1]))
                .Select(r => (path, group, r!)));
        }

        return routes;
    }

    /// <summary>Writes an object named x directly to the store, because it has too few fields to pass validation.</summary>
    private static async Task PutAsync(TestServer server, string group, string plural)
    {
        if (BuiltinResources.All.FirstOrDefault(d => d.Group == group && d.Plural == plural) is not { } definition)
        {
            return;
        }

        string key = $"/registry/{definition.StorageKey}/{(definition.Namespaced ? "default/" : "")}x";
        string ns = definition.Namespaced ? "\"namespace\":\"default\"," : "";
        string body = $$$"""{"apiVersion":"{{{definition.GroupVersionKind.ApiVersion}}}","kind":"{{{definition.Kind}}}","metadata":{"name":"x",{{{ns}}}"uid":"u","creationTimestamp":"2026-01-01T00:00:00Z"} }""";
        EtcdTxn write = new([], [new EtcdPut(Encoding.UTF8.GetBytes(key), Encoding.UTF8.GetBytes(body))], []);
        await server.Store.TxnAsync(write, TestContext.Current.CancellationToken);
    }
}
