using System.Text;
using System.Text.Json.Nodes;
using Xunit;

namespace Kapell.Kube.Tests.Server;

/// <summary>Tests the server's extension points: webhooks, admission policies and custom resources.</summary>
public sealed class ExtensionTests
{
    private const string Maps = "/api/v1/namespaces/default/configmaps";
    private const string Registration = "/apis/admissionregistration.k8s.io/v1/";
    private const string Definitions = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";

    [Fact]
    public async Task A_webhook_changes_objects_and_another_refuses_them()
    {
        await using TestServer server = await TestServer.StartAsync();
        List<JsonObject> asked = [];
        await AddHookServiceAsync(server, question =>
        {
            lock (asked)
            {
                asked.Add(question["request"]!.AsObject());
            }

            bool isBad = question["request"]!["object"]!["data"]?["bad"] is not null;
            string patch = Convert.ToBase64String("""[{"op":"add","path":"/data","value":{"added":"yes"}}]"""u8.ToArray());
            JsonObject response = new() { ["uid"] = question["request"]!["uid"]!.DeepClone(), ["allowed"] = !isBad };
            if (isBad)
            {
                response["status"] = new JsonObject { ["message"] = "no bad ones", ["code"] = 403 };
            }
            else if (question["request"]!["object"]!["data"] is null)
            {
                response["patchType"] = "JSONPatch";
                response["patch"] = patch;
            }

            return new JsonObject { ["apiVersion"] = "admission.k8s.io/v1", ["kind"] = "AdmissionReview", ["response"] = response };
        });
        string rule = """ "rules":[{"operations":["CREATE"],"apiGroups":[""],"apiVersions":["v1"],"resources":["configmaps"]}] """;
        (await server.Post(Registration + "mutatingwebhookconfigurations", Hook("MutatingWebhookConfiguration", rule))).Is(201);
        TestAnswer made = await server.Until(
            () => server.Post(Maps, """{"metadata":{"generateName":"a-"}}"""), a => Task.FromResult(a.Is(201).Json["data"] is not null));
        Assert.Equal("yes", made.Json["data"]!["added"]!.GetValue<string>());
        Assert.Equal("CREATE", asked[^1]["operation"]!.GetValue<string>());
        Assert.Equal("admin", asked[^1]["userInfo"]!["username"]!.GetValue<string>());
        Assert.Equal("admission webhook \"hook.example.com\" denied the request: no bad ones",
            (await server.Post(Maps, """{"metadata":{"name":"b"},"data":{"bad":"1"}}""")).Is(403).Message);

        // A broken webhook blocks the writes that it matches, unless its failurePolicy is Ignore.
        server.Backends.Webhook = _ => [];
        Assert.Contains("failed calling webhook \"hook.example.com\"",
            (await server.Post(Maps, """{"metadata":{"name":"c"}}""")).Is(500).Message, StringComparison.Ordinal);
        (await server.Patch(Registration + "mutatingwebhookconfigurations/hook", "application/json-patch+json",
            """[{"op":"replace","path":"/webhooks/0/failurePolicy","value":"Ignore"}]""")).Is(200);
        await server.Until(() => server.Post(Maps, """{"metadata":{"generateName":"c-"}}"""), a => Task.FromResult(a.Code == 201));
    }

    /// <summary>Some operators install a webhook without rules, and add them at run time.</summary>
    [Fact]
    public async Task A_webhook_without_rules_is_never_called()
    {
        await using TestServer server = await TestServer.StartAsync();
        await AddHookServiceAsync(server, _ => throw new InvalidOperationException("nobody should ask"));
        (await server.Post(Registration + "validatingwebhookconfigurations",
            Hook("ValidatingWebhookConfiguration", """ "timeoutSeconds":5 """))).Is(201);
        await server.Until(() => server.Get(Registration + "validatingwebhookconfigurations/hook"),
            static a => Task.FromResult(a.Code == 200));
        for (int i = 0; i < 20; i++)
        {
            (await server.Post(Maps, """{"metadata":{"generateName":"a-"}}""")).Is(201);
        }
    }

