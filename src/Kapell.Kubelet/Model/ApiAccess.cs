namespace Kapell.Kubelet.Model;

/// <summary>How the kubelet reaches the API server, and where its client certificate comes from.</summary>
internal sealed record ApiAccess
{
    /// <summary>Empty: there is no API server, and only static pods run.</summary>
    public string Kubeconfig { get; init; } = "";

    public string BootstrapKubeconfig { get; init; } = "";

    public bool RotatesCertificate { get; init; }

    public string CertificateDir { get; init; } = "";

    /// <summary>0: no limit.</summary>
    public int Qps { get; init; }

    public int Burst { get; init; } = 100;
}
