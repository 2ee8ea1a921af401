using System.Net;
using System.Net.Security;
using System.Security.Authentication;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using Kapell.ApiServer;
using Kapell.ApiServer.Http;
using Kapell.Base;
using Kapell.Client.Certificates;
using Kapell.TestKit;
using Microsoft.Extensions.Logging.Abstractions;
using Xunit;

namespace Kapell.Kube.Tests.Server;

/// <summary>Tests the TLS and HTTP layer of the API server's port: certificates, headers and encodings.</summary>
public class PortTests
{
    private const string Review = """{"apiVersion":"authentication.k8s.io/v1","kind":"SelfSubjectReview"}""";

    [Fact]
    public async Task A_bad_certificate_never_ends_the_connection()
    {
        await using TestPort port = await TestPort.StartAsync();
        using TestAuthority strangers = new("strangers", DateTimeOffset.UtcNow);
        using X509Certificate2 good = port.Authority.Sign("CN=alice", TestAuthority.ForClients);
        using X509Certificate2 expired = port.Authority.Sign("CN=alice", TestAuthority.ForClients, days: -3);
        using X509Certificate2 foreign = strangers.Sign("CN=mallory", TestAuthority.ForClients);
        using X509Certificate2 serving = port.Authority.Sign("CN=server", TestAuthority.ForServers);
        Assert.Equal((201, "alice"), await WhoAmI(port, good));
        foreach (X509Certificate2 bad in (X509Certificate2[])[expired, foreign, serving])
        {
            Assert.Equal((401, ""), await WhoAmI(port, bad));
            Assert.Equal((201, "admin"), await WhoAmI(port, bad, ("Authorization", "Bearer admin")));
        }

        string day = expired.NotAfter.ToUniversalTime().ToString("yyyy-MM-dd", System.Globalization.CultureInfo.InvariantCulture);
        Assert.Contains(port.Log.Lines,
            l => l.Contains("\"CN=alice\"", StringComparison.Ordinal) && l.Contains($"valid until {day}", StringComparison.Ordinal)
            && l.Contains("it has expired", StringComparison.Ordinal));
        Assert.Contains(port.Log.Lines, l => l.Contains("\"CN=mallory\", issued by \"CN=strangers\"", StringComparison.Ordinal));
    }

    [Theory]
    [InlineData(-4000)]
    [InlineData(4000)]
    public async Task A_connection_from_the_time_of_a_wrong_clock_is_accepted_once_that_is_set(int days)
    {
        await using TestPort port = await TestPort.StartAsync();
        using X509Certificate2 certificate = port.Authority.Sign("CN=alice, O=system:masters", TestAuthority.ForClients);
        using HttpClient client = port.Client(certificate);
        Uri api = new("/api", UriKind.Relative);
        port.Clock.Offset = TimeSpan.FromDays(days);
        using HttpResponseMessage refused = await client.GetAsync(api, TestContext.Current.CancellationToken);
        port.Clock.Offset = TimeSpan.Zero;
        using HttpResponseMessage accepted = await client.GetAsync(api, TestContext.Current.CancellationToken);
        Assert.Equal((401, 200), ((int)refused.StatusCode, (int)accepted.StatusCode));
    }

    [Fact]
    public async Task A_server_whose_port_is_taken_ends_and_has_written_nothing()
    {
        await using TestPort other = await TestPort.StartAsync();
        using TestFolder certificates = new();
        MemoryEtcd store = new();
        ServerOptions options = new()
        {
            EtcdServers = [], BindAddress = "127.0.0.1", SecurePort = other.Address.Port, AdvertiseAddress = "127.0.0.1",
            CertDir = certificates.Path,
        };
        await using ApiServerHost host = new(options, store, TimeProvider.System, 1, NullLoggerFactory.Instance);
        await Assert.ThrowsAsync<IOException>(() => host.RunAsync(static () => Assert.Fail("it serves"), CancellationToken.None));
        Assert.Empty(store.Content());
    }

    [Fact]
    public async Task Only_a_front_proxy_names_users_in_headers()
    {
        await using TestPort port = await TestPort.StartAsync();
        using X509Certificate2 proxy = port.ProxyAuthority.Sign("CN=front", TestAuthority.ForClients);
        using X509Certificate2 user = port.Authority.Sign("CN=alice", TestAuthority.ForClients);
        (string, string) header = ("X-Remote-User", "bob");
        Assert.Equal((201, "bob"), await WhoAmI(port, proxy, header));
        Assert.Equal((201, "alice"), await WhoAmI(port, user, header));
        Assert.Equal((401, ""), await WhoAmI(port, proxy));
    }