    [Fact]
    public async Task A_webhook_is_called_before_a_connection_to_a_pod()
    {
        await using TestServer server = await TestServer.StartAsync();
        await AddHookServiceAsync(server,
            question => Answer(question, question["request"]!["kind"]!["kind"]!.GetValue<string>() != "PodAttachOptions"));
        string rule = """ "rules":[{"operations":["CONNECT"],"apiGroups":[""],"apiVersions":["v1"],"resources":["pods/attach"]}] """;
        (await server.Post("/api/v1/namespaces/default/pods",
            """{"metadata":{"name":"p"},"spec":{"containers":[{"name":"c","image":"i"}]}}""")).Is(201);
        (await server.Post(Registration + "validatingwebhookconfigurations", Hook("ValidatingWebhookConfiguration", rule))).Is(201);
        TestAnswer refused = await server.Until(
            () => server.Send("POST", "/api/v1/namespaces/default/pods/p/attach?stdin=true", "", ("Upgrade", "SPDY/3.1"),
                ("Connection", "Upgrade")),
            a => Task.FromResult(a.Message.Contains("denied", StringComparison.Ordinal)));
        Assert.Equal("admission webhook \"hook.example.com\" denied the request without explanation", refused.Is(400).Message);
    }

    /// <summary>A rule also matches other versions of its resource, unless the matchPolicy is Exact.</summary>
    [Fact]
    public async Task A_webhook_sees_objects_in_the_version_that_its_rules_name()
    {
        await using TestServer server = await TestServer.StartAsync();
        List<JsonObject> asked = [];
        await AddHookServiceAsync(server, question =>
        {
            asked.Add(question["request"]!.DeepClone().AsObject());
            string patch = Convert.ToBase64String(
                """[{"op":"add","path":"/spec/metrics","value":[{"type":"Resource","resource":{"name":"cpu","target":{"type":"Utilization","averageUtilization":55}}}]}]"""u8.ToArray());
            JsonObject response = new() { ["uid"] = question["request"]!["uid"]!.DeepClone(), ["allowed"] = true,
                ["patchType"] = "JSONPatch", ["patch"] = patch };
            return new JsonObject { ["apiVersion"] = "admission.k8s.io/v1", ["kind"] = "AdmissionReview", ["response"] = response };
        });
        string rule = """ "rules":[{"operations":["CREATE"],"apiGroups":["autoscaling"],"apiVersions":["v2"],"resources":["horizontalpodautoscalers"]}] """;
        (await server.Post(Registration + "mutatingwebhookconfigurations", Hook("MutatingWebhookConfiguration", rule))).Is(201);
        TestAnswer made = await server.Until(() => server.Post("/apis/autoscaling/v1/namespaces/default/horizontalpodautoscalers",
            """{"metadata":{"generateName":"a-"},"spec":{"maxReplicas":3,"scaleTargetRef":{"apiVersion":"apps/v1","kind":"Deployment","name":"d"}}}"""), a => Task.FromResult(a.Is(201).Json["spec"]!["targetCPUUtilizationPercentage"] is { } now && (int)now == 55));
        Assert.Equal("autoscaling/v1", made.Json["apiVersion"]!.GetValue<string>());
        Assert.Equal(("autoscaling/v2", "v2", "v1"),
            ((string?)asked[^1]["object"]!["apiVersion"], (string?)asked[^1]["kind"]!["version"],
                (string?)asked[^1]["requestKind"]!["version"]));
        asked.Clear();
        (await server.Patch(Registration + "mutatingwebhookconfigurations/hook", "application/json-patch+json",
            """[{"op":"replace","path":"/webhooks/0/matchPolicy","value":"Exact"}]""")).Is(200);
        await server.Until(() => server.Post("/apis/autoscaling/v1/namespaces/default/horizontalpodautoscalers",
            // Wait for the default target of 80 %, which shows that the server has stopped calling the webhook.
            """{"metadata":{"generateName":"b-"},"spec":{"maxReplicas":3,"scaleTargetRef":{"apiVersion":"apps/v1","kind":"Deployment","name":"d"}}}"""), a => Task.FromResult((int?)a.Is(201).Json["spec"]!["targetCPUUtilizationPercentage"] == 80));
    }

