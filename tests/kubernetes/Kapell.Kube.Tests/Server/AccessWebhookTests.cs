using System.Text;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Authorization;
using Kapell.ApiServer.Http;
using Kapell.ApiServer.Server;
using Kapell.Base;
using Xunit;

namespace Kapell.Kube.Tests.Server;

/// <summary>Tests authentication and authorization webhooks.</summary>
public sealed class AccessWebhookTests : IDisposable
{
    private const string Maps = "/api/v1/namespaces/default/configmaps";
    private static readonly (string, string) Bob = ("Authorization", "Bearer bob"), Alice = ("Authorization", "Bearer alice");
    private readonly DirectoryInfo _folder = Directory.CreateTempSubdirectory("kapell-webhook-");

    private string ConfigFile => Path.Combine(_folder.FullName, "authorization.yaml");

    public void Dispose() => _folder.Delete(recursive: true);

    [Fact]
    public async Task A_webhook_authenticates_a_token_and_its_answer_is_cached()
    {
        string file = TestKubeconfig.Write(_folder);
        await using TestServer server = await TestServer.StartAsync(o => o with
        {
            ApiAudiences = ["api"], AuthenticationWebhook = new WebhookOptions(file, "v1", TimeSpan.FromMinutes(2),
                TimeSpan.FromMinutes(2)),
        });
        List<JsonObject> asked = [];
        server.Backends.Webhook = question =>
        {
            asked.Add(question);
            return question["spec"]!["token"]!.GetValue<string>() != "bob"
                ? new JsonObject { ["status"] = new JsonObject { ["error"] = "who?" } } : new JsonObject
            {
                ["status"] = new JsonObject
                {
                    ["authenticated"] = true,
                    ["user"] = new JsonObject { ["username"] = "bob", ["groups"] = new JsonArray("dev"),
                        ["extra"] = new JsonObject { ["a"] = new JsonArray("b") } },
                },
            };
        };
        for (int i = 0; i < 3; i++)
        {
            JsonNode user = (await server.Post("/apis/authentication.k8s.io/v1/selfsubjectreviews", "{}", Bob)).Is(
                201).Json["status"]!["userInfo"]!;
            Assert.Equal("""{"username":"bob","groups":["dev","system:authenticated"],"extra":{"a":["b"]}}""", user.ToJsonString());
            (await server.Get("/api", ("Authorization", "Bearer eve"))).Is(401);
            server.Time.Advance(TimeSpan.FromSeconds(20)); // longer than the server's own token cache
        }

        Assert.Equal(["bob", "eve"], asked.Select(static a => a["spec"]!["token"]!.GetValue<string>()));
        Assert.Equal("""{"kind":"TokenReview","apiVersion":"authentication.k8s.io/v1","spec":{"token":"bob","audiences":["api"]}}""",
            asked[0].ToJsonString());
        Assert.Contains("Authorization: Bearer secret", server.Backends.Requests.Last().Headers);
        server.Time.Advance(TimeSpan.FromMinutes(2));
        (await server.Get("/api", Bob)).Is(200);
        Assert.Equal(3, asked.Count);
    }

    [Fact]
    public async Task The_webhook_mode_allows_and_a_failure_falls_through_to_other_authorizers()
    {
        string file = TestKubeconfig.Write(_folder);
        await using TestServer server = await TestServer.StartAsync(o => o with
        {
            AuthorizationModes = ["RBAC", "Webhook"],
            AuthorizationWebhook = new WebhookOptions(file, "v1beta1", TimeSpan.FromMinutes(5), TimeSpan.Zero),
        });
        List<JsonObject> asked = [];
        server.Backends.Webhook = question =>
        {
            asked.Add(question);
            return new JsonObject { ["status"] =
                new JsonObject { ["allowed"] = question["spec"]!["resourceAttributes"]?["verb"]?.GetValue<string>() == "list",
                    ["reason"] = "only to read" } };
        };
        (await server.Get(Maps, Alice)).Is(200);
        (await server.Get(Maps, Alice)).Is(200);
        Assert.Equal(
            """{"kind":"SubjectAccessReview","apiVersion":"authorization.k8s.io/v1beta1","spec":{"user":"alice","uid":"2","resourceAttributes":{"namespace":"default","verb":"list","version":"v1","resource":"configmaps"},"group":["staff","system:authenticated"]}}""",
            Assert.Single(asked).ToJsonString());
        (await server.Get(Maps + "?labelSelector=a+in+(b,c),!d&fieldSelector=metadata.name%3Dx", Alice)).Is(200);
        Assert.Equal(
            """{"requirements":[{"key":"metadata.name","operator":"In","values":["x"]}]} {"requirements":[{"key":"a","operator":"In","values":["b","c"]},{"key":"d","operator":"DoesNotExist"}]}""",
            $"{asked[1]["spec"]!["resourceAttributes"]!["fieldSelector"]!.ToJsonString()} "
                + $"{asked[1]["spec"]!["resourceAttributes"]!["labelSelector"]!.ToJsonString()}");
        Assert.EndsWith("in the namespace \"default\": only to read",
            (await server.Post(Maps, """{"metadata":{"name":"a"}}""", Alice)).Is(403).Message, StringComparison.Ordinal);
        server.Backends.Webhook = null; // the webhook now answers with invalid JSON
        (await server.Send("DELETE", Maps, "", Alice)).Is(403);
        Assert.Contains(server.Log.Lines, static l => l.Contains("the authorizer default could not be called", StringComparison.Ordinal));
    }

