using System.Globalization;
using System.Net.Security;
using System.Net.Sockets;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using Kapell.Client;
using Kapell.Cluster.DataFolder;
using Kapell.Machinery;

namespace Kapell.Cluster.Keys;

/// <summary>The expiry date of one certificate, for display.</summary>
/// <param name="Fault">Why the certificate cannot be read; empty if it can.</param>
internal sealed record CertificateFacts(string Machine, string Name, DateTime Until, string Fault);

/// <summary>Lists the certificates in this server's folder, and those that the other machines present in TLS handshakes.</summary>
internal sealed class CertificateList(ClusterLayout layout, TimeProvider time)
{
    private static readonly TimeSpan AnswersWithin = TimeSpan.FromSeconds(3);

    public IReadOnlyList<CertificateFacts> Own(string machine) => [.. Directory.GetFiles(layout.Pki, "*.crt")
        .Order(StringComparer.Ordinal).SelectMany(file => Read(machine, file))];

    /// <param name="servers">Names of the machines that have an API server and a member of the store.</param>
    public async Task<IReadOnlyList<CertificateFacts>> OthersAsync(KubeClient client, string machine, IReadOnlyList<string> servers,
        int securePort, int etcdPort, int peerPort, CancellationToken stopping)
    {
        KubeList nodes = await client.ListAsync(Resources.Nodes, "", stopping);
        List<Task<CertificateFacts>> asked = [];
        foreach (KubeObject node in nodes.Items.Where(n => n.Name != machine && n.Annotations.ContainsKey("kapell.io/machine")))
        {
            string address = node.Status.Items("addresses").FirstOrDefault(static a => a.Text("type") == "InternalIP").Text("address");
            int kubelet = (int)node.Status.Get("daemonEndpoints").Get("kubeletEndpoint").Long("Port");
            (string, int)[] ports = servers.Contains(node.Name)
                ? [("apiserver", securePort), ("etcd-server", etcdPort), ("etcd-peer", peerPort), ("kubelet", kubelet)]
                : [("kubelet", kubelet)];
            asked.AddRange(ports.Select(p => AskAsync(node.Name, p.Item1, address, p.Item2, stopping)));
        }

        return await Task.WhenAll(asked);
    }

    /// <summary>Reads the first certificate of a leaf's file, or all certificates of a CA's bundle.</summary>
    private static IEnumerable<CertificateFacts> Read(string machine, string file)
    {
        string name = Path.GetFileNameWithoutExtension(file);
        X509Certificate2Collection all = [];
        string fault = "";
        try
        {
            all.ImportFromPemFile(file);
        }
        catch (Exception e) when (e is CryptographicException or IOException or UnauthorizedAccessException)
        {
            fault = e.Message;
        }

        if (fault.Length > 0 || all.Count == 0)
        {
            return [new CertificateFacts(machine, name, default, fault.Length > 0 ? fault : "the file is empty")];
        }

        bool isAuthority = name.EndsWith("ca", StringComparison.Ordinal);
        return all.Take(isAuthority ? all.Count : 1).Select((c, i) => new CertificateFacts(machine,
            isAuthority ? $"{name} (authority{(i > 0 ? ", also accepted" : "")})" : name, c.NotAfter.ToUniversalTime(), ""));
    }

    /// <summary>Reads the expiry date of the certificate that a port presents, without verifying it.</summary>
    private async Task<CertificateFacts> AskAsync(string machine, string name, string address, int port, CancellationToken stopping)
    {
        DateTime? until = null;
        string fault = "it presented no certificate";
        using CancellationTokenSource patience = new(AnswersWithin, time);
        using CancellationTokenSource both = CancellationTokenSource.CreateLinkedTokenSource(patience.Token, stopping);
        try
        {
            using TcpClient connection = new();
            await connection.ConnectAsync(address, port, both.Token);
            await using SslStream stream = new(connection.GetStream());
            await stream.AuthenticateAsClientAsync(new SslClientAuthenticationOptions
            {
                TargetHost = address,
                RemoteCertificateValidationCallback = (_, shown, _, _) =>
                {
                    until = shown is X509Certificate2 certificate ? certificate.NotAfter.ToUniversalTime() : null;
                    return false; // abort the handshake: only the date is needed
                },
            }, both.Token);
        }
        catch (System.Security.Authentication.AuthenticationException)
        {
            // Expected: the callback aborts the handshake after it has read the certificate.
        }
        catch (Exception e) when (e is SocketException or IOException
            || (e is OperationCanceledException && !stopping.IsCancellationRequested))
        {
            fault = e is OperationCanceledException ? "no answer" : e.Message;
        }

        return until is { } date ? new CertificateFacts(machine, name, date, "") : new CertificateFacts(machine, name, default, fault);
    }

    public static string DateOf(CertificateFacts certificate) => certificate.Fault.Length > 0 ? certificate.Fault
        : certificate.Until.ToString("yyyy-MM-dd HH:mm'Z'", CultureInfo.InvariantCulture);
}
