namespace Kapell.Kubelet.Certificates;

/// <summary>An HTTP handler whose inner handler can be replaced while in use, for client certificate rotation.</summary>
internal sealed class SwitchingHandler : HttpMessageHandler
{
    private HttpMessageInvoker? _inner;

    /// <summary>Sends new requests through the given handler. Open watches continue on their old connection until they end.</summary>
    public void Use(HttpMessageHandler handler) => Interlocked.Exchange(ref _inner, new HttpMessageInvoker(handler))?.Dispose();

    protected override async Task<HttpResponseMessage> SendAsync(HttpRequestMessage request, CancellationToken cancellationToken)
    {
        HttpMessageInvoker inner = Volatile.Read(ref _inner)
            ?? throw new HttpRequestException("the kubelet waits for its first client certificate");
        try
        {
            return await inner.SendAsync(request, cancellationToken);
        }
        catch (ObjectDisposedException e) when (inner != Volatile.Read(ref _inner))
        {
            throw new HttpRequestException("the client certificate changed during the request", e);
        }
    }

    protected override void Dispose(bool disposing)
    {
        if (disposing)
        {
            _inner?.Dispose();
        }

        base.Dispose(disposing);
    }
}
