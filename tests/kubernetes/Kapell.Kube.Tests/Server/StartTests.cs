using System.Globalization;
using System.Net;
using System.Net.Sockets;
using System.Security.Cryptography.X509Certificates;
using Kapell.ApiServer;
using Kapell.ApiServer.Http;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;
using Microsoft.Extensions.Time.Testing;
using Xunit;

namespace Kapell.Kube.Tests.Server;

/// <summary>Tests the API server command's startup errors and the certificates of its port.</summary>
public sealed class StartTests : IDisposable
{
    private const string NoAuthority = "this server was started without a CA for such certificates";
    private readonly DirectoryInfo _folder = Directory.CreateTempSubdirectory("kapell-start");
    private readonly FakeTimeProvider _time = new(new DateTimeOffset(2026, 1, 2, 3, 4, 5, TimeSpan.Zero));
    private readonly LogLines _log = new();

    public void Dispose()
    {
        _log.Dispose();
        _folder.Delete(recursive: true);
    }

    [Fact]
    public async Task The_command_says_why_it_cannot_serve()
    {
        // The test holds the port, so the command can neither listen nor reach another process's store.
        using TcpListener holder = new(IPAddress.Loopback, 0);
        holder.Start();
        string port = ((IPEndPoint)holder.LocalEndpoint).Port.ToString(CultureInfo.InvariantCulture), certs = PathOf("certs");
        string[] usual = [$"--etcd-servers=http://127.0.0.1:{port}", "--bind-address=127.0.0.1", "--secure-port=" + port, "--cert-dir="];
        Assert.Equal("--etcd-servers must be specified; see --help", await RefusalAsync());
        Assert.Equal("no serving certificate: give --tls-cert-file and --tls-private-key-file, or --cert-dir for a self-signed one; "
            + "check the files and addresses given on the command line", await RefusalAsync(usual));
        Assert.EndsWith("none'; check the files given on the command line",
            await RefusalAsync([.. usual, "--client-ca-file=" + PathOf("none")]), StringComparison.Ordinal);
        Assert.Equal($"address 127.0.0.1:{port} is in use: stop the program that has it, or choose another --secure-port",
            await RefusalAsync([.. usual, "--cert-dir=" + certs, "--advertise-address=192.0.2.1"]));

        using X509Certificate2 made = X509Certificate2.CreateFromPemFile(certs + "/apiserver.crt", certs + "/apiserver.key");
        X509SubjectAlternativeNameExtension names = made.Extensions.OfType<X509SubjectAlternativeNameExtension>().Single();
        X509BasicConstraintsExtension basic = made.Extensions.OfType<X509BasicConstraintsExtension>().Single();
        Assert.Equal("CN=kube-apiserver localhost kubernetes kubernetes.default kubernetes.default.svc "
            + "kubernetes.default.svc.cluster.local 127.0.0.1 192.0.2.1",
            $"{made.Subject} {string.Join(' ', names.EnumerateDnsNames())} {string.Join(' ', names.EnumerateIPAddresses())}");
        Assert.Equal((true, false, true), (basic.CertificateAuthority, basic.HasPathLengthConstraint, basic.Critical));
        Assert.Equal((_time.GetUtcNow().AddHours(-1), _time.GetUtcNow().AddYears(1)),
            (new DateTimeOffset(made.NotBefore), new DateTimeOffset(made.NotAfter)));

        await RefusalAsync([.. usual, "--cert-dir=" + certs]);
        Assert.Equal(made.ExportCertificatePem(), await File.ReadAllTextAsync(certs + "/apiserver.crt", CancellationToken.None));
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void A_bad_client_certificate_is_logged_every_ten_minutes(bool ofUsers)
    {
        using TestAuthority ours = new("ours", _time.GetUtcNow()), strangers = new("strangers", _time.GetUtcNow());
        using X509Certificate2 good = ours.Sign("CN=good", TestAuthority.ForClients);
        using X509Certificate2 bad = strangers.Sign("CN=bad", TestAuthority.ForClients);
        File.WriteAllText(PathOf("ca"), ours.Pem);
        ServerOptions none = new() { EtcdServers = [] };
        ClientCertificates judge = new(ofUsers ? none with { ClientCaFile = PathOf("ca") }
            : none with { RequestHeaderClientCaFile = PathOf("ca") }, _time, _log);
        Assert.Equal((true, false), (judge.Wanted, new ClientCertificates(none, _time, _log).Wanted));
        Assert.Equal(new CallerCertificate(good, ofUsers ? null : NoAuthority, ofUsers ? NoAuthority : null), judge.Judge(good, null));
        foreach ((int seconds, int lines) in ((int, int)[])[(0, 1), (599, 1), (1, 2), (1, 2)])
        {
            _time.Advance(TimeSpan.FromSeconds(seconds));
            judge.Judge(bad, null);
            Assert.Equal(lines, _log.Lines.Count(static l => l.Contains("none of the authorities", StringComparison.Ordinal)));
        }

        Assert.Equal(2, _log.Lines.Count);
    }

    [Fact]
    public void The_web_framework_logs_only_warnings_and_worse()
    {
        using LoggerFactory all = new();
        using QuietLogs quiet = new(all);
        quiet.AddProvider(_log);
        foreach (LogLevel level in (LogLevel[])[LogLevel.Information, LogLevel.Warning, LogLevel.Error])
        {
            quiet.CreateLogger("web").Log(level, default, level, null, static (l, _) => l.ToString());
        }

        Assert.Equal(["Warning", "Error"], _log.Lines);
    }

    private string PathOf(string name) => Path.Combine(_folder.FullName, name);

    private async Task<string> RefusalAsync(params string[] args)
    {
        using StringWriter output = new();
        Assert.Equal(1, await ApiServerCommand.RunAsync(args, _time, 1, NullLoggerFactory.Instance, output, new CancellationToken(true)));
        Assert.StartsWith("kube-apiserver: ", output.ToString(), StringComparison.Ordinal);
        return output.ToString()["kube-apiserver: ".Length..].TrimEnd();
    }
}
