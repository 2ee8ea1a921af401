using System.Diagnostics;
using System.Net;
using System.Net.Sockets;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using Kapell.Client;

namespace Kapell.TestingBench;

/// <summary>
/// An etcd and a kube-apiserver with the flags that controller-runtime's envtest gives them, on loopback addresses only. Both are killed
/// at the end, so the time of envtest's graceful stop is not counted.
/// </summary>
internal sealed class UpstreamCluster(string assets) : IDisposable
{
    private readonly DirectoryInfo _folder = Directory.CreateTempSubdirectory("kapell-envtest-");
    private readonly List<Process> _programs = [];
    private volatile string _lastLine = "";

    public async Task<KubeClient> StartAsync()
    {
        using CancellationTokenSource late = new(TimeSpan.FromMinutes(5));
        int[] ports = FreePorts(3);
        string store = $"http://127.0.0.1:{ports[0]}", api = $"https://127.0.0.1:{ports[2]}";
        string certificateFile = Path.Combine(_folder.FullName, "apiserver.crt"), keyFile = Path.Combine(_folder.FullName, "apiserver.key");
        X509Certificate2 certificate = WriteCertificate(certificateFile, keyFile);
        Start("etcd", $"--data-dir={_folder.FullName}/etcd", $"--listen-client-urls={store}", $"--advertise-client-urls={store}",
            $"--listen-peer-urls=http://127.0.0.1:{ports[1]}", "--unsafe-no-fsync=true");
        using (KubeClient etcd = new(new RestConfig { Server = new Uri(store) }, TimeProvider.System))
        {
            await OperatorTests.UntilAsync(() => AnswersAsync(etcd, "/health", late.Token), late.Token);
        }

        Start("kube-apiserver", "--allow-privileged=true", "--authorization-mode=RBAC", "--bind-address=127.0.0.1",
            "--advertise-address=127.0.0.1", "--endpoint-reconciler-type=none", $"--cert-dir={_folder.FullName}",
            $"--client-ca-file={certificateFile}", "--disable-admission-plugins=ServiceAccount", $"--etcd-servers={store}",
            $"--secure-port={ports[2]}", $"--service-account-issuer={api}/", $"--service-account-key-file={certificateFile}",
            $"--service-account-signing-key-file={keyFile}", "--service-cluster-ip-range=10.0.0.0/24");
        KubeClient client = new(new RestConfig { Server = new Uri(api), Authorities = [certificate], ClientCertificate = certificate },
            TimeProvider.System);
        await OperatorTests.UntilAsync(() => AnswersAsync(client, "/healthz", late.Token), late.Token);
        return client;
    }

    /// <summary>The CPU time and peak resident memory of both programs so far.</summary>
    public (TimeSpan Cpu, long Bytes) Usage()
    {
        _programs.ForEach(static p => p.Refresh());
        return (TimeSpan.FromTicks(_programs.Sum(static p => p.TotalProcessorTime.Ticks)), _programs.Sum(static p => p.PeakWorkingSet64));
    }

    public void Dispose()
    {
        foreach (Process program in Enumerable.Reverse(_programs))
        {
            program.Kill();
            program.WaitForExit();
            program.Dispose();
        }

        _folder.Delete(recursive: true);
    }

    /// <summary>Writes one self-signed certificate that serves for TLS, for the administrator and for signing tokens.</summary>
    private static X509Certificate2 WriteCertificate(string certificateFile, string keyFile)
    {
        using ECDsa key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        CertificateRequest request = new("O=system:masters, CN=admin", key, HashAlgorithmName.SHA256);
        SubjectAlternativeNameBuilder names = new();
        names.AddIpAddress(IPAddress.Loopback);
        request.CertificateExtensions.Add(names.Build());
        request.CertificateExtensions.Add(new X509BasicConstraintsExtension(true, false, 0, true));
        X509Certificate2 certificate = request.CreateSelfSigned(DateTimeOffset.UtcNow.AddHours(-1), DateTimeOffset.UtcNow.AddDays(1));
        File.WriteAllText(certificateFile, certificate.ExportCertificatePem());
        File.WriteAllText(keyFile, key.ExportECPrivateKeyPem());
        return certificate;
    }

    private static int[] FreePorts(int count)
    {
        List<TcpListener> listeners = [.. Enumerable.Range(0, count).Select(static _ => new TcpListener(IPAddress.Loopback, 0))];
        listeners.ForEach(static l => l.Start());
        int[] ports = [.. listeners.Select(static l => ((IPEndPoint)l.LocalEndpoint).Port)];
        listeners.ForEach(static l => l.Dispose());
        return ports;
    }

    private async Task<bool> AnswersAsync(KubeClient client, string path, CancellationToken cancellation)
    {
        if (_programs.Find(static p => p.HasExited) is { } ended)
        {
            throw new InvalidOperationException($"{ended.StartInfo.FileName} ended with {ended.ExitCode}: {_lastLine}");
        }

        try
        {
            using HttpRequestMessage request = new(HttpMethod.Get, path);
            using HttpResponseMessage answer = await client.SendAsync(request, cancellation);
            if (answer.IsSuccessStatusCode)
            {
                return true;
            }
        }
        catch (HttpRequestException e) when (e.HttpRequestError == HttpRequestError.ConnectionError)
        {
            // The program does not listen yet.
        }

        await Task.Delay(80, cancellation); // With the caller's pause this is envtest's interval of 100 ms.
        return false;
    }

    private void Start(string program, params string[] arguments)
    {
        Process process = Process.Start(new ProcessStartInfo(Path.Combine(assets, program), arguments) { RedirectStandardError = true })!;
        _programs.Add(process);
        process.ErrorDataReceived += (_, line) => _lastLine = line.Data ?? _lastLine;
        process.BeginErrorReadLine();
    }
}
