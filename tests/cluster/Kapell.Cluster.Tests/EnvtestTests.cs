using System.Diagnostics;
using System.Net;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text.RegularExpressions;
using Kapell.Cluster.Pki;
using Kapell.Component.Pki;
using Kapell.Machines;
using Kapell.Node.Runtime;
using Kapell.Storage;
using Kapell.Testing;
using Xunit;
using Wait = Kapell.TestKit.Wait;

namespace Kapell.Cluster.Tests;

/// <summary>
/// Imitates how controller-runtime's envtest uses the programs in KUBEBUILDER_ASSETS: it searches their help for flags, starts them with
/// those flags and certificates, polls their health, authenticates users by certificate, and stops them with SIGTERM.
/// </summary>
public sealed partial class EnvtestTests : IDisposable
{
    private static readonly CancellationToken None = TestContext.Current.CancellationToken;
    private readonly DirectoryInfo _folder = Directory.CreateTempSubdirectory("kapell-envtest-");
    private readonly Ports _ports = new(3);
    private readonly List<Process> _started = [];

    public void Dispose()
    {
        foreach (Process process in _started)
        {
            process.Kill();
            process.Dispose();
        }

        _ports.Dispose();
        _folder.Delete(recursive: true);
    }

    [Fact]
    public async Task Envtest_finds_starts_and_stops_its_programs()
    {
        await RunAsync(Path.Combine(AppContext.BaseDirectory, "kapell"), "envtest-assets", Asset(""));
        Assert.Matches(NoFsync(), await RunAsync(Asset("etcd"), "--help"));
        Assert.DoesNotMatch(InsecurePort(), await RunAsync(Asset("kube-apiserver"), "--help"));
        string certs = _folder.CreateSubdirectory("certs").FullName, store = $"http://127.0.0.1:{_ports.Numbers[0]}",
            api = $"https://127.0.0.1:{_ports.Numbers[2]}";
        using CertificateAuthority server = Authority(), signer = Authority(), clients = Authority();
        (string certificate, string key) = server.Issue(new("localhost", [], CertificateUse.Server, ["localhost", "127.0.0.1"]));
        foreach ((string name, string content) in new[]
        {
            ("apiserver.crt", certificate), ("apiserver.key", key), ("client-cert-auth-ca.crt", clients.Certificate.ExportCertificatePem()),
            ("sa-signer.crt", signer.Certificate.ExportCertificatePem()), ("sa-signer.key", signer.KeyPem),
        })
        {
            await File.WriteAllTextAsync(Path.Combine(certs, name), content, None);
        }

        Process etcd = Start("etcd",
            $"--advertise-client-urls={store}", $"--data-dir={_folder.CreateSubdirectory("etcd").FullName}",
            $"--listen-client-urls={store}",
            $"--listen-peer-urls=http://127.0.0.1:{_ports.Numbers[1]}", "--unsafe-no-fsync=true");
        await HealthyAsync(etcd, store + "/health");
        Process apiserver = Start("kube-apiserver",
            "--allow-privileged=true", "--authorization-mode=RBAC", "--bind-address=127.0.0.1", $"--cert-dir={certs}",
            $"--client-ca-file={certs}/client-cert-auth-ca.crt",
            "--disable-admission-plugins=ServiceAccount", $"--etcd-servers={store}", $"--secure-port={_ports.Numbers[2]}",
            $"--service-account-issuer={api}/",
            $"--service-account-key-file={certs}/sa-signer.crt", $"--service-account-signing-key-file={certs}/sa-signer.key",
            "--service-cluster-ip-range=10.0.0.0/24");
        await HealthyAsync(apiserver, api + "/healthz");
        using HttpClient admin = Client(clients, "admin", "system:masters"), jane = Client(clients, "jane", "dev");
        await HealthyAsync(apiserver, api + "/api/v1/namespaces/default", admin);
        Assert.Equal(HttpStatusCode.Forbidden, (await jane.GetAsync(new Uri(api + "/api/v1/namespaces/default"), None)).StatusCode);
        foreach (Process process in (Process[])[apiserver, etcd])
        {
            Assert.True(Signals.Send(process.Id, Signals.Terminate));
            await process.WaitForExitAsync(None);
            Assert.Equal(0, process.ExitCode);
        }
    }

    [GeneratedRegex(@"(?m)^\s*--unsafe-no-fsync\b")]
    private static partial Regex NoFsync();

    [GeneratedRegex(@"(?m)^\s*--insecure-port\b")]
    private static partial Regex InsecurePort();

    private static CertificateAuthority Authority() =>
        CertificateAuthority.Create("envtest-environment", ECDsa.Create(ECCurve.NamedCurves.nistP256), TimeProvider.System);

    private static HttpClient Client(CertificateAuthority clients, string user, string group)
    {
        (string certificate, string key) = clients.Issue(new(user, [group], CertificateUse.Client, []));
        HttpClientHandler handler = Trusting();
        handler.ClientCertificates.Add(X509Certificate2.CreateFromPem(certificate, key));
        return new HttpClient(handler);
    }

#pragma warning disable CA5400 // envtest does not verify the certificate either.
    private static HttpClientHandler Trusting() =>
        new() { ServerCertificateCustomValidationCallback = HttpClientHandler.DangerousAcceptAnyServerCertificateValidator };
#pragma warning restore CA5400

    private static async Task<string> RunAsync(string program, params string[] arguments)
    {
        ProcessResult result = await HostProcess.RunAsync(program, arguments, None);
        Assert.True(result.ExitCode == 0, result.Error);
        return result.Output + result.Error;
    }

    private static async Task HealthyAsync(Process process, string address, HttpClient? client = null)
    {
        using HttpClient anybody = new(Trusting());
        await Wait.UntilAsync(IsHealthyAsync, what: address);

        async Task<bool> IsHealthyAsync()
        {
            Assert.False(process.HasExited);
            try
            {
                using HttpResponseMessage answer = await (client ?? anybody).GetAsync(new Uri(address), None);
                return answer.StatusCode == HttpStatusCode.OK;
            }
            catch (HttpRequestException)
            {
                // The program is not listening yet.
                return false;
            }
        }
    }

    private string Asset(string name) => Path.Combine(_folder.FullName, "assets", name);

    private Process Start(string program, params string[] arguments)
    {
        Process process = Process.Start(
            new ProcessStartInfo(Asset(program), arguments) { RedirectStandardOutput = true, RedirectStandardError = true })!;
        _started.Add(process);
        process.BeginOutputReadLine();
        process.BeginErrorReadLine();
        return process;
    }
}
