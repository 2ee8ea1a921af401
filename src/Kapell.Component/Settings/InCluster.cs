using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using Kapell.Client;

namespace Kapell.Component.Settings;

/// <summary>The API server and credentials that a pod gets from its kubelet (client-go: rest.InClusterConfig).</summary>
public static class InCluster
{
    private const string Folder = "/var/run/secrets/kubernetes.io/serviceaccount";

    /// <summary>True in a pod that has a service account token.</summary>
    public static bool IsAvailable => Host.Length > 0 && File.Exists(Path.Combine(Folder, "token"));

    private static string Host => Environment.GetEnvironmentVariable("KUBERNETES_SERVICE_HOST") ?? "";

    /// <exception cref="KubeconfigException">The cluster's authority cannot be read.</exception>
    public static RestConfig Load() => Load(Host, Environment.GetEnvironmentVariable("KUBERNETES_SERVICE_PORT") ?? "443", Folder);

    internal static RestConfig Load(string host, string port, string folder)
    {
        try
        {
            X509Certificate2Collection authorities = [];
            authorities.ImportFromPemFile(Path.Combine(folder, "ca.crt"));
            return new RestConfig
            {
                Server = new Uri($"https://{(host.Contains(':', StringComparison.Ordinal) ? $"[{host}]" : host)}:{port}"),
                Authorities = authorities, BearerTokenFile = Path.Combine(folder, "token"),
            };
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException or CryptographicException or UriFormatException)
        {
            throw new KubeconfigException($"the pod's service account cannot be used: {e.Message.TrimEnd('.')}; give --kubeconfig");
        }
    }
}
