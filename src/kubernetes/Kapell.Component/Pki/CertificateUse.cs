namespace Kapell.Component.Pki;

/// <summary>
/// The extended key usage of a certificate. Usages are separate, so that a serving certificate cannot authenticate a client.
/// </summary>
[Flags]
internal enum CertificateUse
{
    Server = 1,
    Client = 2,

    /// <summary>An etcd peer uses one certificate as both server and client.</summary>
    Peer = Server | Client,
}
