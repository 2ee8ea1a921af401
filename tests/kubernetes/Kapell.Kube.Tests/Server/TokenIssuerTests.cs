using System.Security.Cryptography;
using System.Text;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Authentication;
using Kapell.ApiServer.Http;
using Kapell.ApiServer.Server;
using Kapell.Base;
using Kapell.TestKit;
using Xunit;

namespace Kapell.Kube.Tests.Server;

/// <summary>Tests authentication with JWTs of external OIDC issuers.</summary>
public sealed class TokenIssuerTests : IDisposable
{
    private const string Reviews = "/apis/authentication.k8s.io/v1/selfsubjectreviews";
    private readonly DirectoryInfo _folder = Directory.CreateTempSubdirectory("kapell-issuer-");

    private string ConfigFile => Path.Combine(_folder.FullName, "authentication.yaml");

    public void Dispose() => _folder.Delete(recursive: true);

    [Fact]
    public async Task The_oidc_flags_map_a_token_to_a_user_and_refuse_other_tokens()
    {
        await using TestServer server = await StartAsync("--oidc-groups-claim=groups", "--oidc-groups-prefix=oidc:",
            "--oidc-required-claim=team=blue", "--oidc-signing-algs=RS256,ES384,PS512");
        using TestIssuer issuer = new(server);
        JsonObject user = await WhoAsync(server, issuer.Token("""{"sub":"jane","groups":["dev","ops"],"team":"blue"}"""));
        Assert.Equal(TestIssuer.Url + "#jane", user["username"]!.GetValue<string>());
        Assert.Equal("""["oidc:dev","oidc:ops","system:authenticated"]""", user["groups"]!.ToJsonString());
        foreach (string bad in (string[])
            ["""{"sub":"jane"}""", """{"sub":"jane","team":"red"}""", """{"team":"blue"}""",
                """{"sub":"jane","team":"blue","aud":"other"}""", """{"sub":"jane","team":"blue","exp":1}"""])
        {
            (await server.Post(Reviews, "{}", issuer.Token(bad))).Is(401);
        }

        // A token with tampered claims is refused.
        (string name, string token) = issuer.Token("""{"sub":"jane","team":"blue"}""");
        string[] parts = token.Split('.');
        (await server.Post(Reviews, "{}", (name, $"{parts[0]}.{parts[1].Replace('J', 'K')}.{parts[2]}"))).Is(401);
        (await server.Post(Reviews, "{}", issuer.Token("""{"sub":"jane","team":"blue"}""", "RS512"))).Is(401);
    }

    [Fact]
    public async Task Rotated_issuer_keys_are_fetched_and_the_old_ones_are_rejected()
    {
        await using TestServer server = await StartAsync("--oidc-username-claim=email", "--oidc-signing-algs=RS256,ES384,PS512");
        using TestIssuer issuer = new(server);
        Assert.Equal("a@b", (await WhoAsync(server, issuer.Token("""{"email":"a@b"}""")))["username"]!.GetValue<string>());
        (await server.Post(Reviews, "{}", issuer.Token("""{"email":"a@b","email_verified":false}"""))).Is(401);
        (string, string) old = issuer.Token("""{"email":"old@b","exp":9999999999}""");
        issuer.ChangeKey(ECDsa.Create(ECCurve.NamedCurves.nistP384));
        Assert.Equal("c@d", (await WhoAsync(server, issuer.Token("""{"email":"c@d"}""", "ES384")))["username"]!.GetValue<string>());
        (await server.Post(Reviews, "{}", old)).Is(401);
        issuer.ChangeKey(RSA.Create(2048));
        Assert.Equal("e@f", (await WhoAsync(server, issuer.Token("""{"email":"e@f"}""", "PS512")))["username"]!.GetValue<string>());
    }

