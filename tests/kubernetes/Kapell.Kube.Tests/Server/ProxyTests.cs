using System.Net;
using Kapell.ApiServer.Http;
using Kapell.ApiServer.Subresources;
using Xunit;

namespace Kapell.Kube.Tests.Server;

public class ProxyTests
{
    private const string Pod = "/api/v1/namespaces/default/pods/p";

    [Fact]
    public async Task A_path_without_a_final_slash_is_redirected()
    {
        await using TestServer server = await Start("10.1.2.3");
        TestAnswer answer = (await server.Get(Pod + ":8080/proxy?a=b")).Is(301);
        Assert.Equal(Pod + ":8080/proxy/?a=b", answer.Headers.Location);
        (await server.Get(Pod + ":8080/proxy/x/?a=b")).Is(200);
        BackendRequest request = Assert.Single(server.Backends.Requests);
        Assert.Equal(("10.1.2.3", 8080, "GET /x/?a=b HTTP/1.1"), (request.Address.ToString(), request.Port, request.Line));
        Assert.Contains("X-Forwarded-Uri: " + Pod + ":8080/proxy/x/", request.Headers);
    }

    [Fact]
    public async Task Links_of_a_page_and_redirects_work_below_the_proxy()
    {
        await using TestServer server = await Start("10.1.2.3");
        const string Page = "<a href=\"/x?a=1&amp;b=2\">x</a> <a href=rel>y</a> <img src='http://10.1.2.3:8080/i'> <!-- <a href=\"/c\"> "
            + "--><script src=\"/s\">\"<a href='/t'>\"</script><a href=\"http://e.org/\">";
        server.Backends.Answer =
            $"HTTP/1.1 200 OK\r\nContent-Type: text/html; charset=utf-8\r\nContent-Length: {Page.Length}\r\nAccess-Control-Allow-Origin: "
                + $"*\r\n\r\n{Page}";
        TestAnswer answer = (await server.Get(Pod + ":8080/proxy/")).Is(200);
        string at = Pod + ":8080/proxy";
        Assert.Equal(
            $"<a href=\"{at}/x?a=1&amp;b=2\">x</a> <a href=rel>y</a> <img src='{at}/i'> <!-- <a href=\"/c\"> --><script "
                + $"src=\"{at}/s\">\"<a href='/t'>\"</script><a href=\"http://e.org/\">",
            answer.Text);
        Assert.False(answer.Headers.ContainsKey("Access-Control-Allow-Origin"));
        server.Backends.Answer = "HTTP/1.1 302 Found\r\nLocation: /login\r\nContent-Length: 0\r\n\r\n";
        Assert.Equal(at + "/login", (await server.Get(Pod + ":8080/proxy/")).Is(302).Headers.Location);
    }

    [Theory]
    [InlineData("127.0.0.1")]
    [InlineData("169.254.7.7")]
    [InlineData("224.0.0.1")]
    [InlineData("::1")]
    [InlineData("")]
    public async Task The_proxy_refuses_a_pod_address_that_leads_to_the_local_machine(string address)
    {
        await using TestServer server = await Start(address, hostNetwork: true);
        Assert.Equal("address not allowed", (await server.Get(Pod + ":8080/proxy/")).Is(400).Message);
        Assert.Empty(server.Backends.Requests);
    }

    [Fact]
    public async Task A_pod_with_its_own_network_has_no_address_of_the_machine()
    {
        await using TestServer server = await Start("10.1.2.3");
        TestAnswer answer = (await server.Patch(Pod + "/status", "application/merge-patch+json",
            """{"status":{"podIP":"127.0.0.1"}}""")).Is(422);
        Assert.Equal("Pod \"p\" is invalid: status.podIP: Invalid value: \"127.0.0.1\": may not be in the loopback range (127.0.0.0/8, "
            + "::1/128)", answer.Message);
    }

    [Fact]
    public async Task The_proxy_refuses_a_node_name_that_leads_to_the_local_machine()
    {
        await using TestServer server = await Start("10.1.2.3");
        server.Backends.Names["evil"] = [IPAddress.Parse("10.0.0.9"), IPAddress.Loopback];
        (await server.Patch("/api/v1/nodes/n/status", "application/merge-patch+json",
            """{"status":{"addresses":[{"type":"Hostname","address":"evil"}]}}""")).Is(200);
        Assert.Equal("address not allowed", (await server.Get("/api/v1/nodes/n:2379/proxy/")).Is(400).Message);
    }

