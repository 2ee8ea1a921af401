namespace Kapell.Client.Models;

/// <summary>The settings that all controllers of a host share.</summary>
public sealed class KubeOperatorOptions
{
    /// <summary>
    /// The operator's name as field manager, in events, and of its Lease, service account and roles. The default is the application's
    /// name in lower case.
    /// </summary>
    public string Name { get; set; } = "";

    /// <summary>The only namespace to watch. Empty, the default, watches all.</summary>
    public string Namespace { get; set; } = "";

    /// <summary>True reconciles in only one replica at a time, which holds a Lease in the namespace of the kubeconfig or pod.</summary>
    public bool LeaderElection { get; set; }

    /// <summary>How long a dead leader blocks the next one: at least 3 seconds, by default 15.</summary>
    public TimeSpan LeaseDuration { get; set; } = TimeSpan.FromSeconds(15);

    /// <summary>
    /// True applies the generated CustomResourceDefinitions at the start. A differing one of another field manager is not overwritten.
    /// </summary>
    public bool InstallDefinitions { get; set; }
}