    /// <summary>The expected codes are those of kube-apiserver 1.34.3.</summary>
    [Fact]
    public async Task Odd_headers_and_claims_are_judged_as_upstream_judges_them()
    {
        await using TestServer server = await StartAsync("--oidc-username-claim=email");
        using TestIssuer issuer = new(server);
        await WhoAsync(server, issuer.Token("""{"email":"e"}"""));
        (string Header, string Claims, int Code)[] cases =
        [
            ("crit: [x]", "", 401), ("crit: x", "", 401), ("crit: [1]", "", 401), ("b64: false", "", 401),
            ("crit: []", "", 201), ("crit: null", "", 201), ("crit: [b64], b64: true", "", 201),
            ("", "nbf: '9999999999'", 401), ("", "nbf: x", 401), ("", "nbf: ''", 401), ("", "nbf: ' 1'", 401), ("", "nbf: true", 401),
            ("", "nbf: []", 401), ("", "nbf: '1'", 201), ("", "nbf: '1e3'", 201), ("", "nbf: null", 201),
            ("", "exp: '9999999999'", 201), ("", "exp: x", 401), ("", "iat: '1'", 201), ("", "iat: x", 401),
            ("", "email_verified: null", 401), ("", "email_verified: 'true'", 401),
        ];
        static string Json(string fields) => YamlObject.Of($"{{{fields}}}").Root.GetRawText();
        foreach ((string header, string claims, int code) in cases)
        {
            TestAnswer answer = await server.Post(Reviews, "{}", issuer.Token(Json("email: e, " + claims), header: Json(header)));
            Assert.Equal((header, claims, code), (header, claims, answer.Code));
        }
    }

    [Fact]
    public async Task A_silent_issuer_delays_valid_tokens_only_once()
    {
        await using TestServer server = await StartAsync();
        using TestIssuer issuer = new(server);
        await WhoAsync(server, issuer.Token("""{"sub":"jane"}"""));
        server.Backends.IsSilent = true;
        server.Time.Advance(TimeSpan.FromMinutes(61));
        int connections = server.Backends.Connections.Count;

        Task<TestAnswer> first = server.Post(Reviews, "{}", issuer.Token("""{"sub":"joe"}"""));
        await Wait.UntilAsync(() => server.Backends.Connections.Count > connections);
        await Wait.AdvancingAsync(() => server.Time.Advance(TimeSpan.FromMilliseconds(50)), () => Task.FromResult(first.IsCompleted));
        (await first).Is(201);

        // The clock stands still, so a token that waited for the issuer would wait for ever.
        Task<TestAnswer> second = server.Post(Reviews, "{}", issuer.Token("""{"sub":"jim"}"""));
        (await second.WaitAsync(Wait.Deadline, TestContext.Current.CancellationToken)).Is(201);
    }

    [Fact]
    public async Task Groups_may_come_from_a_distributed_claim()
    {
        await using TestServer server = await StartAsync("--oidc-groups-claim=groups");
        using TestIssuer issuer = new(server);
        const string Claims = """{"sub":"jane","_claim_names":{"groups":"s"},"_claim_sources":{"s":{"endpoint":"@/groups","access_token":"key"}}}""";
        (string, string) token = issuer.Token(Claims.Replace("@", TestIssuer.Url, StringComparison.Ordinal));
        string groups = issuer.Token("""{"groups":["far"]}""").Item2["Bearer ".Length..];
        server.Backends.Answer = $"HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: {groups.Length}\r\n\r\n{groups}";
        Assert.Equal("""["far","system:authenticated"]""", (await WhoAsync(server, token))["groups"]!.ToJsonString());
        Assert.Contains(server.Backends.Requests,
            static r => r.Line == "GET /groups HTTP/1.1" && r.Headers.Contains("Authorization: Bearer key"));
        (await server.Post(Reviews, "{}", issuer.Token(Claims.Replace("@", "http://x", StringComparison.Ordinal)))).Is(401);
    }

    [Fact]
    public async Task A_token_review_returns_the_audiences_of_the_token()
    {
        await using TestServer server = await StartAsync("--api-audiences=api");
        using TestIssuer issuer = new(server);
        string token = issuer.Token("""{"sub":"jane"}""").Item2["Bearer ".Length..];
        JsonNode status = (await server.Until(
            () => server.Post("/apis/authentication.k8s.io/v1/tokenreviews", $$$"""{"spec":{"token":"{{{token}}}"}}"""),
            static a => Task.FromResult(a.Json["status"]!["authenticated"] is not null))).Json["status"]!;
        Assert.Equal("""["api"]""", status["audiences"]!.ToJsonString());
        Assert.Equal(TestIssuer.Url + "#jane", status["user"]!["username"]!.GetValue<string>());
    }

