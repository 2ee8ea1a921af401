using System.Buffers;
using System.Net;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using Kapell.Machinery;
using Kapell.Traffic.Annotations;
using Kapell.Traffic.Ingress;
using Kapell.Traffic.Steps;
using Xunit;

namespace Kapell.Kube.Tests.Network;

/// <summary>Ingresses that were written for ingress-nginx or Traefik behave as they do there.</summary>
public sealed class IngressClassTests : IAsyncDisposable
{
    private const string Basic = "n/auth-type: basic, n/auth-secret: users", Challenge = "/.well-known/acme-challenge/a-B_1";
    private const string Forward = "n/auth-url: 'AUTH', ", Snippet = "n/configuration-snippet: ", Canary = "n/canary: 'true', n/canary-";
    private const string UsesA = "t/router.middlewares: lib-a@kubernetescrd";
    private readonly IngressSite _site = new();

    public ValueTask DisposeAsync() => _site.DisposeAsync();

    [Theory]
    [InlineData("nginx", "", "/", "/a?b", "Location: https://shop.example/a?b|")]
    [InlineData("nginx", "n/ssl-redirect: 'false'", "/", "/", " 200 ")]
    [InlineData("nginx", "n/rewrite-target: 'https://b.example/'", "/", "/", "Location: https://b.example/|")]
    [InlineData("kapell", "", "/", "/", " 200 ")]
    [InlineData("traefik", "n/ssl-redirect: 'true'", "/", "/", " 200 ")]
    [InlineData("traefik", "t/router.entryPoints: websecure", "/", "/", " 404 ")]
    [InlineData("kapell", Basic, "/", "/", " 308 ")]
    [InlineData("traefik", UsesA, "/", "/", " 308 ")]
    [InlineData("nginx", "", "/", Challenge, " 200 ")]
    [InlineData("nginx", Basic, Challenge, Challenge, " 200 ")]
    [InlineData("nginx", Basic, "/", Challenge, " 308 ")]
    [InlineData("nginx", Basic, Challenge, Challenge + "/..%2F..%2F..%2Fadmin", " 308 ")]
    public async Task TLS_redirects_by_class_or_login(string className, string annotations, string path, string target, string expected)
    {
        await _site.ServeAsync(IngressSite.Ingress(className, annotations, path, hasTls: true), Middleware("a", "basicAuth: {secret: s}"));
        Assert.Contains(expected, await _site.GetAsync(target), StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("kapell", "n/rewrite-target: /", "/", "/a/b.css", "Got: web /a/b.css|")]
    [InlineData("nginx", "n/rewrite-target: /", "/vote", "/VOTES/x?a", "Got: web /?a|")]
    [InlineData("nginx", "n/rewrite-target: $1", "/a(.*)", "/a@b", "Got: web /@b|")]
    [InlineData("nginx", "n/rewrite-target: 'https://b.example/$1'", "/(.*)", "/a?b", "Location: https://b.example/a?b|")]
    [InlineData("nginx", "n/app-root: /app", "/app", "/", "Location: http://shop.example/app|")]
    [InlineData("nginx", "", "/a", "/ab", " 404 ")]
    [InlineData("nginx", "", "/app/", "/app?x=1", "Location: http://shop.example/app/?x=1|")]
    [InlineData("nginx", "", "/app/", "/app/", "Got: web /app/|")]
    [InlineData("nginx", "n/rewrite-target: /m/$1", "/n/(.*)", "/n/a%2Fb//c/", "Got: web /m/a/b/c/|")]
    [InlineData("nginx", "n/rewrite-target: /m/$1", "/n/(.*)", "/n/admin%0Ax", "Got: web /m/admin%0Ax|")]
    [InlineData("nginx", "n/rewrite-target: /m/$1", "/n/(.*)", "/n/x%2F..%2Fadmin%2F;%2F..%2Fsecret", " 400 ")]
    [InlineData("nginx", "n/rewrite-target: /m/$1", "/n/(.*)", "/n/%20%21%23%25%26+%3f%41%c3%a9", "Got: web /m/%20!%23%25&+%3FA%C3%A9|")]
    [InlineData("nginx", "n/rewrite-target: '/i.php?p=$1'", "/a/(.*)", "/a/b&c", "Got: web /i.php?p=b&c|")]
    [InlineData("nginx", "n/rewrite-target: '/i.php?p=$1'", "/a/(.*)", "/a/b&c+d", "Got: web /i.php?p=b%26c%2Bd|")]
    [InlineData("traefik", "n/rewrite-target: /", "/a", "/ab", "Got: web /ab|")]
    public async Task Paths_are_matched_and_rewritten(string className, string annotations, string path, string target, string expected)
    {
        await _site.ServeAsync(IngressSite.Ingress(className, annotations, path));
        Assert.Contains(expected, await _site.GetAsync(target), StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("", "Content-Length: 1048577", " 413 ")]
    [InlineData(Forward + "n/auth-signin: 'https://a.example?rm=$request_method'", "Status: 401",
        "?rm=GET&rd=http%3A%2F%2Fshop.example%2F|")]
    [InlineData(Forward + "n/auth-signin: 'https://a.example?e=$e', n/auth-snippet: 'auth_request_set $e $upstream_http_e;'",
        "Status: 401", "Location: https://a.example?e=&rd=")]
    [InlineData(Forward + "n/auth-response-headers: 'Set-Cookie,User'", "Status: 200|User: forged", "Got-User: anna|")]
    [InlineData(Forward + "n/auth-snippet: 'proxy_set_header Status $http_x_a;'", "Status: 200|X-A: 403", " 403 ")]
    [InlineData(Forward + Snippet + "'auth_request_set $u $upstream_http_user; proxy_set_header U $u;'", "Status: 200", "Got-U: anna|")]
    [InlineData(Snippet + "'more_set_headers \"Policy: a; b\"; # why'", "A: b", "|Policy: a; b|")]
    [InlineData(Snippet + "'proxy_set_header X-Forwarded-Proto https;'", "A: b", "Got-X-Forwarded-Proto: https|")]
    [InlineData(Basic + ", n/satisfy: any, n/whitelist-source-range: 127.0.0.1", "A: b", " 200 ")]
    [InlineData(Basic + ", n/satisfy: any, n/whitelist-source-range: 192.0.2.1", "A: b", " 401 ")]
    public async Task Annotations_act_without_a_warning(string annotations, string headers, string expected)
    {
        Assert.Empty((await _site.ServeAsync(IngressSite.Ingress("nginx", annotations))).Ignored);
        Assert.Contains(expected, await _site.GetAsync("/", headers), StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("nginx", "n/secure-backends: 'true'")]
    [InlineData("kapell", "n/add-base-url: 'true'")]
    [InlineData("nginx", "n/mirror-target: 'https://b.example'")]
    [InlineData("nginx", "t/router.entrypoints: websecure")]
    [InlineData("traefik", "t/service.serversscheme: https")]
    [InlineData("nginx", Snippet + "'gzip on;'")]
    public async Task An_annotation_without_effect_is_named_and_the_site_is_served(string className, string annotation)
    {
        IngressTable table = await _site.ServeAsync(IngressSite.Ingress(className, annotation));
        Assert.Contains(annotation[1..].Split(':')[0], Assert.Single(table.Ignored).Message, StringComparison.Ordinal);
        Assert.Contains(" 200 ", await _site.GetAsync(), StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("nginx", false)]
    [InlineData("kapell", true)]
    public async Task The_class_nginx_drops_headers_with_underscores_and_answers_all_OPTIONS(string className, bool passes)
    {
        await _site.ServeAsync(IngressSite.Ingress(className, "n/enable-cors: 'true'"));
        Assert.Equal(passes, (await _site.GetAsync("/", "X_Real_IP: 192.0.2.9")).Contains("192.0.2.9", StringComparison.Ordinal));
        _site.Method = "OPTIONS";
        Assert.Contains(passes ? " 200 " : " 204 ", await _site.GetAsync(), StringComparison.Ordinal);
    }

    [Fact]
    public async Task An_alias_has_the_guards_of_its_host_and_www_redirects()
    {
        await _site.ServeAsync(IngressSite.Ingress("nginx", "n/server-alias: b.example, n/from-to-www-redirect: 'true'"),
            IngressSite.Ingress("nginx", Basic, "/admin"));
        Assert.Contains(" 200 ", await _site.GetAsync(host: "b.example"), StringComparison.Ordinal);
        Assert.Contains(" 401 ", await _site.GetAsync("//admin", host: "b.example"), StringComparison.Ordinal);
        Assert.Contains("Location: http://shop.example/a|", await _site.GetAsync("/a", host: "www.shop.example"), StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("", true)]
    [InlineData(Basic, false)]
    public async Task TLS_is_passed_through_unless_that_leads_around_a_guard(string ofAdmin, bool passes)
    {
        IngressTable table = await _site.ServeAsync(
            IngressSite.Ingress("nginx", "n/ssl-passthrough: 'true'"), IngressSite.Ingress("nginx", ofAdmin, "/admin"));
        Assert.Equal((passes, passes), (table.FindPassthrough(443, "shop.example") is not null, table.Ignored.Count == 0));
    }

    [Theory]
    [InlineData("weight: '0'", "A: b", 0)]
    [InlineData("weight: '25'", "A: b", 5)]
    [InlineData("weight: '100', n/canary-weight-total: '400'", "A: b", 5)]
    [InlineData("by-header: C", "C: always", 20)]
    [InlineData("by-header: C, n/canary-weight: '100', n/canary-by-cookie: c", "C: never|Cookie: c=always", 0)]
    [InlineData("by-header: C, n/canary-by-header-value: x", "C: always", 0)]
    [InlineData("by-header: C, n/canary-by-header-pattern: ^x", "C: xy", 20)]
    [InlineData("by-cookie: c", "Cookie: c=always", 20)]
    [InlineData("weight: '100', n/auth-tls-secret: ca", "A: b", 0)]
    public async Task A_canary_takes_its_share_behind_the_guards_of_the_site(string rule, string headers, int share)
    {
        await _site.ServeAsync(IngressSite.Ingress("kapell", Canary + rule, service: "next"), IngressSite.Ingress("kapell", Basic));
        string[] answers = await GetManyAsync(20, $"{headers}|{IngressSite.Login}");
        Assert.Equal((share, 20 - share), (Count(answers, "Got: next"), Count(answers, "Got: web")));
        Assert.Contains(" 401 ", await _site.GetAsync("/", headers), StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("nginx", "n/limit-rpm: '2'", 11, " 503 ")]
    [InlineData("traefik", UsesA, 3, " 429 ")]
    public async Task A_rate_limit_outlives_the_table_and_refills(string className, string annotations, int burst, string refusal)
    {
        string[] objects = [IngressSite.Ingress(className, annotations), Middleware("a", "rateLimit: {average: 2, period: 1m, burst: 3}")];
        await _site.ServeAsync(objects);
        Assert.Equal(burst, Count(await GetManyAsync(15), " 200 "));
        await _site.ServeAsync(objects);
        _site.Clock.Advance(TimeSpan.FromSeconds(31));
        Assert.Equal(2, Count(await GetManyAsync(3), refusal));
    }

    [Fact]
    public async Task A_canary_serves_an_alias_too_and_asks_for_its_own_login_only_over_HTTPS()
    {
        string canary = IngressSite.Ingress("kapell", Canary + "weight: '100', " + Basic, service: "next");
        await _site.ServeAsync(canary, IngressSite.Ingress("nginx", "n/server-alias: b.example"));
        Assert.Contains("Got: next", await _site.GetAsync("/", IngressSite.Login, "b.example"), StringComparison.Ordinal);
        await _site.ServeAsync(canary, IngressSite.Ingress("kapell", "", hasTls: true));
        Assert.Contains(" 308 ", await _site.GetAsync(), StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_header_that_the_ingress_sets_cannot_be_forged_with_underscores()
    {
        await _site.ServeAsync(IngressSite.Ingress("nginx", Snippet + "'proxy_set_header X-User anna;'"));
        string answer = await _site.GetAsync("/", "X_User: forged");
        Assert.Contains("Got-X-User: anna|", answer, StringComparison.Ordinal);
        Assert.DoesNotContain("forged", answer, StringComparison.Ordinal);
    }

    [Fact]
    public void Requests_in_progress_are_counted_for_each_address()
    {
        ClientLimits limits = new(_site.Clock);
        bool Enter(IPAddress client) => limits.TryEnter("zone", 1, client);
        Assert.Equal((true, false, true), (Enter(IPAddress.Loopback), Enter(IPAddress.Loopback), Enter(IPAddress.IPv6Loopback)));
        limits.Leave("zone", IPAddress.Loopback);
        Assert.True(Enter(IPAddress.Loopback));
    }

    [Theory]
    [InlineData("redirectScheme: {scheme: https, permanent: true}", "/", "A: b", " 301 ")]
    [InlineData("redirectRegex: {regex: '^http://shop(.*)', replacement: 'https://b${1}'}", "/a", "A: b", "Location: https://b.example/a|")]
    [InlineData("stripPrefix: {prefixes: [/x, /a]}", "/a/b%2Fc?d", "A: b", "Got: web /b%2Fc?d|")]
    [InlineData("addPrefix: {prefix: /x}", "/..%2Fa", "A: b", " 400 ")]
    [InlineData("replacePathRegex: {regex: '^/a/(.*)', replacement: /b/$1}", "/a/c", "A: b", "Got: web /b/c|")]
    [InlineData("headers: {frameDeny: true}", "/", "A: b", "|X-Frame-Options: DENY|")]
    [InlineData("headers: {frameDeny: true, customResponseHeaders: {X-Frame-Options: own}}", "/", "A: b", "|X-Frame-Options: own|")]
    [InlineData("headers: {accessControlAllowOriginList: ['*']}", "/", "Origin: a", "|Access-Control-Allow-Origin: *|")]
    [InlineData("ipAllowList: {sourceRange: [192.0.2.0/24]}", "/", "X-Forwarded-For: 192.0.2.1", " 403 ")]
    [InlineData("basicAuth: {secret: s, headerField: U}", "/", IngressSite.Login + "|U: forged", "Got-U: ben|")]
    [InlineData("forwardAuth: {address: 'AUTH'}", "/", "Status: 302", "Location: https://login.example/|")]
    [InlineData("chain: {middlewares: [{name: strip}, {name: login}]}", "/", "Status: 200", "Got-User: anna|")]
    [InlineData("buffering: {maxRequestBodyBytes: 5}", "/", "Content-Length: 6", " 413 ")]
    [InlineData("compress: {}", "/", "A: b", " 200 ")]
    [InlineData("chain: {middlewares: [{name: a}]}", "/", "A: b", " 503 ")]
    [InlineData("chain: {middleware: [{name: login}]}", "/", "A: b", " 503 ")]
    [InlineData("ipAllowList: {sourceRange: 127.0.0.1}", "/", "A: b", " 503 ")]
    [InlineData("ipAllowList: {sourceRange: [127.0.0.1], ipStrategy: {depth: 1}}", "/", "A: b", " 503 ")]
    [InlineData("plugin: {bouncer: {}}", "/", "A: b", " 503 ")]
    public async Task A_Middleware_acts_or_closes_the_site(string spec, string target, string headers, string expected)
    {
        IngressTable table = await _site.ServeAsync(IngressSite.Ingress("traefik", UsesA), Middleware("a", spec),
            Middleware("strip", "headers: {customRequestHeaders: {User: ''}}"),
            Middleware("login", "forwardAuth: {address: 'AUTH', authResponseHeaders: [User]}"));
        Assert.Contains(expected, await _site.GetAsync(target, headers), StringComparison.Ordinal);
        Assert.Equal(expected == " 503 ", table.Closed.Count > 0);
    }

    [Theory]
    [InlineData("127.0.0.1", "", "X-Forwarded-For: 192.0.2.7|X-Forwarded-Proto: https", "Got-X-Forwarded-Proto: https|")]
    [InlineData("127.0.0.0/8", "", "X-Forwarded-For: 10.0.0.1, 192.0.2.7, 127.0.0.2", "Got-X-Real-IP: 192.0.2.7|")]
    [InlineData("127.0.0.1", "", "X-Forwarded-For: 192.0.2.7, 10.0.0.1", " 403 ")]
    [InlineData("127.0.0.1", "", "X-Forwarded-For: 192.0.2.7, unknown", " 403 ")]
    [InlineData("10.0.0.1", "", "X-Forwarded-For: 192.0.2.7", " 403 ")]
    [InlineData("127.0.0.1", "PROXY TCP4 192.0.2.7 192.0.2.1 5 80|", "A: b", " 200 ")]
    [InlineData("127.0.0.1", "||\0|QUIT\n!\u0011\0\u000c\u00c0\0\u0002\u0007addrpppp", "A: b", " 200 ")]
    [InlineData("127.0.0.1", "PROXY TCP4 10.0.0.1 192.0.2.1 5 80|", "X-Forwarded-For: 192.0.2.7", " 403 ")]
    [InlineData("10.0.0.1", "PROXY TCP4 192.0.2.7 192.0.2.1 5 80|", "A: b", " 400 ")]
    public async Task Only_a_trusted_proxy_names_the_visitor(string trusted, string preamble, string headers, string expected)
    {
        await using IngressSite site = new(trusted);
        await site.ServeAsync(IngressSite.Ingress("nginx", "n/allowlist-source-range: 192.0.2.7"));
        Assert.Contains(expected, await site.GetAsync("/", headers, preamble: preamble), StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("PROXY TCP6 ::2 ::1 5 80\r\n", OperationStatus.Done)]
    [InlineData("PROXY TCP4 a b 5 80\r\n", OperationStatus.InvalidData)]
    [InlineData("\r\n\r\n\0\r\nQUIT\n!\u0011\0\u0002ab", OperationStatus.InvalidData)]
    public void A_PROXY_header_may_be_cut_anywhere(string header, OperationStatus expected)
    {
        OperationStatus Parse(int length) => ProxyProtocol.Parse(Encoding.Latin1.GetBytes(header[..length]), out _, out _);
        Assert.All(Enumerable.Range(0, header.Length), length => Assert.Equal(OperationStatus.NeedMoreData, Parse(length)));
        Assert.Equal(expected, Parse(header.Length));
    }

    [Theory]
    [InlineData("0", 0L)]
    [InlineData("8M", 8L << 20)]
    [InlineData("10000g", 10000L << 30)]
    [InlineData("", null)]
    [InlineData("8MB", null)]
    [InlineData("99999999999g", null)]
    public void A_size_is_read_or_reported(string text, long? bytes)
    {
        List<string> reported = [];
        AnnotationReader reader = new(new Dictionary<string, string> { ["p/size"] = text }, "p/", (key, _) => reported.Add(key));
        Assert.Equal((bytes, bytes is null), (reader.Size("size"), reported.Contains("p/size")));
    }

    [Fact]
    public void A_certificate_without_listed_hosts_serves_the_names_in_it()
    {
        using ECDsa key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        CertificateRequest request = new("CN=shop", key, HashAlgorithmName.SHA256);
        SubjectAlternativeNameBuilder names = new();
        names.AddDnsName("shop.example");
        request.CertificateExtensions.Add(names.Build());
        using X509Certificate2 made = request.CreateSelfSigned(_site.Clock.Start, _site.Clock.Start.AddYears(100));
        static string Data(string pem) => Convert.ToBase64String(Encoding.ASCII.GetBytes(pem));
        KubeObject secret =
            YamlObject.Of($"data: {{tls.crt: {Data(made.ExportCertificatePem())}, tls.key: {Data(key.ExportPkcs8PrivateKeyPem())}}}");
        using IngressCertificates certificates = new(_site.Clock);
        certificates.Take([YamlObject.Of(IngressSite.Ingress("kapell", "", hasTls: true))], _ => secret);
        Assert.Equal("CN=shop", certificates.For("shop.example").TargetCertificate.Subject);
        Assert.NotEqual("CN=shop", certificates.For("other.example").TargetCertificate.Subject);
    }

    private static string Middleware(string name, string spec) =>
        $"{{kind: Middleware, metadata: {{name: {name}, namespace: lib}}, spec: {{{spec}}}}}";

    private static int Count(string[] answers, string text) => answers.Count(a => a.Contains(text, StringComparison.Ordinal));

    private Task<string[]> GetManyAsync(int count, string headers = "A: b") =>
        Task.WhenAll(Enumerable.Range(0, count).Select(_ => _site.GetAsync("/", headers)));
}
