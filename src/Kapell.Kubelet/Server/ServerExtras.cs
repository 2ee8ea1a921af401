using Kapell.Component.Ports;
using Kapell.Kubelet.Certificates;

namespace Kapell.Kubelet.Server;

/// <summary>What the kubelet's port gets from the command beside the options; each part may be missing.</summary>
/// <param name="Pages"><c>/configz</c>, <c>/flagz</c> and <c>/statusz</c>.</param>
/// <param name="Serving">Has the certificate that the cluster signed for the port; until it has one, handshakes fail.</param>
internal sealed record ServerExtras(ComponentPages? Pages = null, CertificateRotation? Serving = null, CertificateRotation? Client = null);
