using System.Net.Security;

namespace Kapell.Transport.Tls;

/// <summary>
/// An HTTP handler that presents the current client certificate. After a renewal, new requests use new connections while old ones continue.
/// </summary>
/// <param name="certificate">Returns the current certificate; the same object until it is renewed.</param>
/// <param name="connect">Creates a handler that presents the given certificate.</param>
internal sealed class RenewingHandler(Func<SslStreamCertificateContext> certificate,
    Func<SslStreamCertificateContext, SocketsHttpHandler> connect) : HttpMessageHandler
{
    private readonly Lock _gate = new();
    private readonly List<HttpMessageInvoker> _all = []; // New requests use the last one. Renewals are rare, so the list stays short.
    private SslStreamCertificateContext? _shown;

    protected override Task<HttpResponseMessage> SendAsync(HttpRequestMessage request, CancellationToken cancellationToken) =>
        Newest().SendAsync(request, cancellationToken);

    protected override HttpResponseMessage Send(HttpRequestMessage request, CancellationToken cancellationToken) =>
        Newest().Send(request, cancellationToken);

    protected override void Dispose(bool disposing)
    {
        if (disposing)
        {
            lock (_gate)
            {
                _all.ForEach(static i => i.Dispose());
            }
        }

        base.Dispose(disposing);
    }

    private HttpMessageInvoker Newest()
    {
        SslStreamCertificateContext now = certificate();
        lock (_gate)
        {
            if (!ReferenceEquals(now, _shown))
            {
                _shown = now;
                _all.Add(new HttpMessageInvoker(connect(now)));
            }

            return _all[^1];
        }
    }
}
