using System.Net;
using System.Net.Security;
using System.Net.Sockets;
using System.Security.Cryptography.X509Certificates;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Client;
using Kapell.Component.Access;
using Kapell.Component.Ports;
using Kapell.Component.Settings;
using Kapell.Kube.Tests.Client;
using Kapell.Kube.Tests.Server;
using Kapell.TestKit;
using Microsoft.Extensions.Logging.Abstractions;
using Xunit;

namespace Kapell.Kube.Tests.Components;

/// <summary>Tests the flags of a component's secure port: SNI certificates, front proxies, and the lookup of client CAs.</summary>
public sealed class PortFlagTests : IDisposable
{
    private static readonly CancellationToken None = TestContext.Current.CancellationToken;
    private readonly string _folder = Directory.CreateTempSubdirectory("kapell-port-").FullName;
    private readonly TestAuthority _users = new("users", DateTimeOffset.UtcNow), _proxies = new("proxies", DateTimeOffset.UtcNow);
    private readonly FakeServer _server;
    private readonly KubeClient _api;
    private readonly int _port;

    public PortFlagTests()
    {
        // The fake API server publishes the client CA and denies every request, so the refusal names the authenticated user.
        _server = new FakeServer((request, _) => FakeServer.Json(request.Method == HttpMethod.Get
            ? new JsonObject { ["metadata"] = new JsonObject(), ["data"] = new JsonObject { ["client-ca-file"] = _users.Pem } }
                .ToJsonString()
            : """{"metadata":{},"status":{"allowed":false}}"""));
        _api = _server.Client(TimeProvider.System);
        _port = Ports.Next();
    }

    public void Dispose()
    {
        _api.Dispose();
        _server.Dispose();
        _users.Dispose();
        _proxies.Dispose();
        Directory.Delete(_folder, recursive: true);
    }

    [Theory]
    [InlineData("own.example", "CN=second")] // an explicit name wins over a name in an earlier certificate
    [InlineData("A.Wild.Example", "CN=first")]
    [InlineData("a.b.wild.example", "CN=usual")]
    [InlineData("first", "CN=first")]
    [InlineData("127.0.0.1", "CN=second")]
    public async Task The_SNI_name_chooses_the_certificate(string name, string subject)
    {
        (string cert, string key) = Pair("usual");
        ((string, string) first, (string, string) second) = (Pair("first", "own.example", "*.wild.example"), Pair("second"));
        await using SecurePort port = await StartAsync(null, $"--tls-cert-file={cert}", $"--tls-private-key-file={key}",
            $"--tls-sni-cert-key={first.Item1},{first.Item2}", $"--tls-sni-cert-key={second.Item1},{second.Item2}:own.example,127.0.0.1");
        Assert.Equal((subject, SslApplicationProtocol.Http2), await HandshakeAsync(name));
    }

    [Fact]
    public async Task A_port_may_be_shared_speak_only_http_1_and_keep_its_certificate_in_a_folder()
    {
        Assert.SkipUnless(OperatingSystem.IsLinux(), "SO_REUSEPORT differs between systems");
        string[] flags = ["--permit-port-sharing", "--disable-http2-serving", $"--cert-dir={_folder}"];
        Pair("kube-x");
        await using SecurePort one = await StartAsync(null, flags), two = await StartAsync(null, flags);
        Assert.Equal(("CN=kube-x", SslApplicationProtocol.Http11), await HandshakeAsync("a"));
    }

    [Theory]
    [InlineData("front", true, "403 forbidden: User \"carol\" cannot get path \"/flagz\"")]
    [InlineData("other", true, "403 forbidden: User \"system:anonymous\" cannot get path \"/flagz\"")]
    [InlineData("front", false, "403 forbidden: User \"front\" cannot get path \"/flagz\"")]
    public async Task Only_an_allowed_front_proxy_names_the_user_in_a_header(string name, bool isProxy, string answer)
    {
        await File.WriteAllTextAsync(Path.Combine(_folder, "users"), _users.Pem, None);
        await File.WriteAllTextAsync(Path.Combine(_folder, "proxies"), _proxies.Pem, None);
        await using SecurePort port = await StartAsync(null, $"--client-ca-file={_folder}/users",
            $"--requestheader-client-ca-file={_folder}/proxies", "--requestheader-allowed-names=front");
        using X509Certificate2 certificate = (isProxy ? _proxies : _users).Sign("CN=" + name, TestAuthority.ForClients);
        Assert.Equal(answer, await AskAsync(certificate));
    }

