using System.Text.Json.Nodes;
using Kapell.TestKit;
using Xunit;

namespace Kapell.Kube.Tests.Server;

public sealed class AuditTests : IDisposable
{
    private const string Policy = """
        apiVersion: audit.k8s.io/v1
        kind: Policy
        omitStages: [RequestReceived]
        rules:
        - {level: None, verbs: [get, list, watch]}
        - {level: Metadata, resources: [{group: "", resources: [secrets, pods]}]}
        - {level: RequestResponse, resources: [{group: "", resources: [configmaps]}], omitManagedFields: true}
        - {level: None}
        """;

    private readonly DirectoryInfo _folder = Directory.CreateTempSubdirectory("kapell-audit-");

    private string Log => Path.Combine(_folder.FullName, "audit.log");

    public void Dispose() => _folder.Delete(recursive: true);

    [Theory]
    [InlineData("application/json")]
    [InlineData("application/vnd.kubernetes.protobuf")]
    public async Task Requests_that_the_policy_names_are_logged_with_their_user_and_without_secret_data(string accept)
    {
        await using TestServer server = await StartAsync();
        (await server.Post("/api/v1/namespaces/default/secrets", """{"metadata":{"name":"s"},"data":{"k":"aGlkZGVu"}}""")).Is(201);
        (await server.Post("/api/v1/namespaces/default/configmaps", """{"metadata":{"name":"c"},"data":{"k":"v"}}""",
            ("Accept", accept))).Is(201);
        (await server.Post("/api/v1/namespaces/default/configmaps", """{"metadata":{"name":"no"}}""",
            ("Authorization", "Bearer alice"))).Is(403);
        (await server.Get("/api/v1/namespaces/default/secrets/s")).Is(200);
        JsonNode[] records = await RecordsAsync(3);

        Assert.DoesNotContain("aGlkZGVu", await File.ReadAllTextAsync(Log, TestContext.Current.CancellationToken),
            StringComparison.Ordinal);
        Assert.Equal(
            ["Metadata create secrets admin 201 allow", "RequestResponse create configmaps admin 201 allow",
                "RequestResponse create configmaps alice 403 forbid"],
            records.Select(static r =>
                $"{r["level"]} {r["verb"]} {r["objectRef"]!["resource"]} {r["user"]!["username"]} {r["responseStatus"]!["code"]} "
                    + $"{r["annotations"]!["authorization.k8s.io/decision"]}"));
        Assert.Equal("v", records[1]["requestObject"]!["data"]!["k"]!.GetValue<string>());
        Assert.NotNull(records[1]["responseObject"]!["metadata"]!["uid"]);
    }

    [Fact]
    public async Task Pod_security_violations_are_annotated_whether_or_not_the_pod_is_refused()
    {
        await using TestServer server = await StartAsync();
        (await server.Post("/api/v1/namespaces", """
            {"metadata":{"name":"n","labels":{"pod-security.kubernetes.io/enforce":"baseline","pod-security.kubernetes.io/audit":"restricted"}}}
            """)).Is(201);
        (await server.Post("/api/v1/namespaces/n/serviceaccounts", """{"metadata":{"name":"default"}}""")).Is(201);
        (await server.Post("/api/v1/namespaces/n/pods",
            """{"metadata":{"name":"a"},"spec":{"containers":[{"name":"a","image":"a:1"}]}}""")).Is(201);
        (await server.Post("/api/v1/namespaces/n/pods",
            """{"metadata":{"name":"b"},"spec":{"hostPID":true,"containers":[{"name":"a","image":"a:1"}]}}""")).Is(403);
        foreach (JsonNode record in await RecordsAsync(2))
        {
            JsonNode notes = record["annotations"]!;
            Assert.Equal("baseline:latest", notes["pod-security.kubernetes.io/enforce-policy"]!.GetValue<string>());
            Assert.StartsWith(
                "would violate PodSecurity \"restricted:latest\": ",
                notes["pod-security.kubernetes.io/audit-violations"]!.GetValue<string>(), StringComparison.Ordinal);
            // Authorization allowed the request; admission rejected the pod.
            Assert.Equal("allow", notes["authorization.k8s.io/decision"]!.GetValue<string>());
        }
    }

    [Fact]
    public async Task A_policy_adds_its_audit_annotations()
    {
        await using TestServer server = await StartAsync();
        const string Registration = "/apis/admissionregistration.k8s.io/v1/";
        (await server.Post(Registration + "validatingadmissionpolicies", """
            {"metadata":{"name":"small"},"spec":{"matchConstraints":{"resourceRules":[{"apiGroups":[""],"apiVersions":["v1"],"operations":["CREATE"],"resources":["configmaps"]}]},
             "validations":[{"expression":"true"},{"expression":"!has(object.data)","message":"has data"}],
             "auditAnnotations":[{"key":"name","valueExpression":"'made ' + object.metadata.name"}]}}
            """)).Is(201);
        (await server.Post(Registration + "validatingadmissionpolicybindings",
            """{"metadata":{"name":"b"},"spec":{"policyName":"small","validationActions":["Audit"]}}""")).Is(201);
        int made = 0;
        while ((await RecordsAsync(made)).LastOrDefault()?["annotations"]!["small/name"] is null)
        {
            (await server.Post("/api/v1/namespaces/default/configmaps",
                $$$"""{"metadata":{"name":"c{{{made++}}}"},"data":{"a":"b"}}""")).Is(201);
        }

        JsonNode notes = (await RecordsAsync(made))[^1]["annotations"]!;
        Assert.Equal($"made c{made - 1}", notes["small/name"]!.GetValue<string>());
        Assert.Equal(
            """[{"message":"has data","policy":"small","binding":"b","expressionIndex":1,"validationActions":["Audit"]}]""",
            notes["validation.policy.admission.k8s.io/validation_failure"]!.GetValue<string>());
    }

    private async Task<TestServer> StartAsync()
    {
        string policy = Path.Combine(_folder.FullName, "policy.yaml");
        await File.WriteAllTextAsync(policy, Policy, TestContext.Current.CancellationToken);
        return await TestServer.StartAsync(o => o with { AuditPolicyFile = policy, AuditLogPath = Log });
    }

    private async Task<JsonNode[]> RecordsAsync(int count)
    {
        await Wait.UntilAsync(() => count == 0 || (File.Exists(Log) && File.ReadAllLines(Log).Length >= count));

        return count == 0 ? [] : [.. (await File.ReadAllLinesAsync(Log, TestContext.Current.CancellationToken)).Select(
            static l => JsonNode.Parse(l)!)];
    }
}