    [Fact]
    public async Task A_policy_refuses_objects_that_fail_its_expressions()
    {
        await using TestServer server = await TestServer.StartAsync();
        (await server.Post(Registration + "validatingadmissionpolicies", """
            {"metadata":{"name":"few"},"spec":{"matchConstraints":{"resourceRules":[{"apiGroups":["apps"],"apiVersions":["v1"],"operations":["CREATE"],"resources":["deployments"]}]},
             "validations":[{"expression":"object.spec.replicas <= 5","messageExpression":"'at most 5, not ' + string(object.spec.replicas)"}]}}
            """)).Is(201);
        (await server.Post(Registration + "validatingadmissionpolicybindings",
            """{"metadata":{"name":"few"},"spec":{"policyName":"few","validationActions":["Deny"]}}""")).Is(201);
        Task<TestAnswer> Create(int replicas) => server.Post("/apis/apps/v1/namespaces/default/deployments", """
            {"metadata":{"generateName":"d-"},"spec":{"replicas":@,"selector":{"matchLabels":{"a":"b"}},"template":{"metadata":{"labels":{"a":"b"}},"spec":{"containers":[{"name":"c","image":"i"}]}}}}
            """.Replace("@", replicas.ToString(System.Globalization.CultureInfo.InvariantCulture), StringComparison.Ordinal));
        TestAnswer refused = await server.Until(() => Create(6), a => Task.FromResult(a.Code != 201));
        Assert.Contains("ValidatingAdmissionPolicy 'few' with binding 'few' denied request: at most 5, not 6", refused.Is(422).Message,
            StringComparison.Ordinal);
        (await Create(5)).Is(201);
    }

    /// <summary>Storage version migration relies on this: it writes each object back unchanged.</summary>
    [Fact]
    public async Task An_unchanged_update_rewrites_the_object_in_the_current_storage_version()
    {
        await using TestServer server = await TestServer.StartAsync();
        static string Version(string name, bool storage) =>
            $$$"""{"name":"{{{name}}}","served":true,"storage":{{{(storage ? "true" : "false")}}},"schema":{"openAPIV3Schema":{"type":"object","x-kubernetes-preserve-unknown-fields":true} } }""";
        const string Things = "/apis/example.com/v1/namespaces/default/things";
        (await server.Post(Definitions, $$$"""
            {"metadata":{"name":"things.example.com"},"spec":{"group":"example.com","scope":"Namespaced","names":{"plural":"things","kind":"Thing"},"versions":[{{{Version("v1", true)}}},{{{Version("v2", false)}}}]} }
            """)).Is(201);
        await server.Until(() => server.Get(Things), a => Task.FromResult(a.Code == 200));
        (await server.Post(Things, """{"apiVersion":"example.com/v1","kind":"Thing","metadata":{"name":"a"}}""")).Is(201);
        async Task<TestAnswer> Write() => await server.Send("PUT", Things + "/a", (await server.Get(Things + "/a")).Is(200).Text);
        static string Revision(TestAnswer answer) => answer.Is(200).Json["metadata"]!["resourceVersion"]!.GetValue<string>();
        string before = Revision(await Write());
        Assert.Equal(before, Revision(await Write()));
        (await server.Patch(Definitions + "/things.example.com", "application/merge-patch+json",
            $$$"""{"spec":{"versions":[{{{Version("v1", false)}}},{{{Version("v2", true)}}}]} }""")).Is(200);
        string after = Revision(await server.Until(Write, a => Task.FromResult(Revision(a) != before)));
        Assert.Equal(after, Revision(await Write()));
    }

