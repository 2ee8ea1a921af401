using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Consul.Http;
using Kapell.Consul.Mesh;
using Kapell.Consul.Tables;
using Kapell.TestKit;

namespace Kapell.Consul.Tests;

/// <summary>The mesh's CA and its leaves.</summary>
public sealed class AuthorityTests
{
    private const string Leaf = "agent/connect/ca/leaf/", Configuration = "connect/ca/configuration";

    [Fact]
    public async Task A_token_gets_a_certificate_for_its_own_service_only()
    {
        await using TestAgent server = await TestAgent.DevAsync(ProxyTests.Mesh), client = new("client", server.Join);
        await client.StartAsync();
        string token = await ProxyTests.TokenAsync(server, "web");
        await client.UntilAsync(Leaf + "db", static _ => true, "root");
        using X509Certificate2 own = X509Certificate2.CreateFromPem((string)(await client.GetAsync(Leaf + "web", token)).Json["CertPEM"]!);
        Assert.Matches(@"^spiffe://[0-9a-f-]{36}\.consul/ns/default/dc/dc1/svc/web$", $"{SpiffeId.Of(own)}");
        Assert.Equal(403, (await client.GetAsync(Leaf + "db", token)).Status);
        Assert.Equal(403, (await client.GetAsync(Leaf + "web")).Status);
        Assert.Equal(400, (await client.GetAsync(Leaf + "web/svc/db", "root")).Status);
        Assert.Equal(403, (await client.SendAsync("PUT", "connect/ca/rotate", token: token)).Status);
    }

    [Fact]
    public async Task A_new_key_wakes_the_leaves_is_trusted_by_both_roots_and_is_shown_nowhere()
    {
        await using TestAgent agent = await TestAgent.DevAsync("connect { enabled = true }");
        Task<Answer> renewed = agent.GetAsync($"{Leaf}web?index={(await agent.GetAsync(Leaf + "web")).Index}");
        string key = CertificateSigner.NewKey("rsa", 2048);
        await agent.PutAsync(Configuration, Change(key));
        await agent.PutAsync(Configuration, Change(key));
        await agent.PutAsync(Configuration, (await agent.GetAsync(Configuration)).Text);

        X509Certificate2Collection chain = [];
        chain.ImportFromPem((string)(await renewed).Json["CertPEM"]!);
        JsonArray roots = (await agent.GetAsync("connect/ca/roots")).Json["Roots"]!.AsArray();
        Assert.Equal([false, true], roots.Select(static root => (bool)root!["Active"]!));
        Assert.All(roots, root => Assert.Equal(
            X509ChainStatusFlags.NoError, TrustAnchors.FromPem((string)root!["RootCert"]!).Verify(chain[0], chain, "")));
        foreach (string route in (string[])[Configuration, "agent/connect/ca/roots", "agent/self", "kv/?recurse", Leaf + "web"])
        {
            Assert.DoesNotContain(key.Split('\n')[10], (await agent.GetAsync(route)).Text + agent.Log);
        }

        await using TestAgent restored = await TestAgent.DevAsync("connect { enabled = true }");
        await restored.SendAsync("PUT", "snapshot", content: new ByteArrayContent(await agent.SnapshotAsync()));
        using X509Certificate2 leaf = X509Certificate2.CreateFromPem((string)(await restored.GetAsync(Leaf + "db")).Json["CertPEM"]!);
        Assert.Equal(X509ChainStatusFlags.NoError, TrustAnchors.FromPem((string)roots[1]!["RootCert"]!).Verify(leaf, null, ""));
    }

    [Fact]
    public async Task A_root_is_imported_only_if_it_can_sign()
    {
        await using TestAgent agent = await TestAgent.DevAsync("connect { enabled = true }");
        using ECDsa key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        string Root(bool isAuthority) => ServingCertificate.Request("CN=ours", ["ours"], key, isAuthority)
            .CreateSelfSigned(DateTimeOffset.UtcNow.AddDays(-1), DateTimeOffset.UtcNow.AddDays(9)).ExportCertificatePem();
        string pem = key.ExportECPrivateKeyPem(), root = Root(isAuthority: true);
        string[] invalid =
        [
            Change("text"), Change(key.ExportSubjectPublicKeyInfoPem()), Change(pem, Root(isAuthority: false)),
            Change(CertificateSigner.NewKey("ec", 256), root), """{"Provider":"vault"}""",
        ];
        foreach (string change in invalid)
        {
            Assert.Equal(400, (await agent.SendAsync("PUT", Configuration, change)).Status);
        }

        await agent.PutAsync(Configuration, Change(pem, root));
        Assert.Equal(root + "\n", (string?)(await agent.GetAsync("connect/ca/roots")).Json["Roots"]![1]!["RootCert"]);
        await Wait.UntilAsync(() => agent.Log.Contains("expires in 8 days", StringComparison.Ordinal), () => agent.Log);
    }