    [Fact]
    public async Task The_proxy_refuses_a_service_endpoint_that_leads_to_the_local_machine()
    {
        await using TestServer server = await Start("10.1.2.3");
        (await server.Post("/api/v1/namespaces/default/services", """{"metadata":{"name":"s"},"spec":{"ports":[{"port":80}]}}""")).Is(201);
        const string Endpoints = """
            {"metadata":{"name":"s"},"subsets":[{"addresses":[{"ip":"@","targetRef":{"namespace":"default","name":"p"}}],"ports":[{"port":2379}]}]}
            """;
        foreach (string address in (string[])["127.0.0.1", "169.254.7.7", "224.0.0.1", "0.0.0.0"])
        {
            string body = Endpoints.Replace("@", address, StringComparison.Ordinal);
            Assert.Contains($"subsets[0].addresses[0].ip: Invalid value: \"{address}\": may not be ",
                (await server.Post("/api/v1/namespaces/default/endpoints", body)).Is(422).Message, StringComparison.Ordinal);
        }

        // The broadcast address passes validation, but the proxy refuses it.
        (await server.Patch("/api/v1/namespaces/default/pods/p/status", "application/merge-patch+json",
            """{"status":{"podIP":"255.255.255.255"}}""")).Is(200);
        (await server.Post("/api/v1/namespaces/default/endpoints", Endpoints.Replace("@", "255.255.255.255", StringComparison.Ordinal))).Is(
            201);
        Assert.Equal("address not allowed", (await server.Get("/api/v1/namespaces/default/services/s/proxy/")).Is(400).Message);
        Assert.Empty(server.Backends.Requests);
    }

    [Theory]
    [InlineData("10.0.0.1", true)]
    [InlineData("fd00::2", true)]
    [InlineData("0.0.0.0", false)]
    [InlineData("fe80::1", false)]
    [InlineData("::ffff:127.0.0.1", false)]
    [InlineData("ff02::1", false)]
    [InlineData("255.255.255.255", false)]
    public void Only_global_unicast_addresses_are_proxied(string address, bool may) =>
    Assert.Equal(may, ReachableAddresses.IsGlobalUnicast(IPAddress.Parse(address)));

    [Fact]
    public async Task A_kubelet_error_without_a_body_is_reported_with_its_code()
    {
        await using TestServer server = await Start("10.1.2.3");
        server.Backends.Answer = "HTTP/1.1 500 Internal Server Error\r\nContent-Length: 0\r\n\r\n";
        Assert.Equal("Internal error occurred: the back end answered 500 (Internal Server Error) and gave no reason",
            (await server.Get(Pod + "/log")).Is(500).Message);
    }

    [Fact]
    public async Task A_kubelets_certificate_is_checked_unless_the_caller_says_otherwise()
    {
        string authority = Path.GetTempFileName();
        using (TestAuthority other = new("other", DateTimeOffset.UtcNow))
        {
            await File.WriteAllTextAsync(authority, other.Pem, TestContext.Current.CancellationToken);
        }

        await using TestServer server = await Start("10.1.2.3", change: o => o with { KubeletCertificateAuthority = authority });
        Assert.Contains("certificate", (await server.Get(Pod + "/log")).Is(500).Message, StringComparison.Ordinal);
        Assert.Empty(server.Backends.Requests);
        Assert.Equal("ok\n", (await server.Get(Pod + "/log?insecureSkipTLSVerifyBackend=true")).Is(200).Text);
        File.Delete(authority);
    }

    private static async Task<TestServer> Start(string podAddress, bool hostNetwork = false,
        Func<ServerOptions, ServerOptions>? change = null)
    {
        TestServer server = await TestServer.StartAsync(change);
        await server.AddPodOnNode("p", hostNetwork);
        (await server.Patch(Pod + "/status", "application/merge-patch+json", $$$"""{"status":{"podIP":"{{{podAddress}}}"}}""")).Is(200);
        return server;
    }
}
