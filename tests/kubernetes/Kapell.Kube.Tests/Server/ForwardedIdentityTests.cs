using System.Text;
using Xunit;

namespace Kapell.Kube.Tests.Server;

/// <summary>Tests that back ends get the caller's identity but none of its credentials.</summary>
public sealed class ForwardedIdentityTests
{
    private const string Flunders = "/apis/wardle.example.com/v1alpha1/flunders";
    private const string Token = "base64url.bearer.authorization.k8s.io.YWRtaW4";
    private static readonly (string, string) Masters = ("Impersonate-Group", "system:masters");

    [Fact]
    public async Task An_aggregated_server_gets_names_unchanged_or_not_at_all()
    {
        await using TestServer server = await StartAsync();
        await server.Get(Flunders, ("Impersonate-User", "ｓystem:ädmin"), Masters, ("X-Remote-Group", "eve"));
        string[] headers = server.Backends.Requests.Last(IsFlunders).Headers;
        Assert.Contains("X-Remote-User: " + Latin1("ｓystem:ädmin"), headers);
        Assert.DoesNotContain("X-Remote-Group: eve", headers);
        int before = server.Backends.Requests.Count(IsFlunders);
        TestAnswer refused = await server.Get(Flunders, ("Impersonate-User", "eve\r\nX-Remote-Group: eve"), Masters);
        Assert.Equal("error trying to reach service: invalid header field value for \"X-Remote-User\"", refused.Is(503).Message);
        Assert.Equal(before, server.Backends.Requests.Count(IsFlunders));
    }

    [Theory]
    [InlineData(Flunders)]
    [InlineData("/api/v1/namespaces/default/services/hook/proxy/x")]
    [InlineData("/api/v1/namespaces/default/pods/p/proxy/x")]
    [InlineData("/api/v1/nodes/n/proxy/x")]
    [InlineData("/api/v1/namespaces/default/pods/p/exec?command=a")]
    public async Task Credentials_are_not_forwarded_to_back_ends(string path)
    {
        await using TestServer server = await StartAsync();
        await server.AddPodOnNode("p");
        (await server.Patch("/api/v1/namespaces/default/pods/p/status", "application/merge-patch+json",
            """{"status":{"podIP":"10.1.2.3"}}""")).Is(200);
        (await server.Post("/api/v1/namespaces/default/endpoints",
            """
            {"metadata":{"name":"hook"},"subsets":[{"addresses":[{"ip":"10.1.2.3","targetRef":{"namespace":"default","name":"p"}}],
             "ports":[{"port":80}]}]}
            """)).Is(201);
        (string, string)[] upgrade = path.Contains("exec", StringComparison.Ordinal) ? [("Upgrade", "websocket"), ("Connection", "Upgrade")]
            : [];
        await server.Get(path, [("X-Remote-User", "root"), ("X-Remote-Extra-A", "b"),
            ("Sec-WebSocket-Protocol", Token + ", v5.channel.k8s.io"), .. upgrade]);
        // Skip the server's own periodic availability checks of the APIService.
        BackendRequest request = server.Backends.Requests.Last(static r => !r.Headers.Contains("X-Remote-User: system:apiserver"));
        Assert.Contains(request.Headers, static h => h is "Sec-WebSocket-Protocol: v5.channel.k8s.io");
        Assert.DoesNotContain(request.Headers,
            static h => h.Contains("admin", StringComparison.Ordinal) && !h.StartsWith("X-Remote-User: admin", StringComparison.Ordinal));
        Assert.DoesNotContain(request.Headers,
            static h => h.Contains("YWRtaW4", StringComparison.Ordinal) || h.Contains("root", StringComparison.Ordinal)
                || h.StartsWith("X-Remote-Extra", StringComparison.Ordinal));
    }

    private static bool IsFlunders(BackendRequest request) => request.Line.Contains("flunders", StringComparison.Ordinal);

    private static string Latin1(string text) => Encoding.Latin1.GetString(Encoding.UTF8.GetBytes(text));

    /// <summary>Starts a server with an aggregated API group.</summary>
    internal static async Task<TestServer> StartAsync()
    {
        TestServer server = await TestServer.StartAsync();
        const string Resources =
            """{"kind":"APIResourceList","apiVersion":"v1","groupVersion":"wardle.example.com/v1alpha1","resources":[]}""";
        server.Backends.Answer =
            $"HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nConnection: close\r\nContent-Length: "
                + $"{Resources.Length}\r\n\r\n{Resources}";
        (await server.Post("/api/v1/namespaces/default/services", """{"metadata":{"name":"hook"},"spec":{"ports":[{"port":10443}]}}""")).Is(
            201);
        (await server.Post("/apis/apiregistration.k8s.io/v1/apiservices", $$$"""
            {"metadata":{"name":"v1alpha1.wardle.example.com"},"spec":{"group":"wardle.example.com","version":"v1alpha1","groupPriorityMinimum":2000,"versionPriority":200,
             "caBundle":"{{{FakeBackends.Bundle}}}","service":{"namespace":"default","name":"hook","port":10443} } }
            """)).Is(201);
        await server.Until(() => server.Get(Flunders), static a => Task.FromResult(a.Code == 200));
        return server;
    }
}
