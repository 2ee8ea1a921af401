using System.Net;
using System.Text.RegularExpressions;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;
using Microsoft.Extensions.DependencyInjection;
using Yarp.ReverseProxy.Forwarder;

namespace Kapell.Network.Ingress;

/// <summary>
/// Forwards requests to their backend's endpoints round-robin. A request without a body is retried if an endpoint is unreachable.
/// </summary>
internal sealed class IngressForwarder : IDisposable
{
    private const int TriesMax = 3;
    private static readonly TimeSpan RequestIdleTimeout = TimeSpan.FromMinutes(5), StreamIdleTimeout = TimeSpan.FromDays(1);
    private static readonly UriCreationOptions Verbatim = new() { DangerousDisablePathAndQueryCanonicalization = true };
    private readonly ServiceProvider _yarp = new ServiceCollection().AddLogging().AddHttpForwarder().BuildServiceProvider();
    private readonly IHttpForwarder _forwarder;
    private readonly BackendClients _clients;
    private readonly IngressGate _gate;
    private readonly Func<IngressTable> _table;
    private uint _turn;

    public IngressForwarder(BackendClients clients, IngressGate gate, Func<IngressTable> table)
    {
        (_clients, _gate, _table) = (clients, gate, table);
        _forwarder = _yarp.GetRequiredService<IHttpForwarder>();
    }

    public async Task HandleAsync(HttpContext context)
    {
        SentTarget sent = SentTarget.Of(context);
        IngressBackend? backend = _table().Find(context.Request.Host.Host, context.Request.Path.Value ?? "/", sent.Path);
        SentTarget target = backend?.Tuning.Rewrite(sent, Captures(backend.Pattern, context, sent)) ?? sent;

        // Backends end a path at # or skip blanks in it, and .. would leave the prefix of a rewrite: each could pass another rule's guard.
        bool isAmbiguous = sent.Path.Any(static c => c is '#' or <= ' ')
            || (backend?.Tuning.RewriteTarget is not null
                && GuardedRoute.Normal(target.Path, resolvesDots: false).Split('/').Contains(".."));
        if ((isAmbiguous ? (StatusCodes.Status400BadRequest, "this path has a #, a blank, or a .. that cannot be passed on")
            : await AnswerAsync(context, backend)) is not (int code, string text))
        {
            await ForwardAsync(context, backend!, target);
            return;
        }

        context.Response.StatusCode = code;
        if (text.Length > 0)
        {
            context.Response.ContentType = "text/plain; charset=utf-8";
            await context.Response.WriteAsync(text + "\n", context.RequestAborted);
        }
    }

    public void Dispose() => _yarp.Dispose();

    // The groups keep the client's escapes, unless only the normalized path matches.
    private static Match? Captures(Regex? pattern, HttpContext context, SentTarget sent) => pattern is null ? null
        : !GuardedRoute.HasDotSegments(sent.Path) && pattern.Match(sent.Path) is { Success: true } match ? match
        : pattern.Match(context.Request.Path.ToUriComponent());

    /// <returns>The status and text with which the ingress itself answers; null if the request goes to the backend.</returns>
    private async ValueTask<(int Code, string Text)?> AnswerAsync(HttpContext context, IngressBackend? backend)
    {
        if (backend is null)
        {
            return (StatusCodes.Status404NotFound, "no ingress has a rule for this host and path");
        }

        IngressTuning tuning = backend.Tuning;
        if (tuning.Cors is { } cors)
        {
            context.Response.OnStarting(() =>
            {
                cors.Apply(context);
                return Task.CompletedTask;
            });
            if (CorsRules.IsPreflight(context.Request))
            {
                return (StatusCodes.Status204NoContent, ""); // before the guards, because a browser sends no login with it
            }
        }

        if (backend.Guards.Count > 0 && await _gate.RefusalAsync(context, backend.Guards) is { } refusal)
        {
            return refusal;
        }

        if (tuning.AppRoot is { } root && context.Request.Path == "/")
        {
            context.Response.Headers.Location = root;
            return (StatusCodes.Status302Found, "");
        }

        if (tuning.BodyBytesMax is { } max && context.Features.Get<IHttpMaxRequestBodySizeFeature>() is { IsReadOnly: false } limit)
        {
            limit.MaxRequestBodySize = max;
        }

        return context.Request.ContentLength > tuning.BodyBytesMax
            ? (StatusCodes.Status413PayloadTooLarge, $"this route takes at most {tuning.BodyBytesMax} bytes")
            : backend.Endpoints.Count == 0 ? (StatusCodes.Status503ServiceUnavailable, backend.WhyNone) : null;
    }