    [Fact]
    public async Task The_file_has_issuers_with_their_own_rules_and_is_reloaded()
    {
        await File.WriteAllTextAsync(ConfigFile, Config("""
            - issuer: {url: @/one, audiences: [kubectl, web], audienceMatchPolicy: MatchAny, certificateAuthority: @CA}
              claimValidationRules:
              - {expression: "claims.exp - claims.iat <= 86400", message: "a day at most"}
              - {claim: team, requiredValue: blue}
              claimMappings:
                username: {expression: "claims.sub + '@one'"}
                groups: {expression: "claims.roles.split(',')"}
                uid: {claim: id}
                extra: [{key: example.com/team, valueExpression: claims.team}]
              userValidationRules: [{expression: "!user.username.startsWith('system:') && !('admins' in user.groups)", message: "not for admins"}]
            - issuer: {url: @/two, audiences: [kubectl], certificateAuthority: @CA}
              claimMappings: {username: {claim: sub, prefix: "two:"}}
            anonymous: {enabled: true, conditions: [{path: /livez}]}
            """), TestContext.Current.CancellationToken);
        await using TestServer server = await TestServer.StartAsync(o => o with { AuthenticationConfig = ConfigFile });
        using TestIssuer one = new(server, "/one"), two = new(server, "/two");
        string iat = server.Time.GetUtcNow().ToUnixTimeSeconds().ToString(System.Globalization.CultureInfo.InvariantCulture);
        JsonObject user = await WhoAsync(server,
            one.Token($$"""{"sub":"jane","iat":{{iat}},"team":"blue","roles":"dev,ops","id":"7","aud":["x","web"]}"""));
        Assert.Equal(
            """{"username":"jane@one","uid":"7","groups":["dev","ops","system:authenticated"],"extra":{"example.com/team":["blue"]}}""",
            user.ToJsonString());
        (await server.Post(Reviews, "{}", one.Token($$"""{"sub":"jane","iat":{{iat}},"team":"blue","roles":"admins","id":"7"}"""))).Is(401);
        (await server.Post(Reviews, "{}", one.Token("""{"sub":"jane","iat":1,"team":"blue","roles":"dev","id":"7"}"""))).Is(401);
        Assert.Equal("two:jane", (await WhoAsync(server, two.Token("""{"sub":"jane"}""")))["username"]!.GetValue<string>());
        (string, string) nobody = ("Authorization", "");
        (await server.Get("/livez", nobody)).Is(200);
        (await server.Get("/readyz", nobody)).Is(401);

        // An invalid file is reported and the old settings stay; a valid file takes effect.
        await File.WriteAllTextAsync(ConfigFile, Config("- issuer: {url: http://x}"), TestContext.Current.CancellationToken);
        await server.Until(() => server.Get("/livez", nobody),
            _ => Task.FromResult(server.Log.Lines.Any(static l => l.Contains("previous settings stay in effect", StringComparison.Ordinal)
            && l.Contains("jwt[0].issuer.url: Invalid value: \"http://x\": URL scheme must be https", StringComparison.Ordinal))));
        Assert.Equal("two:joe", (await WhoAsync(server, two.Token("""{"sub":"joe"}""")))["username"]!.GetValue<string>());
        await File.WriteAllTextAsync(ConfigFile, Config("""
            - issuer: {url: @/two, audiences: [kubectl], certificateAuthority: @CA}
              claimMappings: {username: {claim: sub, prefix: ""}}
            """), TestContext.Current.CancellationToken);
        await server.Until(() => server.Post(Reviews, "{}", two.Token("""{"sub":"jim"}""")), static a => Task.FromResult(
            a.Json["status"]!["userInfo"]!["username"]!.GetValue<string>() == "jim"));
        (await server.Post(Reviews, "{}", one.Token($$"""{"sub":"joe","iat":{{iat}},"team":"blue","roles":"dev","id":"8"}"""))).Is(401);
        (await server.Get("/readyz", nobody)).Is(200);
    }

