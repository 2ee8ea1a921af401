using System.Net;
using System.Net.Security;
using System.Security.Cryptography.X509Certificates;
using Kapell.ApiServer;
using Kapell.ApiServer.Http;
using Kapell.TestKit;
using Microsoft.Extensions.Logging;

namespace Kapell.Kube.Tests.Server;

/// <summary>An API server on a loopback port, for tests that need real TLS and HTTP.</summary>
internal sealed class TestPort : IAsyncDisposable
{
    private readonly CancellationTokenSource _stopping = new();
    private readonly string _folder = Directory.CreateTempSubdirectory("kapell-port-").FullName;
    private readonly ApiServerHost _host;
    private readonly Task _running;

    private TestPort(TaskCompletionSource ready, Func<ServerOptions, ServerOptions>? change)
    {
        using X509Certificate2 own = Authority.Sign("CN=kube-apiserver", TestAuthority.ForServers);
        File.WriteAllText(FileOf("ca.crt"), Authority.Pem);
        File.WriteAllText(FileOf("proxy-ca.crt"), ProxyAuthority.Pem);
        File.WriteAllText(FileOf("own.crt"), own.ExportCertificatePem());
        File.WriteAllText(FileOf("own.key"), own.GetECDsaPrivateKey()!.ExportPkcs8PrivateKeyPem());
        File.WriteAllText(FileOf("tokens"), "admin,admin,1,\"system:masters\"\n");
        ServerOptions options = new()
        {
            EtcdServers = [], EtcdCompactionInterval = TimeSpan.Zero, BindAddress = "127.0.0.1", SecurePort = 0,
            AdvertiseAddress = "127.0.0.1",
            AuthorizationModes = ["RBAC"], ClientCaFile = FileOf("ca.crt"), TlsCertFile = FileOf("own.crt"),
            TlsPrivateKeyFile = FileOf("own.key"),
            TokenAuthFile = FileOf("tokens"), RequestHeaderClientCaFile = FileOf("proxy-ca.crt"),
            RequestHeaderUsernameHeaders = ["X-Remote-User"],
            RequestHeaderGroupHeaders = ["X-Remote-Group"],
        };
        _host = new ApiServerHost(change?.Invoke(options) ?? options, new MemoryEtcd(), Clock, 1, new LoggerFactory([Log]));
        _running = _host.RunAsync(ready.SetResult, _stopping.Token);
    }

    public TestAuthority Authority { get; } = new("ca", DateTimeOffset.UtcNow);

    public TestAuthority ProxyAuthority { get; } = new("proxy-ca", DateTimeOffset.UtcNow);

    public WrongClock Clock { get; } = new(TimeProvider.System);

    public LogLines Log { get; } = new();

    public Uri Address => new($"https://127.0.0.1:{_host.Port}");

    public static async Task<TestPort> StartAsync(Func<ServerOptions, ServerOptions>? change = null)
    {
        TaskCompletionSource ready = new(TaskCreationOptions.RunContinuationsAsynchronously);
        TestPort port = new(ready, change);
        await await Task.WhenAny(ready.Task, port._running);
        return port;
    }

    /// <summary>Returns a client with this client certificate, or without one.</summary>
    public HttpClient Client(X509Certificate2? certificate, Version? version = null, Action<SslClientAuthenticationOptions>? change = null)
    {
        SocketsHttpHandler handler = new();
        handler.SslOptions.CertificateChainPolicy = new X509ChainPolicy
        {
            TrustMode = X509ChainTrustMode.CustomRootTrust, CustomTrustStore = { X509Certificate2.CreateFromPem(Authority.Pem) },
            RevocationMode = X509RevocationMode.NoCheck,
        };
        if (certificate is not null)
        {
            handler.SslOptions.ClientCertificates = [certificate];
            handler.SslOptions.LocalCertificateSelectionCallback = (_, _, _, _, _) => certificate;
        }

        change?.Invoke(handler.SslOptions);
        return new HttpClient(handler)
        {
            BaseAddress = Address, DefaultRequestVersion = version ?? HttpVersion.Version11,
            DefaultVersionPolicy = HttpVersionPolicy.RequestVersionExact,
        };
    }

    public async ValueTask DisposeAsync()
    {
        await _stopping.CancelAsync();
        await _running;
        await _host.DisposeAsync();
        _stopping.Dispose();
        Authority.Dispose();
        ProxyAuthority.Dispose();
        Directory.Delete(_folder, recursive: true);
    }

    private string FileOf(string name) => Path.Combine(_folder, name);
}