    private async Task ForwardAsync(HttpContext context, IngressBackend backend, SentTarget target)
    {
        (bool isTls, bool isHttp2) = backend.Transport;
        bool isUpgrade = context.Features.Get<IHttpUpgradeFeature>()?.IsUpgradableRequest == true
            || context.Features.Get<IHttpExtendedConnectFeature>()?.IsExtendedConnect == true;
        ForwarderRequestConfig config = new()
        {
            ActivityTimeout = backend.Tuning.IdleTimeout ?? (isUpgrade || isHttp2 ? StreamIdleTimeout : RequestIdleTimeout),
            Version = isHttp2 && !isUpgrade ? HttpVersion.Version20 : HttpVersion.Version11,
            VersionPolicy = HttpVersionPolicy.RequestVersionExact,
        };
        int count = backend.Endpoints.Count, stuck = backend.Tuning.Sticky?.Find(context.Request, backend.Endpoints) ?? -1;
        int first = stuck >= 0 ? stuck : (int)(Interlocked.Increment(ref _turn) % (uint)count);
        int tries = context.Features.Get<IHttpRequestBodyDetectionFeature>()?.CanHaveBody == false ? Math.Min(TriesMax, count) : 1;
        for (int i = 0; i < tries; i++)
        {
            EndPoint endpoint = backend.Endpoints[(first + i) % count];
            string server = $"{(isTls ? "https" : "http")}://{(endpoint is DnsEndPoint named ? $"{named.Host}:{named.Port}" : endpoint)}";
            string? cookie = stuck < 0 || i > 0 ? backend.Tuning.Sticky?.SetCookie(endpoint, context.Request.IsHttps) : null;
            context.Response.StatusCode = StatusCodes.Status200OK; // the forwarder refuses a response that an earlier try has set
            ForwarderError error = await _forwarder.SendAsync(context, server,
                endpoint is DnsEndPoint ? _clients.ExternalNames : _clients.Pods,
                config, new Transformer(target, backend.Tuning, cookie), context.RequestAborted);
            if (error != ForwarderError.Request || context.Response.HasStarted)
            {
                return;
            }
        }
    }

    private sealed class Transformer(SentTarget target, IngressTuning tuning, string? cookie) : HttpTransformer
    {
        public override async ValueTask TransformRequestAsync(HttpContext context, HttpRequestMessage request, string destinationPrefix,
            CancellationToken cancellation)
        {
            await base.TransformRequestAsync(context, request, destinationPrefix, cancellation);
            request.RequestUri = new Uri(destinationPrefix + target.Path + target.Query, Verbatim);
            ForwardedHeaders.Set(request, "Host", tuning.Host ?? (tuning.PassesHost ? context.Request.Host.Value : null));
            ForwardedHeaders.Set(context, request);
            if (tuning.ForwardedPrefix is { } prefix)
            {
                ForwardedHeaders.Set(request, "X-Forwarded-Prefix", prefix);
            }
        }

        public override async ValueTask<bool> TransformResponseAsync(HttpContext context, HttpResponseMessage? response,
            CancellationToken cancellation)
        {
            bool hasBody = await base.TransformResponseAsync(context, response, cancellation);
            if (cookie is not null && response is not null)
            {
                context.Response.Headers.Append("Set-Cookie", cookie);
            }

            return hasBody;
        }
    }
}