    [Fact]
    public async Task The_file_orders_authorizers_and_is_reloaded()
    {
        string file = TestKubeconfig.Write(_folder);
        await WriteAsync($$"""
            - type: Webhook
              name: guard
              webhook:
                timeout: 3s
                subjectAccessReviewVersion: v1
                matchConditionSubjectAccessReviewVersion: v1
                failurePolicy: Deny
                connectionInfo: {type: KubeConfigFile, kubeConfigFile: {{file}}}
                unauthorizedTTL: 1s
                matchConditions:
                - expression: has(request.resourceAttributes) && request.resourceAttributes.namespace == 'default'
                - expression: "!('system:serviceaccounts' in request.groups)"
            - {type: RBAC, name: rbac}
            """);
        await using TestServer server =
            await TestServer.StartAsync(o => o with { AuthorizationModes = ["AlwaysAllow"], AuthorizationConfig = ConfigFile });
        (await server.Post("/apis/rbac.authorization.k8s.io/v1/clusterrolebindings", """
            {"metadata":{"name":"alice"},"roleRef":{"apiGroup":"rbac.authorization.k8s.io","kind":"ClusterRole","name":"cluster-admin"},"subjects":[{"apiGroup":"rbac.authorization.k8s.io","kind":"User","name":"alice"}]}
            """)).Is(201);
        int asked = 0;
        string status = "denied";
        server.Backends.Webhook = _ =>
        {
            Interlocked.Increment(ref asked);
            return new JsonObject { ["status"] = new JsonObject { [status] = true, ["reason"] = "closed today" } };
        };
        await server.Until(() => server.Get("/api/v1/namespaces/kube-system/configmaps", Alice),
            static a => Task.FromResult(a.Code == 200));
        Assert.Equal(0, asked);

        // An explicit deny is final, even though RBAC would allow the request.
        Assert.Contains("closed today", (await server.Get(Maps, Alice)).Is(403).Message, StringComparison.Ordinal);
        JsonNode review = (await server.Post("/apis/authorization.k8s.io/v1/subjectaccessreviews", """
            {"spec":{"user":"alice","resourceAttributes":{"namespace":"default","verb":"get","resource":"pods"}}}
            """)).Is(201).Json["status"]!;
        Assert.Equal("""{"allowed":false,"denied":true,"reason":"closed today"}""", review.ToJsonString());
        server.Backends.Webhook = null;
        Assert.Contains("the authorizer guard failed", (await server.Get(Maps + "/x", Alice)).Is(403).Message, StringComparison.Ordinal);

        // CEL expressions of admission policies consult the webhook too.
        status = "allowed";
        server.Backends.Webhook = _ => new JsonObject { ["status"] = new JsonObject { [status] = true } };
        (await server.Post("/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicies", """
            {"metadata":{"name":"p"},"spec":{"matchConstraints":{"resourceRules":[{"apiGroups":[""],"apiVersions":["v1"],"operations":["CREATE"],"resources":["configmaps"]}]},
             "validations":[{"expression":"!authorizer.group('').resource('pods').namespace('default').check('frob').allowed()","message":"may frob"}]}}
            """)).Is(201);
        (await server.Post("/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicybindings",
            """{"metadata":{"name":"p"},"spec":{"policyName":"p","validationActions":["Deny"]}}""")).Is(201);
        server.Time.Advance(TimeSpan.FromSeconds(2));
        TestAnswer refused = await server.Until(() => server.Post(Maps, """{"metadata":{"generateName":"a-"}}""", Alice),
            static a => Task.FromResult(a.Code != 201));
        Assert.Contains("may frob", refused.Is(422).Message, StringComparison.Ordinal);

        await WriteAsync("- {type: AlwaysAllow, name: all}");
        await server.Until(() => server.Get("/livez"),
            _ => Task.FromResult(server.Log.Lines.Any(static l => l.Contains("previous settings stay in effect", StringComparison.Ordinal)
            && l.Contains("only authorizers of type Webhook can be added or removed", StringComparison.Ordinal))));
        status = "denied";
        await WriteAsync("- {type: RBAC, name: rbac}");
        server.Time.Advance(TimeSpan.FromMinutes(6));
        await server.Until(() => server.Get(Maps, Alice), static a => Task.FromResult(a.Code == 200));
    }

