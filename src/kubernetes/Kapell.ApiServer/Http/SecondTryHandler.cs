using System.Net.Sockets;

namespace Kapell.ApiServer.Http;

/// <summary>
/// Retries a request once if the connection closes before the response starts: a server may close an idle keep-alive connection just as it
/// is reused. Use it only for idempotent requests.
/// </summary>
internal sealed class SecondTryHandler(HttpMessageHandler inner) : DelegatingHandler(inner)
{
    protected override async Task<HttpResponseMessage> SendAsync(HttpRequestMessage request, CancellationToken cancellationToken)
    {
        try
        {
            return await base.SendAsync(request, cancellationToken);
        }
        catch (HttpRequestException e) when (WasCut(e) && !cancellationToken.IsCancellationRequested)
        {
            return await base.SendAsync(request, cancellationToken);
        }
    }

    private static bool WasCut(HttpRequestException e) =>
        e.HttpRequestError == HttpRequestError.ResponseEnded
            || e.GetBaseException() is SocketException { SocketErrorCode: SocketError.ConnectionReset or SocketError.Shutdown };
}
