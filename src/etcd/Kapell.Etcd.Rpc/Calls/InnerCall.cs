using System.Security.Cryptography.X509Certificates;
using Grpc.Core;

namespace Kapell.Etcd.Rpc.Calls;

/// <summary>A call context that exposes the client's TLS certificate.</summary>
internal interface ICallerCertificate
{
    /// <summary>The client certificate, verified in the handshake; null without TLS or if the client sent none.</summary>
    X509Certificate2? ClientCertificate { get; }
}

/// <summary>
/// The context of an in-process call that one service makes to another on behalf of a client. It has the client's credentials but its own
/// cancellation token, so that cleanup can continue after the client disconnects.
/// </summary>
internal sealed class InnerCall(string method, Metadata headers, X509Certificate2? certificate, string peer, CancellationToken cancellation)
    : HandlerContext, ICallerCertificate
{
    public InnerCall(ServerCallContext outer, CancellationToken cancellation)
        : this(outer.Method, outer.RequestHeaders, (outer as ICallerCertificate)?.ClientCertificate, outer.Peer, cancellation)
    {
    }

    public X509Certificate2? ClientCertificate => certificate;

    protected override string MethodCore => method;

    protected override string HostCore => "";

    protected override string PeerCore => peer;

    protected override DateTime DeadlineCore => DateTime.MaxValue;

    protected override Metadata RequestHeadersCore => headers;

    protected override CancellationToken CancellationTokenCore => cancellation;

    protected override Task WriteResponseHeadersAsyncCore(Metadata responseHeaders) => Task.CompletedTask;
}