    [Theory]
    [InlineData("{url: https://x}", "", "jwt[0].issuer.audiences: Required value")]
    [InlineData("{url: https://own, audiences: [a]}", "",
        "jwt[0].issuer.url: Invalid value: \"https://own\": URL must not overlap with disallowed issuers")]
    [InlineData("{url: https://x, audiences: [a, b]}", "",
        "jwt[0].issuer.audienceMatchPolicy: Invalid value: \"\": audienceMatchPolicy must be MatchAny for multiple audiences")]
    [InlineData("{url: https://x, audiences: [a], egressSelectorType: cluster}", "", "jwt[0].issuer.egressSelectorType: Forbidden")]
    [InlineData("{url: https://x, audience: [a]}", "", "jwt[0].issuer.audience: unknown field")]
    [InlineData("{url: https://x, audiences: [a], certificateAuthority: b}", "",
        "jwt[0].issuer.certificateAuthority: Invalid value: \"<omitted>\"")]
    [InlineData("{url: https://x, audiences: [a]}", "claimMappings: {username: {claim: sub}}",
        "jwt[0].claimMappings.username.prefix: Required value: prefix is required when claim is set")]
    [InlineData("{url: https://x, audiences: [a]}", "claimMappings: {username: {expression: 'claims.'}}",
        "jwt[0].claimMappings.username.expression: Invalid value: \"claims.\": compilation failed")]
    [InlineData("{url: https://x, audiences: [a]}", "claimMappings: {username: {expression: claims.email}}",
        "claims.email_verified must be used")]
    [InlineData("{url: https://x, audiences: [a]}",
        "claimMappings: {username: {expression: claims.sub}, extra: [{key: k8s.io/a, valueExpression: claims.a}]}",
        "claimMappings.extra[0].key: Invalid value: \"k8s.io/a\": k8s.io, kubernetes.io")]
    [InlineData("{url: https://x, audiences: [a]}", "userValidationRules: [{expression: user.name == 'a'}]",
        "jwt[0].userValidationRules[0].expression: Invalid value: \"user.name == 'a'\": compilation failed")]
    public void A_wrong_file_is_refused_with_the_field(string issuer, string rest, string why) => Assert.Contains(
        why, Assert.Throws<FormatException>(
            () => AuthenticationFile.Parse("f", Encoding.UTF8.GetBytes(Config($"- issuer: {issuer}\n  {rest}")), ["https://own"])).Message,
            StringComparison.Ordinal);

    [Theory]
    [InlineData("oidc-issuer-url and oidc-client-id must be specified together", "--oidc-issuer-url=https://x")]
    [InlineData("mutually exclusive: write --oidc-client-id into the file", "--authentication-config=f", "--oidc-client-id=a")]
    [InlineData("unsupported signing alg: \"HS256\"", "--oidc-signing-algs=HS256")]
    [InlineData("must be CLAIM=VALUE", "--oidc-required-claim=a")]
    public void Invalid_flags_are_refused(string why, params string[] flags) =>
        Assert.Contains(why, Assert.Throws<FlagException>(() => Options(flags)).Message, StringComparison.Ordinal);

    private static string Config(string issuers) =>
        ("apiVersion: apiserver.config.k8s.io/v1\nkind: AuthenticationConfiguration\njwt:\n" + issuers)
        .Replace("@CA", System.Text.Json.JsonSerializer.Serialize(FakeBackends.Authority), StringComparison.Ordinal).Replace("@/",
            TestIssuer.Url + "/", StringComparison.Ordinal);

    private static ServerOptions Options(params string[] flags)
    {
        ApiServerFlags all = new();
        all.Set.Parse(["--etcd-servers=http://127.0.0.1:1", .. flags]);
        return all.ToOptions();
    }

    private Task<TestServer> StartAsync(params string[] flags)
    {
        string authority = Path.Combine(_folder.FullName, "ca.crt");
        File.WriteAllText(authority, FakeBackends.Authority);
        ServerOptions read = Options(
            ["--oidc-issuer-url=" + TestIssuer.Url, "--oidc-client-id=kubectl", "--oidc-ca-file=" + authority, .. flags]);
        return TestServer.StartAsync(o => o with { Oidc = read.Oidc, ApiAudiences = read.ApiAudiences });
    }

    private static async Task<JsonObject> WhoAsync(TestServer server, (string, string) token)
    {
        // Retry, because the server fetches the issuer's keys again only after a pause.
        TestAnswer answer = await server.Until(() => server.Post(Reviews, "{}", token), static a => Task.FromResult(a.Code != 401));
        return answer.Is(201).Json["status"]!["userInfo"]!.AsObject();
    }
}