    [Theory]
    [InlineData("1.1")]
    [InlineData("2.0")]
    public async Task Long_headers_and_urls_are_read_up_to_a_megabyte_then_refused(string version)
    {
        await using TestPort port = await TestPort.StartAsync();
        using HttpClient client = port.Client(null, Version.Parse(version));
        await Wait.UntilAsync(async () => await Ask("/healthz", 10) == HttpStatusCode.OK); // /healthz is 500 until startup has finished
        Assert.Equal(HttpStatusCode.OK, await Ask("/healthz", 900_000));
        Assert.Equal(HttpStatusCode.OK, await Ask("/healthz?x=" + new string('a', 60_000), 10));
        Assert.Equal(HttpStatusCode.RequestHeaderFieldsTooLarge, await Ask("/healthz", 1_100_000));

        async Task<HttpStatusCode> Ask(string path, int length)
        {
            using HttpRequestMessage request = new(HttpMethod.Get, path) { Version = Version.Parse(version) };
            request.Headers.Add("X-Long", new string('a', length));
            using HttpResponseMessage response = await client.SendAsync(request);
            return response.StatusCode;
        }
    }

    [Theory]
    [InlineData(TlsCipherSuite.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256, true)]
    [InlineData(TlsCipherSuite.TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA256, false)]
    public async Task A_client_of_tls_1_2_gets_a_strong_cipher_or_none(TlsCipherSuite suite, bool may)
    {
        await using TestPort port = await TestPort.StartAsync();
        using HttpClient client = port.Client(null, null,
            tls => (tls.EnabledSslProtocols, tls.CipherSuitesPolicy) = (SslProtocols.Tls12, new CipherSuitesPolicy([suite])));
        Exception? fault = await Record.ExceptionAsync(() => client.GetAsync("/healthz"));
        Assert.Equal(may, fault is null);
        Assert.Equal(may, fault?.InnerException is not AuthenticationException);
    }

    [Theory]
    [InlineData("VersionTLS13", "", "Tls13", "")]
    [InlineData("VersionTLS10", "TLS_RSA_WITH_AES_128_CBC_SHA,TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305", "Tls12, Tls13", "")]
    [InlineData("1.3", "", "", "unknown tls version \"1.3\"")]
    [InlineData("", "AES", "", "Cipher suite AES not supported or doesn't exist")]
    public void An_operator_may_choose_tls_versions_and_ciphers(string version, string suites, string protocols, string why)
    {
        string[] names = suites.Split(',', StringSplitOptions.RemoveEmptyEntries);
        if (why.Length > 0)
        {
            Assert.Equal(why, Assert.Throws<FlagException>(() => ServerTlsRules.Parse(version, names)).Message);
            return;
        }

        ServerTlsRules rules = ServerTlsRules.Parse(version, names);
        Assert.Equal((protocols, names.Length == 0 ? ServerTlsRules.Usual.Suites.Count : names.Length),
            (rules.Protocols.ToString(), rules.Suites.Count));
    }

    [Fact]
    public async Task A_non_ascii_warning_reaches_the_client_and_the_object_is_created()
    {
        await using TestPort port = await TestPort.StartAsync();
        using HttpClient client = port.Client(null);
        client.DefaultRequestHeaders.Add("Authorization", "Bearer admin");
        await Wait.UntilAsync(async () => (await client.GetAsync("/api/v1/namespaces/default")).IsSuccessStatusCode);
        using HttpResponseMessage response = await client.PostAsync(
            "/api/v1/namespaces/default/configmaps",
            new StringContent("""{"metadata":{"name":"a"},"größe":1}""", Encoding.UTF8, "application/json"));
        Assert.Equal(HttpStatusCode.Created, response.StatusCode);
        string raw = response.Headers.NonValidated["Warning"].ToString();
        Assert.Equal("299 - \"unknown field \\\"größe\\\"\"", Encoding.UTF8.GetString(Encoding.Latin1.GetBytes(raw)));
    }

    private static async Task<(int Code, string User)> WhoAmI(TestPort port, X509Certificate2 certificate,
        params (string Name, string Value)[] headers)
    {
        using HttpClient client = port.Client(certificate);
        foreach ((string name, string value) in headers)
        {
            client.DefaultRequestHeaders.Add(name, value);
        }

        // Retry until the bootstrap roles exist: the request is forbidden before that.
        return await Wait.ForAsync(ReviewAsync, static answer => answer.Code != 403);

        async Task<(int Code, string Name)> ReviewAsync()
        {
            using HttpResponseMessage response = await client.PostAsync(
                "/apis/authentication.k8s.io/v1/selfsubjectreviews", new StringContent(Review, Encoding.UTF8, "application/json"));
            string text = await response.Content.ReadAsStringAsync();
            string name = response.IsSuccessStatusCode
                ? System.Text.Json.Nodes.JsonNode.Parse(text)!["status"]!["userInfo"]!["username"]!.GetValue<string>() : "";
            return ((int)response.StatusCode, name);
        }
    }
}
