namespace Kapell.Client;

/// <summary>The Kubernetes version whose API and behaviour Kapell implements.</summary>
public static class KubernetesVersion
{
    /// <summary>The major and minor version of Kubernetes that Kapell implements.</summary>
    public const string MajorMinor = "1.37";

    /// <summary>The Kubernetes version that Kapell implements, without a build suffix.</summary>
    public const string Plain = $"v{MajorMinor}.0";

    /// <summary>The version that API servers and nodes report: <see cref="Plain"/> with Kapell's build suffix.</summary>
    public const string Reported = Plain + "+kapell";
}
