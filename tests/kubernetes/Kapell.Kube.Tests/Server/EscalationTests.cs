using System.Text;
using System.Text.Json.Nodes;
using Xunit;

namespace Kapell.Kube.Tests.Server;

/// <summary>Tests that unprivileged users cannot escalate their rights through the server.</summary>
public sealed class EscalationTests
{
    private const string Rbac = "/apis/rbac.authorization.k8s.io/v1/";
    private const string Registration = "/apis/admissionregistration.k8s.io/v1/";
    private const string Merge = "application/merge-patch+json";
    private const string Match =
        """ "matchConstraints":{"resourceRules":[{"apiGroups":[""],"apiVersions":["v1"],"operations":["CREATE"],"resources":["configmaps"]}]} """;

    private static readonly (string, string) Alice = ("Authorization", "Bearer alice");

    [Theory]
    [InlineData("clusterroles/cluster-admin", """{"metadata":{"labels":{"rbac.authorization.k8s.io/aggregate-to-view":"true"}}}""", 403)]
    [InlineData("clusterroles/cluster-admin", """{"metadata":{"annotations":{"a":"b"}}}""", 403)]
    [InlineData("clusterroles/admin", """{"aggregationRule":null}""", 403)]
    [InlineData("clusterrolebindings/cluster-admin", """{"metadata":{"labels":{"a":"b"}}}""", 403)]
    [InlineData("clusterroles/cluster-admin", """{"metadata":{"finalizers":["example.com/a"]}}""", 200)]
    [InlineData("clusterrolebindings/cluster-admin", """{"metadata":{"finalizers":["example.com/a"]}}""", 200)]
    [InlineData("clusterroles/system:discovery", """{"metadata":{"labels":{"a":"b"}}}""", 200)] // alice already has this role's rights
    public async Task A_role_can_be_changed_only_by_a_user_who_has_its_rights(string path, string patch, int code)
    {
        await using TestServer server = await TestServer.StartAsync();
        await GrantAsync(server, "alice", """{"apiGroups":["rbac.authorization.k8s.io"],"resources":["*"],"verbs":["get","patch"]}""");
        TestAnswer answer = await PatchAsync(server, Rbac + path, patch);
        answer.Is(code);
        Assert.Equal(code == 403,
            answer.Text.Contains("not currently held", StringComparison.Ordinal)
                || answer.Text.Contains("aggregationRule\"", StringComparison.Ordinal));
    }

    [Fact]
    public async Task Writing_a_policy_requires_read_access_to_its_parameters()
    {
        await using TestServer server = await TestServer.StartAsync();
        await GrantAsync(server, "alice", """{"apiGroups":["admissionregistration.k8s.io"],"resources":["*"],"verbs":["*"]}""");
        string Policy(string kind) => $$$"""
            {"metadata":{"name":"p"},"spec":{"paramKind":{"apiVersion":"v1","kind":"{{{kind}}}"},{{{Match}}},"validations":[{"expression":"false","messageExpression":"string(params.data)"}]}}
            """;
        const string Binding = """{"metadata":{"name":"b"},"spec":{"policyName":"p","validationActions":["Deny"],"paramRef":{"name":"s","namespace":"kube-system","parameterNotFoundAction":"Deny"}}}""";
        Assert.Contains("spec.paramKind: Forbidden: user alice must have \"get\" permission on all objects of the referenced paramKind "
            + "(kind=Secret, apiVersion=v1)",
            (await server.Post(Registration + "validatingadmissionpolicies", Policy("Secret"), Alice)).Is(422).Message,
            StringComparison.Ordinal);
        (await server.Post(Registration + "validatingadmissionpolicies", Policy("Secret"))).Is(201);
        Assert.Contains("spec.paramRef: Forbidden: user alice does not have \"get\" permission on the object referenced by paramRef",
            (await server.Post(Registration + "validatingadmissionpolicybindings", Binding, Alice)).Is(422).Message,
            StringComparison.Ordinal);

        // Changing the message expression could leak the same parameters, so it needs the same permission.
        (await PatchAsync(server, Registration + "validatingadmissionpolicies/p",
            """{"spec":{"validations":[{"expression":"false","messageExpression":"string(params.type)"}]}}""")).Is(422);
        (await PatchAsync(server, Registration + "validatingadmissionpolicies/p", """{"metadata":{"labels":{"a":"b"}}}""")).Is(200);

        await GrantAsync(server, "reader", """{"apiGroups":[""],"resources":["secrets"],"verbs":["get"]}""");
        (await PatchAsync(server, Registration + "validatingadmissionpolicies/p",
            """{"spec":{"validations":[{"expression":"false","messageExpression":"string(params.type)"}]}}""")).Is(200);
        (await server.Post(Registration + "validatingadmissionpolicybindings", Binding, Alice)).Is(201);
    }

