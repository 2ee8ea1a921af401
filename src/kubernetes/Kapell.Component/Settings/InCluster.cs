using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using Kapell.Client;

namespace Kapell.Component.Settings;

/// <summary>The in-cluster client configuration: the API server's address and the service account credentials of a pod.</summary>
/// <remarks>Kubernetes: k8s.io/client-go/rest InClusterConfig</remarks>
public static class InCluster
{
    private const string Folder = "/var/run/secrets/kubernetes.io/serviceaccount";

    /// <summary>True in a pod that has a service account token.</summary>
    public static bool IsAvailable => Host.Length > 0 && File.Exists(Path.Combine(Folder, "token"));

    private static string Host => Environment.GetEnvironmentVariable("KUBERNETES_SERVICE_HOST") ?? "";

    /// <summary>Builds the client configuration from the pod's environment variables and service account files.</summary>
    /// <exception cref="KubeconfigException">The cluster's CA certificate cannot be read.</exception>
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
