using Kapell.Component.Ports;
using Kapell.Kubelet.Certificates;

namespace Kapell.Kubelet.Server;

/// <summary>Optional dependencies of the kubelet's server, supplied by the command.</summary>
/// <param name="Pages"><c>/configz</c>, <c>/flagz</c> and <c>/statusz</c>.</param>
/// <param name="Serving">The rotation of the serving certificate. TLS handshakes fail until the first one is issued.</param>
internal sealed record ServerExtras(ComponentPages? Pages = null, CertificateRotation? Serving = null, CertificateRotation? Client = null);
