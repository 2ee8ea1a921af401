using System.Net;

namespace Kapell.Traffic.Ingress;

/// <summary>The surroundings of an ingress in a hosted control plane, which may neither open a socket nor look up a name.</summary>
/// <param name="Dial">Connects to a pod or Service through its node's tunnel.</param>
/// <param name="HttpsPort">The port that clients use, for redirects.</param>
/// <param name="WhyNotRouted">The reason why no request for a host arrives; null if they do.</param>
internal sealed record IngressTunnel(
    Func<IPEndPoint, CancellationToken, Task<Stream>> Dial, int HttpsPort, Func<string, string?> WhyNotRouted);