    [Fact]
    public async Task A_root_near_its_end_is_renewed_and_both_roots_verify_old_and_new_leaves()
    {
        await using TestAgent agent = await TestAgent.DevAsync("connect { enabled = true }");
        await agent.PutAsync(Configuration, """{"Provider":"consul","Config":{"RootCertTTL":"1h"}}""");
        await agent.PutAsync("connect/ca/rotate");
        async Task<string> RootAsync() => (string)(await agent.GetAsync("connect/ca/roots")).Json["Roots"]![1]!["RootCert"]!;
        string oldRoot = await RootAsync();
        Answer oldLeaf = await agent.GetAsync(Leaf + "web");

        await agent.PutAsync(Configuration, """{"Provider":"consul","Config":{"RootCertTTL":"1000h"}}""");
        Answer newLeaf = await agent.UntilAsync(Leaf + "web", answer => answer.Index > oldLeaf.Index);
        Assert.True((DateTimeOffset)newLeaf.Json["ValidBefore"]! > DateTimeOffset.UtcNow.AddHours(70));
        foreach ((string root, Answer answer) in new[] { (oldRoot, newLeaf), (await RootAsync(), oldLeaf) })
        {
            using X509Certificate2 leaf = X509Certificate2.CreateFromPem((string)answer.Json["CertPEM"]!);
            Assert.Equal(X509ChainStatusFlags.NoError, TrustAnchors.FromPem(root).Verify(leaf, null, ""));
        }
    }

    [Theory]
    [InlineData(6, 10)]
    [InlineData(7, 17)]
    [InlineData(11, 21)]
    public void A_root_is_renewed_in_its_last_third_and_after_its_end(int year, int endYear)
    {
        Draft draft = new(State.Empty, DateTimeOffset.UnixEpoch);
        CertificateAuthority.CreateIfMissing(draft, TimeSpan.FromHours(72));
        Draft later = new(draft.State, draft.Now.AddDays(365 * year));
        RootRenewal.RenewIfDue(later);
        using X509Certificate2 root = X509Certificate2.CreateFromPem(Assert.Single(CertificateAuthority.Of(later.State).Roots).Certificate);
        Assert.Equal(draft.Now.AddDays(365 * endYear), root.NotAfter);
        Assert.True(root.NotBefore < draft.Now);
    }

    [Theory]
    [InlineData(71, 2)]
    [InlineData(72, 1)]
    public void A_former_root_is_trusted_until_its_longest_leaves_have_expired(int hours, int roots)
    {
        Draft draft = new(State.Empty, DateTimeOffset.UnixEpoch);
        CertificateAuthority.CreateIfMissing(draft, TimeSpan.FromHours(72));
        CertificateAuthority.Configure(draft, new CaChange(null, null, null, null, "1h", null, CrossSigns: true));
        CertificateAuthority.Configure(draft, CertificateAuthority.Rotation(draft.State));
        Draft later = new(draft.State, draft.Now.AddHours(hours));
        new Expiry(later.State, "dc1", later.Now).Step(later, TimeSpan.Zero);
        Assert.Equal(roots, CertificateAuthority.Of(later.State).Roots.Length);
    }

    [Fact]
    public async Task A_leaf_is_renewed_after_two_thirds_of_its_life_and_serves_without_servers_until_it_expires()
    {
        HandClock clock = new();
        int status = 200;
        LeafCache leaves = new(_ => new(Reply.Of(new JsonObject { ["ValidBefore"] = clock.GetUtcNow().AddHours(72) }, status)), clock);
        async Task<ulong> IndexAtAsync(int hours)
        {
            clock.Elapsed = TimeSpan.FromHours(hours);
            return (await leaves.GetAsync("", "web", "root")).Answer.Index;
        }

        ulong first = await IndexAtAsync(0);
        Assert.Equal(first, await IndexAtAsync(47));
        ulong second = await IndexAtAsync(48);
        Assert.True(second > first);
        status = 500;
        Assert.Equal(second, await IndexAtAsync(119));
        await Assert.ThrowsAsync<ConsulException>(() => IndexAtAsync(120));
    }

    [Fact]
    public async Task An_outage_brings_back_neither_an_outdated_answer_nor_that_of_a_deleted_token()
    {
        Reply answer = Reply.True;
        FallbackReader reader = new((_, _, _) => new(answer), TimeProvider.System);
        async Task<Reply> DuringOutageAfterAsync(Reply change)
        {
            answer = change;
            await reader.RefreshAsync(CancellationToken.None);
            answer = Reply.OfText(500, "No cluster leader");
            return await reader.ReadAsync("intentions", "token");
        }

        await reader.ReadAsync("intentions", "token");
        Assert.Same(Reply.False, await DuringOutageAfterAsync(Reply.False));
        await Assert.ThrowsAsync<ConsulException>(() => DuringOutageAfterAsync(Reply.OfText(403, "ACL not found")));
    }

    [Theory]
    [InlineData("extend-cache", 200)]
    [InlineData("deny", 403)]
    public async Task Without_servers_authorize_obeys_the_down_policy(string policy, int status)
    {
        await using TestAgent server = await TestAgent.DevAsync(ProxyTests.Mesh), client = new("client", "");
        await client.RestartAsync(server.Join + $$"""acl { enabled = true, down_policy = "{{policy}}", token_ttl = "0s" }""");
        await client.UntilWritesAsync("root");
        const string Question = """{"Target":"db","ClientCertURI":"spiffe://a.consul/ns/default/dc/dc1/svc/web"}""";
        Assert.Equal(200, (await client.SendAsync("POST", "agent/connect/authorize", Question, "root")).Status);
        await server.StopAsync();
        Assert.Equal(status, (await client.SendAsync("POST", "agent/connect/authorize", Question, "root")).Status);
    }

    private static string Change(string key, string root = "") =>
        new JsonObject { ["Provider"] = "consul", ["Config"] = new JsonObject { ["PrivateKey"] = key, ["RootCert"] = root } }.ToString();
}