    [Fact]
    public async Task The_client_CA_is_looked_up_when_no_flag_names_it()
    {
        await using SecurePort port = await StartAsync(new DelegationOptions { LooksUp = true });
        using X509Certificate2 admin = _users.Sign("CN=admin, O=system:masters", TestAuthority.ForClients);
        string answer = await Wait.ForAsync(() => AskAsync(admin), static a => !a.Contains("system:anonymous", StringComparison.Ordinal));

        Assert.StartsWith("200 \nkube-x flagz", answer, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("--tls-sni-cert-key=a", "--tls-sni-cert-key: \"a\" is neither")]
    [InlineData("--tls-sni-cert-key=a,b:", "--tls-sni-cert-key: \"a,b:\" is neither")]
    [InlineData("--tls-sni-cert-key=missing,b", "--tls-sni-cert-key: missing with the key b: ")]
    [InlineData("--requestheader-client-ca-file=missing", "--requestheader-client-ca-file: ")]
    public async Task A_wrong_flag_is_named(string flag, string message) =>
        Assert.StartsWith(message, (await Assert.ThrowsAsync<FlagException>(() => StartAsync(null, flag))).Message,
            StringComparison.Ordinal);

    private (string Cert, string Key) Pair(string name, params string[] names) =>
        SelfSigned.KeepIn(_folder, name, name, [.. names, "localhost"], DateTimeOffset.UtcNow);

    private async Task<SecurePort> StartAsync(DelegationOptions? delegation, params string[] args)
    {
        FlagSet flags = new("kube-x", "");
        SecurePortFlags port = new(flags, 1);
        flags.Parse(["--bind-address=127.0.0.1", $"--secure-port={_port}", .. args]);
        SecurePortOptions options = port.Options(new ComponentPages("kube-x", flags, ReportedVersion.Own, [], TimeProvider.System))!;
        return (await SecurePort.StartAsync(options with { Delegation = delegation ?? options.Delegation }, _api, static () => null,
            TimeProvider.System, NullLogger.Instance, None))!;
    }

#pragma warning disable CA5359 // The port's certificates are self-signed.
    private async Task<(string Subject, SslApplicationProtocol Protocol)> HandshakeAsync(string name)
    {
        using TcpClient client = new();
        await client.ConnectAsync(IPAddress.Loopback, _port, None);
        await using SslStream tls = new(client.GetStream());
        await tls.AuthenticateAsClientAsync(new SslClientAuthenticationOptions
        {
            TargetHost = name, ApplicationProtocols = [SslApplicationProtocol.Http2, SslApplicationProtocol.Http11],
            RemoteCertificateValidationCallback = static (_, _, _, _) => true,
        }, None);
        return (tls.RemoteCertificate!.Subject, tls.NegotiatedApplicationProtocol);
    }

    private async Task<string> AskAsync(X509Certificate2 certificate)
    {
        using SocketsHttpHandler handler = new();
        handler.SslOptions.RemoteCertificateValidationCallback = static (_, _, _, _) => true;
        handler.SslOptions.LocalCertificateSelectionCallback = (_, _, _, _, _) => certificate;
        using HttpClient http = new(handler) { DefaultRequestHeaders = { { "X-Remote-User", "carol" } } };
        using HttpResponseMessage response = await http.GetAsync(new Uri($"https://127.0.0.1:{_port}/flagz"), None);
        return $"{(int)response.StatusCode} {await response.Content.ReadAsStringAsync(None)}";
    }
#pragma warning restore CA5359
}
