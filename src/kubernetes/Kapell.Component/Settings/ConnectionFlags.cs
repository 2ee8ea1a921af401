using Kapell.Base;
using Kapell.Client;

namespace Kapell.Component.Settings;

/// <summary>The flags for a component's connection to the API server.</summary>
public sealed class ConnectionFlags
{
    private readonly FlagValue<string> _master;

    /// <summary>Registers the flags for the connection to the API server.</summary>
    /// <param name="burst">The default of <c>--kube-api-burst</c>: upstream's value for this component.</param>
    public ConnectionFlags(FlagSet flags, int burst)
    {
        Kubeconfig = flags.String("kubeconfig", "",
            "Path of the kubeconfig for the API server. In a pod, the service account is the default.");
        _master = flags.String("master", "", "URL of the API server, instead of the one in the kubeconfig.");
        Qps = flags.Double("kube-api-qps", 0, "Average requests per second to the API server; 0 for no limit.");
        Burst = flags.Int("kube-api-burst", burst, "Burst size allowed above --kube-api-qps.");
        flags.NoEffect("kube-api-content-type", "application/vnd.kubernetes.protobuf", "the client chooses its encoding itself");
    }

    /// <summary>The <c>--kubeconfig</c> flag.</summary>
    public FlagValue<string> Kubeconfig { get; }

    /// <summary>The <c>--kube-api-qps</c> flag: the average number of requests per second; 0 means no limit.</summary>
    public FlagValue<double> Qps { get; }

    /// <summary>The <c>--kube-api-burst</c> flag: the burst size of the client's rate limiter.</summary>
    public FlagValue<int> Burst { get; }

    /// <summary>True if <c>--master</c> or the in-cluster configuration names the API server.</summary>
    public bool NeedsNoKubeconfig => _master.Value.Length > 0 || InCluster.IsAvailable;

    /// <summary>Builds the client configuration, with the rate limit from the flags.</summary>
    /// <param name="kubeconfig">From the flag or a configuration file; may be empty if <see cref="NeedsNoKubeconfig"/>.</param>
    /// <exception cref="KubeconfigException">The file cannot be used.</exception>
    /// <exception cref="FlagException">The value of <c>--master</c> is not a URL.</exception>
    public RestConfig Load(string kubeconfig)
    {
        string master = _master.Value.Contains("://", StringComparison.Ordinal) ? _master.Value : "https://" + _master.Value;
        Uri? server = _master.Value.Length == 0 ? null
            : Uri.TryCreate(master, UriKind.Absolute, out Uri? url) && url.Scheme is "http" or "https" ? url
            : throw new FlagException($"--master: \"{_master.Value}\" is not a URL; write it as https://HOST:PORT");
        RestConfig config = kubeconfig.Length > 0 ? Client.Kubeconfig.LoadRestConfig(kubeconfig)
            : server is null ? InCluster.Load() : new RestConfig { Server = server };
        return config with { Server = server ?? config.Server, Qps = Math.Max(0, Qps.Value), Burst = Burst.Value };
    }
}
