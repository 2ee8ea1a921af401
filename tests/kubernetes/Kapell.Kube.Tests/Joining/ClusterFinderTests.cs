using System.Net;
using System.Net.Sockets;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Joining;
using Kapell.Core.Tokens;
using Kapell.Kube.Tests.Server;
using Kapell.Machinery;
using Kapell.TestKit;
using Microsoft.Extensions.Time.Testing;
using Xunit;

namespace Kapell.Kube.Tests.Joining;

/// <summary>
/// Tests cluster discovery by a joining machine, which knows the API server's address, a token and optionally the CA hash.
/// </summary>
public sealed class ClusterFinderTests : IAsyncLifetime
{
    private const string Token = "abcdef.0123456789abcdef";
    private static readonly CancellationToken None = TestContext.Current.CancellationToken;
    private static readonly NodeSettings Settings = new() { ClusterCidr = "10.244.0.0/16", ServiceCidr = "10.96.0.0/12", Disabled = ["dns"],
        SeccompDefault = true };
    private TestPort? _port;

    private TestPort Port => _port!; // set before each test

    private string Hash
    {
        get
        {
            using X509Certificate2 authority = X509Certificate2.CreateFromPem(Port.Authority.Pem);
            return AuthorityHash.Of(authority);
        }
    }

    public async ValueTask InitializeAsync() => _port = await TestPort.StartAsync(static o => o with { EnableBootstrapTokenAuth = true });

    public ValueTask DisposeAsync() => _port?.DisposeAsync() ?? ValueTask.CompletedTask;

    [Fact]
    public async Task A_cluster_that_knows_the_token_returns_its_CA_and_settings()
    {
        await InviteAsync(Settings.ToJson());
        foreach (string hash in (string[])[Hash, Hash.ToUpperInvariant().Replace("SHA256", "sha256", StringComparison.Ordinal), ""])
        {
            ClusterFacts facts = await FindAsync(Token, hash);
            Assert.Equal(Port.Address.GetLeftPart(UriPartial.Authority), facts.Server);
            Assert.Equal(Port.Authority.Pem.Trim(), facts.AuthorityPem.Trim());
            Assert.Equal((Settings.ClusterCidr, Settings.ServiceCidr, true),
                (facts.Settings.ClusterCidr, facts.Settings.ServiceCidr, facts.Settings.SeccompDefault));
            Assert.Equal(Settings.Disabled, facts.Settings.Disabled);
        }
    }

