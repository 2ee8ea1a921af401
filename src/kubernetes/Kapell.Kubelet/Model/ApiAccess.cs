namespace Kapell.Kubelet.Model;

/// <summary>How the kubelet reaches the API server, and where its client certificate comes from.</summary>
internal sealed record ApiAccess
{
    /// <summary>The kubeconfig's path; empty in standalone mode, where only static pods run.</summary>
    public string Kubeconfig { get; init; } = "";

    public string BootstrapKubeconfig { get; init; } = "";

    public bool RotatesCertificate { get; init; }

    public string CertificateDir { get; init; } = "";

    /// <summary>The client's rate limit in requests per second; 0 for none.</summary>
    public int Qps { get; init; }

    public int Burst { get; init; } = 100;
}
