using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.TestKit;
using Kapell.Transport.Tokens;
using Microsoft.AspNetCore.Http;

namespace Kapell.Consul.Tests;

/// <summary>The auth method kubernetes, ours and Consul's, before an API server that takes each token's subject as its user.</summary>
public sealed class KubernetesLoginTests
{
    private static readonly string Reviewer = TokenOf("reviewer");

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_service_account_gets_what_its_rules_grant(bool isConsul)
    {
        await using TestAgent agent = await TestAgent.DevAsync(CommandTests.Acls, isConsul ? TestAgent.Peer : null);
        using TestAuthority authority = new(), other = new();
        using X509Certificate2 certificate = authority.Serving("127.0.0.1");
        await using TestWebServer cluster = await TestWebServer.StartAsync(certificate, AnswerAsync);
        await agent.UntilAsync("acl/tokens", static answer => answer.Json.AsArray().Count == 2, "root");
        Assert.NotEqual(200, (await agent.SendAsync("PUT", "acl/auth-method", """{"Name":"k","Type":"kubernetes"}""", "root")).Status);
        await TestCommand.SucceedAsync(agent, "acl", "auth-method", "create", "-name=k", "-type=kubernetes",
            $"-kubernetes-host=https://127.0.0.1:{cluster.Port}", "-kubernetes-ca-cert=" + authority.Pem,
            "-kubernetes-service-account-jwt=" + Reviewer);
        await TestCommand.SucceedAsync(agent, "acl", "binding-rule", "create", "-method=k", "-bind-name=${serviceaccount.name}",
            "-selector=serviceaccount.namespace==shop");

        async Task<string?> ServiceOfAsync(string user)
        {
            Answer login = await agent.SendAsync("POST", "acl/login", $$"""{"AuthMethod":"k","BearerToken":"{{TokenOf(user)}}"}""");
            return login.Status == 200 ? (string?)login.Json["ServiceIdentities"]![0]!["ServiceName"] : null;
        }

        await Wait.ForAsync(() => ServiceOfAsync("system:serviceaccount:shop:web"), static name => name == "web");
        await Wait.ForAsync(() => ServiceOfAsync("system:serviceaccount:shop:annotated"), static name => name == "cart");
        Assert.Null(await ServiceOfAsync("system:serviceaccount:blog:web"));
        Assert.Null(await ServiceOfAsync("system:serviceaccount:shop:revoked"));
        Assert.Null(await ServiceOfAsync("oidc:user:shop:web"));
        await TestCommand.SucceedAsync(agent, "acl", "auth-method", "update", "-name=k", "-kubernetes-ca-cert=" + other.Pem);
        Assert.Null(await ServiceOfAsync("system:serviceaccount:shop:web"));
    }

    [Fact]
    public async Task The_cluster_of_the_kubeconfig_needs_only_a_binding_rule()
    {
        using TestFolder folder = new();
        using TestAuthority authority = new();
        using X509Certificate2 certificate = authority.Serving("127.0.0.1");
        await using TestWebServer cluster = await TestWebServer.StartAsync(certificate, AnswerAsync);
        string ca = folder.Write("ca", authority.Pem), kubeconfig = folder.Write("kubeconfig", $$"""
            current-context: c
            contexts: [{ name: c, context: { cluster: c, user: u } }]
            clusters: [{ name: c, cluster: { server: "https://127.0.0.1:{{cluster.Port}}", certificate-authority: "{{ca}}" } }]
            users: [{ name: u, user: { token: "{{Reviewer}}" } }]
            """);
        await using TestAgent agent = await TestAgent.DevAsync($"kubeconfig = \"{kubeconfig}\"\n{CommandTests.Acls}");
        string login = $$"""{"AuthMethod":"kubernetes","BearerToken":"{{TokenOf("system:serviceaccount:shop:web")}}"}""";
        Task UntilSaysAsync(string text) =>
            Wait.ForAsync(() => agent.SendAsync("POST", "acl/login", login), a => a.Text.Contains(text, StringComparison.Ordinal));
        await UntilSaysAsync("no binding rule");
        await TestCommand.SucceedAsync(agent, "acl", "binding-rule", "create", "-method=kubernetes", "-bind-name=k-${serviceaccount.name}");
        await UntilSaysAsync("k-web");
    }

    private static string TokenOf(string user) =>
        Jwt.Sign(new JsonObject { ["sub"] = user }, new TokenKey(ECDsa.Create(ECCurve.NamedCurves.nistP256)));

    private static async Task AnswerAsync(HttpContext context)
    {
        Assert.Equal("Bearer " + Reviewer, context.Request.Headers.Authorization.ToString());
        object answer;
        if (context.Request.Path.Value!.Split('/') is ["", "api", "v1", "namespaces", _, "serviceaccounts", string name])
        {
            Dictionary<string, string> annotations = name == "annotated" ? new() { ["consul.hashicorp.com/service-name"] = "cart" } : [];
            answer = new { apiVersion = "v1", kind = "ServiceAccount", metadata = new { name, annotations } };
        }
        else
        {
            JsonNode review = (await JsonNode.ParseAsync(context.Request.Body))!;
            string username = Jwt.TryParse((string)review["spec"]!["token"]!)!.Claims.GetProperty("sub").ToString();
            object status = new { authenticated = !username.EndsWith("revoked", StringComparison.Ordinal), user = new { username } };
            answer = new { apiVersion = "authentication.k8s.io/v1", kind = "TokenReview", status };
        }

        context.Response.ContentType = "application/json";
        await context.Response.WriteAsync(JsonSerializer.Serialize(answer));
    }
}
