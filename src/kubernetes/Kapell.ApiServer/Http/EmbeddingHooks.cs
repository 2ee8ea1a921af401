using Kapell.ApiServer.Subresources;
using Kapell.Base;

namespace Kapell.ApiServer.Http;

/// <summary>The settings without a flag, for a process that runs the API server as a hosted control plane.</summary>
internal sealed class EmbeddingHooks
{
    /// <summary>Opens the connections to OIDC issuers, and to nothing else.</summary>
    public Func<SocketsHttpConnectionContext, CancellationToken, ValueTask<Stream>>? ConnectToIssuer { get; init; }

    /// <summary>Returns the reason why a valid client certificate is refused, or null.</summary>
    public Func<CertificateSubject, string?>? RevocationOf { get; init; }

    /// <summary>Returns the token that closes the connections of a client certificate, and so its watches and streams.</summary>
    public Func<CertificateSubject, CancellationToken>? WhenRevoked { get; init; }

    /// <summary>The server's way to nodes, pods and Services. The server sets it when it starts.</summary>
    public IBackendNetwork? Network { get; set; }
}