    [Fact]
    public async Task Custom_resources_are_converted_by_their_webhook_and_checked_by_their_rules()
    {
        await using TestServer server = await TestServer.StartAsync();
        int questions = 0;
        await AddHookServiceAsync(server, question =>
        {
            Interlocked.Increment(ref questions);
            JsonObject request = question["request"]!.AsObject();
            string to = request["desiredAPIVersion"]!.GetValue<string>();
            return new JsonObject
            {
                ["apiVersion"] = "apiextensions.k8s.io/v1", ["kind"] = "ConversionReview",
                ["response"] = new JsonObject
                {
                    ["uid"] = request["uid"]!.DeepClone(), ["result"] = new JsonObject { ["status"] = "Success" },
                    ["convertedObjects"] = new JsonArray(
                        [.. request["objects"]!.AsArray().Select(o => (JsonNode)Convert(o!.AsObject(), to))]),
                },
            };
        });
        (await server.Post(Definitions, """
            {"metadata":{"name":"things.example.com"},"spec":{"group":"example.com","scope":"Namespaced","names":{"plural":"things","kind":"Thing"},
             "conversion":{"strategy":"Webhook","webhook":{"conversionReviewVersions":["v1"],"clientConfig":{"caBundle":"@","service":{"namespace":"default","name":"hook","port":10443}}}},
             "versions":[
              {"name":"v1","served":true,"storage":true,"schema":{"openAPIV3Schema":{"type":"object","properties":{"address":{"type":"string"}}}}},
              {"name":"v2","served":true,"storage":false,"schema":{"openAPIV3Schema":{"type":"object","properties":{"host":{"type":"string","x-kubernetes-validations":[{"rule":"self != 'x'","message":"not x"}]},"port":{"type":"string"}}}}}]}}
            """.Replace("@", FakeBackends.Bundle, StringComparison.Ordinal))).Is(201);
        const string V1 = "/apis/example.com/v1/namespaces/default/things", V2 = "/apis/example.com/v2/namespaces/default/things";
        await server.Until(() => server.Get(V2), a => Task.FromResult(a.Code == 200));
        (await server.Post(V1, """{"apiVersion":"example.com/v1","kind":"Thing","metadata":{"name":"a"},"address":"h:1"}""")).Is(201);
        Assert.Equal("h", (await server.Get(V2 + "/a")).Is(200).Json["host"]!.GetValue<string>());
        (await server.Post(V2, """{"apiVersion":"example.com/v2","kind":"Thing","metadata":{"name":"b"},"host":"i","port":"2"}""")).Is(201);
        Assert.Equal("i:2", (await server.Get(V1 + "/b")).Is(200).Json["address"]!.GetValue<string>());
        Assert.Contains("not x",
            (await server.Post(V2, """{"apiVersion":"example.com/v2","kind":"Thing","metadata":{"name":"c"},"host":"x"}""")).Is(
                422).Message, StringComparison.Ordinal);

        // An update reads from the watch cache, which has not converted the object to this version yet.
        for (int port = 3; port < 8; port++)
        {
            await server.Until(() => server.Get(V1 + "?resourceVersion=0"),
                a => Task.FromResult(a.Text.Contains($"h:{(port == 3 ? 1 : port - 1)}", StringComparison.Ordinal)));
            (await server.Patch(V2 + "/a", "application/merge-patch+json", $$"""{"port":"{{port}}"}""")).Is(200);
        }

        // A list converts all its objects in one webhook call, and cached conversions need none.
        questions = 0;
        Assert.Equal(["h", "i"], (await server.Get(V2)).Is(200).Json["items"]!.AsArray().Select(i => i!["host"]!.GetValue<string>()));
        Assert.InRange(questions, 0, 1);
        await server.Get(V2);
        Assert.InRange(questions, 0, 1);

        static JsonObject Convert(JsonObject o, string to)
        {
            JsonObject made = o.DeepClone().AsObject();
            made["apiVersion"] = to;
            if (to.EndsWith("v2", StringComparison.Ordinal))
            {
                string[] parts = made["address"]!.GetValue<string>().Split(':');
                (made["host"], made["port"]) = (parts[0], parts[1]);
                made.Remove("address");
            }
            else
            {
                made["address"] = $"{made["host"]}:{made["port"]}";
                made.Remove("host");
                made.Remove("port");
            }

            return made;
        }
    }

    private static JsonObject Answer(JsonObject question, bool allowed) => new()
    {
        ["apiVersion"] = "admission.k8s.io/v1", ["kind"] = "AdmissionReview",
        ["response"] = new JsonObject { ["uid"] = question["request"]!["uid"]!.DeepClone(), ["allowed"] = allowed },
    };

    private static async Task AddHookServiceAsync(TestServer server, Func<JsonObject, JsonObject> webhook)
    {
        server.Backends.Webhook = webhook;
        (await server.Post("/api/v1/namespaces/default/services", """{"metadata":{"name":"hook"},"spec":{"ports":[{"port":10443}]}}""")).Is(
            201);
    }

    private static string Hook(string kind, string rules) => """
        {"kind":"@KIND","apiVersion":"admissionregistration.k8s.io/v1","metadata":{"name":"hook"},"webhooks":[{"name":"hook.example.com","admissionReviewVersions":["v1"],"sideEffects":"None",
         "clientConfig":{"caBundle":"@BUNDLE","service":{"namespace":"default","name":"hook","port":10443}},@RULES}]}
        """.Replace("@KIND", kind, StringComparison.Ordinal).Replace("@BUNDLE", FakeBackends.Bundle, StringComparison.Ordinal)
           .Replace("@RULES", rules, StringComparison.Ordinal);
}