    [Fact]
    public async Task A_webhook_that_closes_a_keep_alive_connection_is_asked_again()
    {
        RemoteServer server = RemoteServer.FromKubeconfig("f", TestKubeconfig.Write(_folder),
            new FakeBackends { CutsSecondRequests = true, Webhook = static q => q }, TimeProvider.System);
        for (int i = 0; i < 3; i++)
        {
            Assert.Equal($$"""{"question":{{i}}}""",
                (await server.AskAsync(new JsonObject { ["question"] = i }, TimeSpan.FromSeconds(20),
                    TestContext.Current.CancellationToken)).ToJsonString());
        }
    }

    [Theory]
    [InlineData("token: secret", "exec: {apiVersion: client.authentication.k8s.io/v1, command: plugin}")]
    [InlineData("tls-server-name: hook.default.svc", "proxy-url: 'http://127.0.0.1:3128'")]
    public void A_kubeconfig_with_a_plugin_or_a_proxy_is_refused(string field, string instead)
    {
        string file = TestKubeconfig.Write(_folder);
        File.WriteAllText(file, File.ReadAllText(file).Replace(field, instead, StringComparison.Ordinal));
        Assert.Contains("neither exec nor proxy-url",
            Assert.Throws<FormatException>(() => RemoteServer.FromKubeconfig("f", file, new FakeBackends(), TimeProvider.System)).Message);
    }

    [Theory]
    [InlineData("[]", "authorizers: Required value")]
    [InlineData("[{type: ABAC, name: a}]", "authorizers[0].type: Unsupported value: \"ABAC\"")]
    [InlineData("[{type: RBAC, name: a}, {type: RBAC, name: a}]",
        "authorizers[1].type: Duplicate value: \"RBAC\"; line 3: authorizers[1].name: Duplicate value: \"a\"")]
    [InlineData("[{type: Webhook, name: a}]", "authorizers[0].webhook: Required value")]
    [InlineData("[{type: Webhook, name: a, webhook: {timeout: 31s}}]", "webhook.timeout: Invalid value: \"31s\": must be > 0s and <= 30s")]
    [InlineData("[{type: Webhook, name: a, webhook: {timeout: 3s}}]", "webhook.failurePolicy: Required value")]
    [InlineData("[{type: Webhook, name: a, webhook: {connectionInfo: {type: InClusterConfig}}}]",
        "webhook.connectionInfo.type: Unsupported value: \"InClusterConfig\"")]
    [InlineData("[{type: Webhook, name: a, webhook: {connectionInfo: {type: KubeConfigFile, kubeConfigFile: /nowhere}}}]",
        "kubeConfigFile: Invalid value: \"/nowhere\"")]
    [InlineData("[{type: Webhook, name: a, webhook: {matchConditions: [{expression: request.usr == 'a'}]}}]",
        "webhook.matchConditions[0].expression: Invalid value: \"request.usr == 'a'\": compilation failed")]
    [InlineData("[{type: RBAC, name: a, webhok: {}}]", "authorizers[0].webhok: unknown field")]
    public void A_wrong_file_is_refused_with_the_field(string authorizers, string why)
    {
        AuthorizationFile reader = new(
            static file => RemoteServer.FromKubeconfig("kubeConfigFile", file, new FakeBackends(), TimeProvider.System));
        Assert.Contains(why, Assert.Throws<FormatException>(() => reader.Parse("f", Encoding.UTF8.GetBytes(Config(authorizers)))).Message,
            StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("write --authorization-mode into the file", "--authorization-config=f", "--authorization-mode=RBAC")]
    [InlineData("config file not passed", "--authorization-mode=RBAC,Webhook")]
    [InlineData("without mode Webhook", "--authorization-webhook-config-file=f")]
    [InlineData("invalid argument \"v2\"", "--authentication-token-webhook-version=v2")]
    public void Invalid_flags_are_refused(string why, params string[] flags)
    {
        ApiServerFlags all = new();
        Assert.Contains(why, Assert.Throws<FlagException>(() =>
        {
            all.Set.Parse(["--etcd-servers=http://127.0.0.1:1", .. flags]);
            all.ToOptions();
        }).Message, StringComparison.Ordinal);
    }

    private static string Config(string authorizers) =>
        "apiVersion: apiserver.config.k8s.io/v1\nkind: AuthorizationConfiguration\nauthorizers:" + (authorizers[0] == '[' ? " " : "\n")
            + authorizers;

    private Task WriteAsync(string authorizers) =>
        File.WriteAllTextAsync(ConfigFile, Config(authorizers), TestContext.Current.CancellationToken);
}
