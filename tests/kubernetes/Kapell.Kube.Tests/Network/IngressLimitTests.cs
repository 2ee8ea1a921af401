using System.Net;
using System.Net.Sockets;
using System.Text;
using Kapell.TestKit;
using Kapell.Traffic.Ingress;
using Kapell.Traffic.Patterns;
using Xunit;
using static Kapell.Kube.Tests.Network.IngressSite;

namespace Kapell.Kube.Tests.Network;

/// <summary>What one visitor or route may cost, and what a visitor may claim.</summary>
public sealed class IngressLimitTests : IAsyncDisposable
{
    private readonly IngressSite _site = new();

    public ValueTask DisposeAsync() => _site.DisposeAsync();

    [Theory]
    [InlineData("heads")]
    [InlineData("heads of HTTP/2")]
    [InlineData("stalled requests")]
    public async Task A_flood_is_cut_at_its_share_and_another_client_is_served(string kind)
    {
        await _site.ServeAsync(Ingress("kapell", ""));
        string large = "X: " + new string('a', 60_000) + "\r\n";
        byte[] bytes = Encoding.Latin1.GetBytes(kind switch
        {
            "heads" => "GET / HTTP/1.1\r\n" + large,
            "stalled requests" => $"GET /stall HTTP/1.1\r\nHost: shop.example\r\n{large}\r\n",
            _ => "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
                + "\0\0\0\u0004\0\0\0\0\0" + "\0\0\u0001\u0001\0\0\0\0\u0001\u0082", // SETTINGS, HEADERS
        });
        List<TcpClient> flood = [.. Enumerable.Range(0, 80).Select(static _ => new TcpClient(IPEndPoint.Parse("127.0.0.2:0")))];
        foreach (TcpClient client in flood)
        {
            // The ingress may reset any of these connections.
            await Record.ExceptionAsync(async () =>
            {
                await client.ConnectAsync(IPAddress.Loopback, _site.Port);
                await client.Client.SendAsync(bytes);
            });
        }

        await Wait.UntilAsync(() => _site.Budget.Refusals + _site.Budget.Evictions >= 20, () => $"{_site.Budget.Refusals} refusals");
        Assert.StartsWith("HTTP/1.1 200", await _site.GetAsync(), StringComparison.Ordinal);
        flood.ForEach(static client => client.Dispose());
        await Wait.UntilAsync(() => _site.Budget.UsedBytes == 0, () => $"{_site.Budget.UsedBytes} bytes");
    }

    [Fact]
    public async Task An_HTTP2_connection_is_not_charged_for_its_finished_requests()
    {
        await _site.ServeAsync(Ingress("kapell", ""));
        using HttpClient client = new(new SocketsHttpHandler { UseProxy = false })
        {
            DefaultRequestVersion = HttpVersion.Version20,
            DefaultVersionPolicy = HttpVersionPolicy.RequestVersionExact,
            DefaultRequestHeaders = { Host = "shop.example" },
        };
        for (int i = 0; i < 100; i++)
        {
            (await client.PostAsync($"http://127.0.0.1:{_site.Port}/", new ByteArrayContent(new byte[3000]))).EnsureSuccessStatusCode();
        }

        await Wait.UntilAsync(() => _site.Budget.UsedBytes < 128 << 10, () => $"{_site.Budget.UsedBytes} bytes");
    }