    [Fact]
    public async Task Admin_access_to_devices_needs_the_namespaces_label()
    {
        await using TestServer server = await TestServer.StartAsync();
        const string Claims = "/apis/resource.k8s.io/v1/namespaces/default/resourceclaims";
        const string Claim = """{"metadata":{"name":"c"},"spec":{"devices":{"requests":[{"name":"r","exactly":{"deviceClassName":"gpu.example.com","adminAccess":true}}]}}}""";
        Assert.Contains("spec.devices.requests[0].exactly.adminAccess: Forbidden: admin access to devices requires the "
            + "`resource.kubernetes.io/admin-access: true` label",
            (await server.Post(Claims, Claim)).Is(422).Message, StringComparison.Ordinal);
        (await server.Patch("/api/v1/namespaces/default", Merge,
            """{"metadata":{"labels":{"resource.kubernetes.io/admin-access":"true"}}}""")).Is(200);
        await server.Until(() => server.Post(Claims, Claim), static a => Task.FromResult(a.Code == 201));
    }

    [Fact]
    public async Task A_token_whose_secret_was_marked_invalid_is_rejected()
    {
        using TestTokenKey key = new();
        await using TestServer server = await TestServer.StartAsync(key.Use);
        JsonNode account = (await server.Get("/api/v1/namespaces/default/serviceaccounts/default")).Is(200).Json;
        string token = key.Sign($$"""
            {"iss":"kubernetes/serviceaccount","kubernetes.io/serviceaccount/namespace":"default","kubernetes.io/serviceaccount/secret.name":"old",
             "kubernetes.io/serviceaccount/service-account.name":"default","kubernetes.io/serviceaccount/service-account.uid":"{{account["metadata"]!["uid"]}}","sub":"system:serviceaccount:default:default"}
            """);
        (await server.Post("/api/v1/namespaces/default/secrets", $$$"""
            {"metadata":{"name":"old","annotations":{"kubernetes.io/service-account.name":"default"}},"type":"kubernetes.io/service-account-token","data":{"token":"{{{Convert.ToBase64String(Encoding.ASCII.GetBytes(token))}}}"}}
            """)).Is(201);
        Task<TestAnswer> Ask() =>
            server.Post("/apis/authentication.k8s.io/v1/selfsubjectreviews", "{}", ("Authorization", "Bearer " + token));
        Assert.Contains("system:serviceaccount:default:default", (await Ask()).Is(201).Text, StringComparison.Ordinal);
        (await server.Patch("/api/v1/namespaces/default/secrets/old", Merge,
            """{"metadata":{"labels":{"kubernetes.io/legacy-token-invalid-since":"2026-01-01"}}}""")).Is(200);
        server.Time.Advance(TimeSpan.FromSeconds(11)); // authentication results are cached for ten seconds
        (await Ask()).Is(401);
    }

    /// <summary>Grants the user alice a rule and waits until the authorizer applies it.</summary>
    private static async Task GrantAsync(TestServer server, string name, string rule)
    {
        (await server.Post(Rbac + "clusterroles", $$$"""{"metadata":{"name":"{{{name}}}"},"rules":[{{{rule}}}]}""")).Is(201);
        (await server.Post(Rbac + "clusterrolebindings", $$$"""
            {"metadata":{"name":"{{{name}}}"},"roleRef":{"apiGroup":"rbac.authorization.k8s.io","kind":"ClusterRole","name":"{{{name}}}"},"subjects":[{"apiGroup":"rbac.authorization.k8s.io","kind":"User","name":"alice"}]}
            """)).Is(201);
        JsonNode given = JsonNode.Parse(rule)!;
        string review = $$$"""{"spec":{"user":"alice","resourceAttributes":{"group":"{{{given["apiGroups"]![0]}}}","resource":"{{{given["resources"]![0]}}}","verb":"{{{given["verbs"]![0]}}}" } } }""";
        await server.Until(() => server.Post("/apis/authorization.k8s.io/v1/subjectaccessreviews", review),
            static a => Task.FromResult((bool)a.Is(201).Json["status"]!["allowed"]!));
    }

    private static Task<TestAnswer> PatchAsync(TestServer server, string path, string patch) =>
        server.Send("PATCH", path, patch, Alice, ("Content-Type", Merge));
}
