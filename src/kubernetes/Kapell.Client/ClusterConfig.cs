using System.Security.Cryptography.X509Certificates;

namespace Kapell.Client;

/// <summary>Finds the cluster that a program should talk to, on a developer's machine and inside a pod.</summary>
public static class ClusterConfig
{
    private const string ServiceAccountFolder = "/var/run/secrets/kubernetes.io/serviceaccount";

    /// <summary>
    /// Loads the first configuration that exists: the files in <c>KUBECONFIG</c>, the pod's service account, or <c>~/.kube/config</c>.
    /// </summary>
    /// <exception cref="KubeconfigException">No configuration exists, or the one found is invalid.</exception>
    public static RestConfig Find() =>
        Find(Environment.GetEnvironmentVariable, ServiceAccountFolder, Environment.GetFolderPath(Environment.SpecialFolder.UserProfile));

    internal static RestConfig Find(Func<string, string?> variable, string serviceAccount, string home)
    {
        if (variable("KUBECONFIG") is { Length: > 0 } named)
        {
            return Kubeconfig.LoadAll(named.Split(Path.PathSeparator, StringSplitOptions.RemoveEmptyEntries)).ToRestConfig();
        }

        if (variable("KUBERNETES_SERVICE_HOST") is { Length: > 0 } host && variable("KUBERNETES_SERVICE_PORT") is { Length: > 0 } port)
        {
            return InPod(host.Contains(':') ? $"[{host}]:{port}" : $"{host}:{port}", serviceAccount);
        }

        string usual = Path.Combine(home, ".kube", "config");
        return File.Exists(usual) ? Kubeconfig.LoadRestConfig(usual)
            : throw new KubeconfigException($"no cluster is found: not running in a pod, and {usual} is missing; set KUBECONFIG");
    }

    private static RestConfig InPod(string address, string folder)
    {
        string token = Path.Combine(folder, "token");
        if (!File.Exists(token))
        {
            throw new KubeconfigException($"this pod has no {token}; switch automountServiceAccountToken on, or set KUBECONFIG");
        }

        X509Certificate2Collection authorities = [];
        authorities.ImportFromPemFile(Path.Combine(folder, "ca.crt"));
        return new RestConfig
        {
            Server = new Uri("https://" + address), Authorities = authorities, BearerTokenFile = token,
            Namespace = File.ReadAllText(Path.Combine(folder, "namespace")).Trim(),
        };
    }
}
