using System.Net;
using System.Security.Cryptography.X509Certificates;
using Kapell.Kube.Tests.Server;
using Kapell.Kubelet.Server;
using Xunit;

namespace Kapell.Kube.Tests.Kubelet;

/// <summary>Tests TLS and request limits of the kubelet's port.</summary>
public sealed class KubeletPortTests
{
    [Fact]
    public async Task A_bad_certificate_gets_401_instead_of_a_broken_connection()
    {
        using TestAuthority authority = new("ca", DateTimeOffset.UtcNow), strangers = new("strangers", DateTimeOffset.UtcNow);
        using X509Certificate2 good = authority.Sign("CN=alice", TestAuthority.ForClients);
        using X509Certificate2 expired = authority.Sign("CN=alice", TestAuthority.ForClients, days: -3);
        using X509Certificate2 foreign = strangers.Sign("CN=alice", TestAuthority.ForClients);
        Assert.Equal((HttpStatusCode.OK, "ok"), await AskAsync(authority, good, "/healthz"));
        Assert.Equal((HttpStatusCode.Unauthorized, "Unauthorized"), await AskAsync(authority, expired, "/healthz"));
        Assert.Equal((HttpStatusCode.Unauthorized, "Unauthorized"), await AskAsync(authority, foreign, "/healthz"));
    }

    /// <summary>The arguments of an exec command are part of the URL, which can therefore be long.</summary>
    [Fact]
    public async Task A_long_command_is_read()
    {
        using TestAuthority authority = new("ca", DateTimeOffset.UtcNow);
        using X509Certificate2 good = authority.Sign("CN=alice", TestAuthority.ForClients);
        Assert.Equal((HttpStatusCode.NotFound, "pod does not exist"),
            await AskAsync(authority, good, "/exec/default/web/a?output=1&command=" + new string('x', 60_000)));
    }

    private static async Task<(HttpStatusCode Code, string Text)> AskAsync(TestAuthority authority, X509Certificate2 certificate,
        string path)
    {
        string file = Path.GetTempFileName();
        await File.WriteAllTextAsync(file, authority.Pem);
        await using KubeletFixture kubelet = new(
            change: o => o with { Address = "127.0.0.1", Port = 0, ClientCaFile = file, AuthorizationMode = "AlwaysAllow" });
        await using KubeletServer server = new(kubelet.Services.Options, kubelet.Services, kubelet.Cri, kubelet.Agent, TimeProvider.System,
            kubelet.Log);
        int port = await server.StartAsync(TestContext.Current.CancellationToken);
        using SocketsHttpHandler handler = new();
#pragma warning disable CA5359 // The test is not about the kubelet's serving certificate.
        handler.SslOptions.RemoteCertificateValidationCallback = static (_, _, _, _) => true;
#pragma warning restore CA5359
        handler.SslOptions.LocalCertificateSelectionCallback = (_, _, _, _, _) => certificate;
        using HttpClient client = new(handler);
        using HttpResponseMessage answer = await client.GetAsync($"https://127.0.0.1:{port}{path}", TestContext.Current.CancellationToken);
        File.Delete(file);
        return (answer.StatusCode, await answer.Content.ReadAsStringAsync());
    }
}
