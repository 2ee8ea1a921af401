using System.Net;
using Microsoft.AspNetCore.Http;
using Yarp.ReverseProxy.Forwarder;

namespace Kapell.Network.Ingress;

/// <summary>
/// Forwards requests to their backend's endpoints round-robin. A request without a body is retried if an endpoint is unreachable.
/// </summary>
internal sealed class IngressForwarder(IHttpForwarder forwarder, IngressGate gate, Func<IngressTable> table) : IDisposable
{
    private const int TriesMax = 3;
    private static readonly ForwarderRequestConfig Config = new() { ActivityTimeout = TimeSpan.FromMinutes(5) };

    private readonly HttpMessageInvoker _client = new(new SocketsHttpHandler
    {
        UseProxy = false, AllowAutoRedirect = false, AutomaticDecompression = DecompressionMethods.None, UseCookies = false,
        EnableMultipleHttp2Connections = true,
        ConnectTimeout = TimeSpan.FromSeconds(5), PooledConnectionIdleTimeout = TimeSpan.FromSeconds(30),
    });

    private uint _turn;

    public async Task HandleAsync(HttpContext context)
    {
        if (table().Find(context.Request.Host.Host, context.Request.Path.Value ?? "/") is not { } backend)
        {
            await SayAsync(context, StatusCodes.Status404NotFound, "no ingress has a rule for this host and path");
            return;
        }

        if (backend.Guards.Count > 0 && await gate.RefusalAsync(context, backend.Guards) is (int code, string text))
        {
            await SayAsync(context, code, text);
            return;
        }

        if (backend.Endpoints.Count == 0)
        {
            await SayAsync(context, StatusCodes.Status503ServiceUnavailable, backend.WhyNone);
            return;
        }

        uint turn = Interlocked.Increment(ref _turn);
        bool mayRepeat = context.Request.ContentLength is null or 0 && context.Request.Headers.TransferEncoding.Count == 0;
        for (uint i = 0; ; i++)
        {
            IPEndPoint endpoint = backend.Endpoints[(int)((turn + i) % (uint)backend.Endpoints.Count)];
            ForwarderError error = await forwarder.SendAsync(context, $"http://{endpoint}", _client, Config, ForwardedHeaders.Instance,
                context.RequestAborted);
            if (error != ForwarderError.Request || context.Response.HasStarted || !mayRepeat
                || i + 1 >= Math.Min(TriesMax, backend.Endpoints.Count))
            {
                return;
            }

            context.Response.Clear();
        }
    }

    public void Dispose() => _client.Dispose();

    private static Task SayAsync(HttpContext context, int code, string text)
    {
        context.Response.StatusCode = code;
        context.Response.ContentType = "text/plain; charset=utf-8";
        return context.Response.WriteAsync(text + "\n", context.RequestAborted);
    }

    /// <summary>Keeps the Host header and sets X-Forwarded-* and X-Real-IP, overwriting any values that the client sent.</summary>
    private sealed class ForwardedHeaders : HttpTransformer
    {
        public static readonly ForwardedHeaders Instance = new();

        public override async ValueTask TransformRequestAsync(HttpContext context, HttpRequestMessage request, string destinationPrefix,
            CancellationToken cancellation)
        {
            await base.TransformRequestAsync(context, request, destinationPrefix, cancellation);
            request.Headers.Host = context.Request.Host.Value;
            Set(request, "X-Forwarded-For", context.Connection.RemoteIpAddress?.ToString());
            Set(request, "X-Real-IP", context.Connection.RemoteIpAddress?.ToString());
            Set(request, "X-Forwarded-Host", context.Request.Host.Value);
            Set(request, "X-Forwarded-Proto", context.Request.Scheme);
            Set(request, "X-Forwarded-Port", context.Connection.LocalPort.ToString(System.Globalization.CultureInfo.InvariantCulture));
        }

        private static void Set(HttpRequestMessage request, string name, string? value)
        {
            request.Headers.Remove(name);
            request.Headers.TryAddWithoutValidation(name, value);
        }
    }
}
