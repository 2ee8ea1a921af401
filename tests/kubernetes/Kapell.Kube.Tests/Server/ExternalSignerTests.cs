using System.Text.Json.Nodes;
using Kapell.ApiServer.Authentication;
using Kapell.ApiServer.Http;
using Kapell.ApiServer.Server;
using Kapell.Base;
using Kapell.Machinery;
using Kapell.Transport.Tokens;
using Microsoft.Extensions.Logging.Abstractions;
using Microsoft.Extensions.Time.Testing;
using Xunit;

namespace Kapell.Kube.Tests.Server;

/// <summary>Tests service account tokens that the plugin of <c>--service-account-signing-endpoint</c> signs.</summary>
public sealed class ExternalSignerTests
{
    private const string Tokens = "/api/v1/namespaces/default/serviceaccounts/default/token";

    [Fact]
    public async Task Tokens_of_the_signer_authenticate_and_live_no_longer_than_it_allows()
    {
        await using TestSigner signer = await TestSigner.StartAsync();
        await using TestServer server = await StartAsync(signer);
        await server.AddPodOnNode("p");
        foreach (string spec in (string[])
        [
            """{"expirationSeconds":9000}""",
            """{"expirationSeconds":3607,"boundObjectRef":{"apiVersion":"v1","kind":"Pod","name":"p"}}""",
        ])
        {
            Jwt token = Jwt.TryParse(await IssueAsync(server, spec))!;
            Assert.Equal(("key-0", 7200), (token.KeyId, token.Claims.Long("exp") - token.Claims.Long("iat")));
            (await UseAsync(server, token.Text)).Is(200);
        }
    }

    [Fact]
    public async Task A_rotated_key_is_fetched_on_first_sight_and_a_withdrawn_one_expires_with_the_refresh()
    {
        await using TestSigner signer = await TestSigner.StartAsync();
        await using TestServer server = await StartAsync(signer), other = await StartAsync(signer, server.Store);
        string old = await IssueAsync(server);
        (signer.Signing, signer.Listed, signer.Excluded) = (1, [0, 1], 0);
        (await UseAsync(other, await IssueAsync(server))).Is(200);
        (await UseAsync(server, old)).Is(200);
        Assert.Equal("key-1", await PublishedAsync(server));
        signer.Listed = [1, 2];
        await server.Until(() =>
        {
            server.Time.Advance(TimeSpan.FromSeconds(1));
            return server.Get("/openid/v1/jwks");
        }, static keys => Task.FromResult(keys.Text.Contains("key-2", StringComparison.Ordinal)));
        (await UseAsync(server, old)).Is(401);
    }

    [Fact]
    public async Task While_the_signer_fails_no_token_is_issued_and_issued_ones_stay_valid()
    {
        await using TestSigner signer = await TestSigner.StartAsync();
        await using TestServer server = await StartAsync(signer);
        string good = await IssueAsync(server);
        signer.Signing = 2;
        string unlisted = await IssueAsync(server);
        signer.IsBroken = true;
        Assert.Contains("did not sign", (await server.Post(Tokens, "{}")).Is(500).Message, StringComparison.Ordinal);
        (await UseAsync(server, unlisted)).Is(401);
        (await UseAsync(server, good)).Is(200);
    }

    [Theory]
    [InlineData("""{"alg":"none","kid":"key-0","typ":"JWT"}""", "invalid header")]
    [InlineData("""{"alg":"RS256","typ":"JWT"}""", "invalid header")]
    [InlineData("""{"alg":"RS256","kid":"key-0"}""", "invalid header")]
    [InlineData("""{"alg":"RS256","kid":"key-0","typ":"JWT","more":1}""", "invalid header")]
    [InlineData("""{"alg":"ES256","kid":"key-1","typ":"JWT"}""", "excluded from OIDC discovery")]
    [InlineData("[", "malformed header")]
    public async Task A_wrong_header_is_refused(string header, string why)
    {
        await using TestSigner signer = await TestSigner.StartAsync();
        (signer.Header, signer.Listed, signer.Excluded) = (header, [0, 1], 1);
        await using TestServer server = await StartAsync(signer);
        Assert.Contains(why, (await server.Post(Tokens, "{}")).Is(500).Message, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData(599, 0, 1, "600 is the minimum")]
    [InlineData(600, 601, 1, "lower --service-account-max-token-expiration")]
    [InlineData(600, 600, 0, "at least one key")]
    public async Task The_start_fails_with_an_unusable_signer(long secondsMax, int flag, int keys, string why)
    {
        await using TestSigner signer = await TestSigner.StartAsync();
        (signer.SecondsMax, signer.Listed) = (secondsMax, [.. Enumerable.Range(0, keys)]);
        ServerOptions options = new()
        {
            EtcdServers = [], ServiceAccountSigningEndpoint = signer.Socket, ServiceAccountMaxTokenExpiration = TimeSpan.FromSeconds(flag),
        };
        ExternalSigner client = new(options, new FakeTimeProvider(), NullLogger.Instance);
        StatusException error = await Assert.ThrowsAsync<StatusException>(() => client.StartAsync(CancellationToken.None));
        Assert.Contains(why, error.Message, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("--service-account-key-file=k", "the signer supplies all keys")]
    [InlineData("--service-account-signing-key-file=k", "the signer supplies all keys")]
    [InlineData("--api-audiences=a", "needs --service-account-issuer")]
    public void The_endpoint_needs_an_issuer_and_excludes_key_files(string flag, string why)
    {
        ApiServerFlags flags = new();
        flags.Set.Parse(["--etcd-servers=e", "--service-account-signing-endpoint=s", flag]);
        Assert.Contains(why, Assert.Throws<FlagException>(flags.ToOptions).Message, StringComparison.Ordinal);
    }

    private static Task<TestServer> StartAsync(TestSigner signer, MemoryEtcd? store = null) => TestServer.StartAsync(
        o => o with { ServiceAccountSigningEndpoint = signer.Socket, ServiceAccountIssuers = ["https://own.example"] }, store);

    private static async Task<string> IssueAsync(TestServer server, string spec = "{}") =>
        (await server.Post(Tokens, $$"""{"spec":{{spec}}}""")).Is(201).Json.Object("status").Text("token");

    private static Task<TestAnswer> UseAsync(TestServer server, string token) => server.Get("/apis", ("Authorization", "Bearer " + token));

    private static async Task<string> PublishedAsync(TestServer server) =>
        string.Join(' ', (await server.Get("/openid/v1/jwks")).Is(200).Json.Items("keys").Select(static (JsonObject k) => k.Text("kid")));
}