    [Fact]
    public async Task A_route_to_itself_ends_even_if_it_clears_the_count()
    {
        await _site.ServeAsync(Ingress("nginx", "n/configuration-snippet: 'proxy_set_header CDN-Loop \"\";'", service: "self"));
        Assert.StartsWith("HTTP/1.1 508", await _site.GetAsync(), StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_request_that_returns_from_an_ExternalName_passes_no_address_list()
    {
        await _site.ServeAsync(Ingress("nginx", "n/allowlist-source-range: 127.0.0.1"));
        Assert.StartsWith("HTTP/1.1 200", await _site.GetAsync(headers: "CDN-Loop: kapell"), StringComparison.Ordinal);
        Assert.StartsWith("HTTP/1.1 403", await _site.GetAsync(headers: "CDN-Loop: kapell; outside="), StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_pattern_that_backtracks_is_decided_in_linear_time_or_refused()
    {
        string path = "/" + new string('a', 60) + "!";
        Assert.False(new RoutePattern("^/(a|aa)+$").IsMatch(path));
        await _site.ServeAsync(Ingress("nginx", "n/use-regex: 'true'", "/(?=(a|aa)+$)"));
        Assert.StartsWith("HTTP/1.1 503", await _site.GetAsync(path), StringComparison.Ordinal);
        Assert.StartsWith("HTTP/1.1 200", await _site.GetAsync("/aaa"), StringComparison.Ordinal);
    }

    [Fact]
    public async Task Variables_cannot_multiply_a_header_without_end()
    {
        string value = string.Concat(Enumerable.Repeat("$http_x", 60));
        await _site.ServeAsync(Ingress("nginx", $"n/configuration-snippet: 'proxy_set_header X {value}; proxy_set_header X {value};'"));
        Assert.StartsWith("HTTP/1.1 503", await _site.GetAsync(headers: "X: " + new string('a', 8000)), StringComparison.Ordinal);
    }

    [Fact]
    public async Task The_class_traefik_believes_only_trusted_proxies()
    {
        const string Claims = "X-Forwarded-Proto: https|X-Forwarded-Tls-Client-Cert: forged|X_Forwarded_Uri: /forged";
        await _site.ServeAsync(Ingress("traefik", ""));
        Assert.Matches("^HTTP/1.1 200(?!.*forged)", await _site.GetAsync(headers: Claims));
        await _site.ServeAsync(Ingress("traefik", "t/router.entrypoints: websecure"));
        Assert.StartsWith("HTTP/1.1 404", await _site.GetAsync(headers: Claims), StringComparison.Ordinal);

        await using IngressSite behindProxy = new("127.0.0.1");
        await behindProxy.ServeAsync(Ingress("traefik", "t/router.entrypoints: websecure"));
        Assert.Matches("^HTTP/1.1 200.*Client-Cert: forged", await behindProxy.GetAsync(headers: Claims));
    }

    [Fact]
    public async Task Upgrade_Insecure_Requests_reaches_the_backend()
    {
        await _site.ServeAsync(Ingress("kapell", ""));
        Assert.Matches("Got-Upgrade-Insecure-Requests: 1", await _site.GetAsync(headers: "Upgrade-Insecure-Requests: 1"));
    }

    [Theory]
    [InlineData(200, "if ($request_uri ~* \\.(js|css)) { expires 1M; add_header Cache-Control \"public\"; }")]
    [InlineData(200, "location ~* \\.png$ { expires max; log_not_found off; more_set_headers \"Pragma: public\"; }")]
    [InlineData(200, "proxy_cache a; proxy_ignore_headers Expires; add_header X-Cache-Status $upstream_cache_status; set $no_cache 1;")]
    [InlineData(503, "if ($http_a) { expires 1M; return 403; }")]
    [InlineData(503, "location /admin { }")]
    [InlineData(503, "if ($http_a) { expires 1M;")]
    [InlineData(503, "if ($http_a) { add_header Content-Security-Policy sandbox; }")]
    public async Task A_snippet_that_only_tunes_caching_gets_a_warning(int code, string snippet)
    {
        IngressTable table = await _site.ServeAsync(Ingress("nginx", $"n/configuration-snippet: '{snippet}'"));
        Assert.StartsWith($"HTTP/1.1 {code}", await _site.GetAsync(), StringComparison.Ordinal);
        Assert.Equal(code == 200 ? "AnnotationIgnored" : "RouteNotServed", Assert.Single(table.Events).Reason);
    }

    [Fact]
    public async Task An_exception_that_forbids_caching_holds_for_the_whole_route()
    {
        const string Snippet = """more_set_headers "Cache-Control: public"; if ($http_a) { more_set_headers "Cache-Control: private"; }""";
        await _site.ServeAsync(Ingress("nginx", $"n/configuration-snippet: '{Snippet}'"));
        string response = await _site.GetAsync();
        Assert.Contains("Cache-Control: no-store", response, StringComparison.Ordinal);
        Assert.DoesNotContain("public", response, StringComparison.Ordinal);
    }
}
