namespace Kapell.Client;

/// <summary>The version of Kubernetes whose API and behaviour this program has.</summary>
public static class KubernetesVersion
{
    /// <summary>The Kubernetes version that Kapell implements, without a build suffix.</summary>
    public const string Plain = "v1.35.0";

    /// <summary>As servers and nodes report it.</summary>
    public const string Reported = Plain + "+kapell";
}