    [Theory]
    [InlineData("abcdef", "", "form ID.SECRET")]
    [InlineData("zzzzzz.0123456789abcdef", "", "does not know token zzzzzz")]
    [InlineData("abcdef.0123456789abcdeX", "", "form ID.SECRET")]
    [InlineData("abcdef.ffffffffffffffff", "", "secret of token abcdef does not match")]
    [InlineData(Token, "sha256:12", "is not a CA hash")]
    [InlineData(Token, "sha256:0000000000000000000000000000000000000000000000000000000000000000", "has another CA")]
    public async Task A_wrong_token_or_CA_hash_is_refused_with_the_reason(string token, string hash, string why)
    {
        await InviteAsync(Settings.ToJson());
        Assert.Contains(why, (await Assert.ThrowsAsync<UpException>(() => FindAsync(token, hash))).Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_cluster_without_an_invitation_refuses_a_join()
    {
        UpException e = await Assert.ThrowsAsync<UpException>(() => FindAsync(Token, ""));
        Assert.Contains("has no open invitation", e.Message, StringComparison.Ordinal);
        Assert.Contains("run kapell invite", e.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task An_expired_token_is_refused_though_its_signature_is_still_published()
    {
        await InviteAsync(Settings.ToJson(), "2020-01-01T00:00:00Z");
        Assert.Contains("it has expired", (await Assert.ThrowsAsync<UpException>(() => FindAsync(Token, Hash))).Message,
            StringComparison.Ordinal);
    }

    [Fact]
    public async Task Settings_that_are_missing_are_not_guessed()
    {
        await InviteAsync("{}");
        Assert.Contains("no pod and service CIDRs", (await Assert.ThrowsAsync<UpException>(() => FindAsync(Token, Hash))).Message,
            StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_server_that_the_published_CA_did_not_sign_is_not_trusted()
    {
        // Anyone with a token can sign a cluster-info that contains another cluster's CA.
        using TestAuthority other = new("ca", DateTimeOffset.UtcNow);
        await InviteAsync(Settings.ToJson(), authority: other.Pem);
        Assert.Contains("does not prove that it belongs to the cluster",
            (await Assert.ThrowsAsync<UpException>(() => FindAsync(Token, ""))).Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task An_address_without_an_API_server_is_reported()
    {
        using Socket silent = new(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp);
        silent.Bind(new IPEndPoint(IPAddress.Loopback, 0));
        Uri address = new($"https://{silent.LocalEndPoint}");
        UpException e = await Assert.ThrowsAsync<UpException>(() => ClusterFinder.FindAsync(address, Token, "", TimeProvider.System, None));
        Assert.Contains($"no API server answers at https://{silent.LocalEndPoint}:", e.Message, StringComparison.Ordinal);
        e = await Assert.ThrowsAsync<UpException>(
            () => ClusterFinder.FindAsync(new Uri("http://127.0.0.1:1"), Token, "", TimeProvider.System, None));
        Assert.Contains("not the https URL of an API server", e.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_server_that_is_silent_is_asked_again_for_a_while()
    {
        using TcpListener silent = new(IPAddress.Loopback, 0);
        silent.Start();
        FakeTimeProvider time = new();
        DateTimeOffset began = time.GetUtcNow();
        Task<ClusterFacts> finding = ClusterFinder.FindAsync(
            new Uri($"https://{silent.LocalEndpoint}"), Token, "", time, None, patience: TimeSpan.FromSeconds(45));
        await Wait.AdvancingAsync(() => time.Advance(TimeSpan.FromSeconds(1)), () => Task.FromResult(finding.IsCompleted));

        Assert.Contains("did not answer within", (await Assert.ThrowsAsync<UpException>(() => finding)).Message, StringComparison.Ordinal);
        Assert.True(time.GetUtcNow() - began >= TimeSpan.FromSeconds(45));
    }

    private Task<ClusterFacts> FindAsync(string token, string hash) =>
        ClusterFinder.FindAsync(Port.Address, token, hash, TimeProvider.System, None);

    private async Task InviteAsync(string settings, string expires = "", string? authority = null)
    {
        using X509Certificate2 trusted = X509Certificate2.CreateFromPem(Port.Authority.Pem);
        using KubeClient client = new(new RestConfig { Server = Port.Address, Authorities = [trusted], BearerToken = "admin" },
            TimeProvider.System);
        string kubeconfig = $"clusters:\n- name: ''\n  cluster: {{certificate-authority-data: "
            + $"{Convert.ToBase64String(Encoding.ASCII.GetBytes(authority ?? Port.Authority.Pem))}}}\n";
        JsonObject data = new()
        {
            [ClusterInfo.Content] = kubeconfig, [NodeSettings.FileName] = settings,
            // Token is a well-formed constant, so Parse does not return null.
            [ClusterInfo.SignaturePrefix + "abcdef"] = ClusterInfo.Sign(kubeconfig, BootstrapToken.Parse(Token)!),
        };
        await client.CreateAsync(Resources.ConfigMaps, "kube-public",
            new JsonObject { ["metadata"] = new JsonObject { ["name"] = "cluster-info" }, ["data"] = data }, None);
        await client.CreateAsync(Resources.Roles, "kube-public", Json("""
            {"metadata":{"name":"info"},"rules":[{"apiGroups":[""],"resources":["configmaps"],"resourceNames":["cluster-info"],"verbs":["get"]}]}
            """), None);
        await client.CreateAsync(Resources.RoleBindings, "kube-public", Json("""
            {"metadata":{"name":"info"},"roleRef":{"apiGroup":"rbac.authorization.k8s.io","kind":"Role","name":"info"},
             "subjects":[{"apiGroup":"rbac.authorization.k8s.io","kind":"Group","name":"system:unauthenticated"},{"apiGroup":"rbac.authorization.k8s.io","kind":"Group","name":"system:authenticated"}]}
            """), None);
        await client.CreateAsync(Resources.Secrets, "kube-system", Json($$"""
            {"metadata":{"name":"bootstrap-token-abcdef"},"type":"bootstrap.kubernetes.io/token",
             "stringData":{"token-id":"abcdef","token-secret":"0123456789abcdef","usage-bootstrap-authentication":"true","expiration":"{{expires}}"} }
            """), None);

        // Wait until the server's RBAC cache has the new role.
        using KubeClient anybody = new(new RestConfig { Server = Port.Address, Authorities = [trusted] }, TimeProvider.System);
        Assert.Null(await Wait.ForAsync(
            async () => await Record.ExceptionAsync(() => anybody.GetAsync(Resources.ConfigMaps, ClusterInfo.Key, None)),
            static error => error is not StatusException { Code: 403 }));
    }

    private static JsonNode Json(string text) => JsonNode.Parse(text)!;
}
