using System.Net;
using System.Net.Http.Headers;
using Kapell.Traffic.Annotations;
using Kapell.Traffic.Gateways;
using Kapell.Traffic.Steps;
using Kapell.Transport.Polling;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;
using Microsoft.Extensions.DependencyInjection;
using Yarp.ReverseProxy.Forwarder;

namespace Kapell.Traffic.Ingress;

/// <summary>
/// Forwards requests to their backend's endpoints round-robin. A request without a body is retried if an endpoint is unreachable.
/// </summary>
internal sealed class IngressForwarder : IDisposable
{
    public const int TriesMax = 3;
    private static readonly TimeSpan RequestIdleTimeout = TimeSpan.FromMinutes(5), StreamIdleTimeout = TimeSpan.FromDays(1);
    private static readonly UriCreationOptions Verbatim = new() { DangerousDisablePathAndQueryCanonicalization = true };
    private static readonly Answer Ambiguous =
        new(StatusCodes.Status400BadRequest, "this path has a #, a blank, or a .. that cannot be passed on");

    private readonly ServiceProvider _yarp = new ServiceCollection().AddLogging().AddHttpForwarder().BuildServiceProvider();
    private readonly IHttpForwarder _forwarder;
    private readonly BackendClients _clients;
    private readonly IngressGate _gate;
    private readonly Func<IngressTable> _table;
    private readonly RequestMirror _mirror;
    private readonly TimeProvider _time;

    public IngressForwarder(BackendClients clients, IngressGate gate, Func<IngressTable> table, TimeProvider time)
    {
        (_clients, _gate, _table, _time, _mirror) = (clients, gate, table, time, new RequestMirror(clients, time));
        _forwarder = _yarp.GetRequiredService<IHttpForwarder>();
    }

    public async Task HandleAsync(HttpContext context)
    {
        ConnectionHeader.RemoveNamed(context.Request.Headers);
        IngressTable table = _table();
        if (table.HasPatterns(context.Request))
        {
            await PolledSockets.LeaveLoop();
        }

        SentTarget sent = SentTarget.Of(context);
        if (table.Find(context, sent) is not { } backend)
        {
            await WriteAsync(context, new Answer(StatusCodes.Status404NotFound, "no ingress has a rule for this host and path"));
            return;
        }

        if (backend.Tuning.Dialect == Dialect.Nginx)
        {
            RemoveUnderscored(context.Request.Headers);
        }

        SentTarget target = backend.TargetOf(context.Request, sent);
        Visit? visit = backend.Guards.Count > 0 ? new Visit(context, target, _gate) : null;
        bool isRewritten = backend.Tuning.RewriteTarget is not null || backend.Filters?.ChangesPath == true;

        // Backends end a path at # or skip blanks in it, and .. would leave the prefix of a rewrite: each could pass another rule's guard.
        bool isAmbiguous = sent.Path.Contains('#') || sent.Path.AsSpan().ContainsAnyInRange('\0', ' ') || (isRewritten && Climbs(target));
        if ((isAmbiguous ? Ambiguous : await AnswerAsync(context, backend, target, visit)) is { } answer)
        {
            await WriteAsync(context, answer);
            return;
        }

        target = visit?.Target ?? target;
        if (backend.Mirrors.Count == 0 || IsUpgrade(context))
        {
            await ForwardAsync(context, backend, target, visit);
            return;
        }

        await _mirror.AroundAsync(context, backend, new Transformer(target, backend, visit, null),
            () => ForwardAsync(context, backend, target, visit));
    }

    public void Dispose() => _yarp.Dispose();

    /// <summary>Removes what nginx drops: backends in the manner of CGI would read <c>X_Real_IP</c> as <c>X-Real-IP</c>.</summary>
    private static void RemoveUnderscored(IHeaderDictionary headers)
    {
        foreach (string name in headers.Keys.Where(static key => key.AsSpan().ContainsAny('_', '.')).ToArray())
        {
            headers.Remove(name);
        }
    }

    private static bool Climbs(SentTarget target) => GuardedRoute.Normal(target.Path, resolvesDots: false).Split('/').Contains("..");

    private static async Task WriteAsync(HttpContext context, Answer answer)
    {
        if (context.Response.HasStarted)
        {
            return; // A step has relayed another server's response.
        }

        context.Response.StatusCode = answer.Code;
        if (answer.Text.Length > 0)
        {
            context.Response.ContentType = "text/plain; charset=utf-8";
            await context.Response.WriteAsync(answer.Text + "\n", context.RequestAborted);
        }
    }

    private static bool IsUpgrade(HttpContext context) => context.Features.Get<IHttpUpgradeFeature>()?.IsUpgradableRequest == true
        || context.Features.Get<IHttpExtendedConnectFeature>()?.IsExtendedConnect == true;

    private static bool WasNotSent(HttpContext context) => context.GetForwarderErrorFeature()?.Exception
        is HttpRequestException { HttpRequestError: HttpRequestError.ConnectionError or HttpRequestError.SecureConnectionError };

    /// <summary>Changes the headers of the response, whether the backend or the ingress gives it.</summary>
    private static void ChangeResponse(HttpContext context, IngressBackend backend) => context.Response.OnStarting(() =>
    {
        backend.Tuning.Cors?.Apply(context);
        backend.Filters?.Cors?.Apply(context, CorsRules.IsPreflight(context.Request));
        backend.Filters?.ResponseHeaders.ForEach(change => change.Apply(context.Response.Headers));
        return Task.CompletedTask;
    });

    /// <returns>The status and text with which the ingress itself answers; null if the request goes to the backend.</returns>
    private async ValueTask<Answer?> AnswerAsync(HttpContext context, IngressBackend backend, SentTarget target, Visit? visit)
    {
        IngressTuning tuning = backend.Tuning;
        bool hasCors = tuning.Cors is not null || backend.Filters?.Cors is not null;
        if (hasCors || backend.Filters?.ResponseHeaders.Count > 0)
        {
            ChangeResponse(context, backend);
        }

        bool isOptionsOfNginx = tuning.Dialect == Dialect.Nginx && HttpMethods.IsOptions(context.Request.Method);
        if (hasCors && (isOptionsOfNginx || CorsRules.IsPreflight(context.Request)))
        {
            return new Answer(StatusCodes.Status204NoContent, ""); // before the guards, because a browser sends no login with it
        }

        if (visit is not null && await _gate.RefusalAsync(visit, backend) is { } refusal)
        {
            return refusal;
        }

        if (visit is not null && visit.Target != target && Climbs(visit.Target))
        {
            return Ambiguous;
        }

        if (tuning.RewriteTarget is { } rewrite && IngressTuning.IsUrl(rewrite))
        {
            context.Response.Headers.Location = target.ToString();
            return new Answer(StatusCodes.Status302Found, "");
        }

        if (backend.Filters is { RedirectCode: > 0 } redirect)
        {
            context.Response.Headers.Location = redirect.Location(context, target.ToString());
            return new Answer(redirect.RedirectCode, "");
        }

        if (tuning.AppRoot is { } root && context.Request.Path == "/")
        {
            context.Response.Headers.Location = root;
            return new Answer(StatusCodes.Status302Found, "");
        }

        if (tuning.BodyBytesMax is { } max && context.Features.Get<IHttpMaxRequestBodySizeFeature>() is { IsReadOnly: false } limit)
        {
            limit.MaxRequestBodySize = max;
        }

        if (context.Request.ContentLength > tuning.BodyBytesMax)
        {
            return new Answer(StatusCodes.Status413PayloadTooLarge, $"this route takes at most {tuning.BodyBytesMax} bytes");
        }

        return backend.Endpoints.Count == 0 ? new Answer(backend.Code, backend.WhyNone) : null;
    }

    private async Task ForwardAsync(HttpContext context, IngressBackend backend, SentTarget target, Visit? visit)
    {
        (bool isHttp2, bool isUpgrade) = (backend.Transport.IsHttp2, IsUpgrade(context));

        // YARP ends a request also when its client goes away.
        using CancellationTokenSource? late = backend.Rule?.Timeout is { } timeout && !isUpgrade ? new(timeout, _time) : null;
        ForwarderRequestConfig config = new()
        {
            ActivityTimeout = backend.Tuning.IdleTimeout
                ?? (isUpgrade || isHttp2 || late is not null ? StreamIdleTimeout : RequestIdleTimeout),
            Version = isHttp2 && !isUpgrade ? HttpVersion.Version20 : HttpVersion.Version11,
            VersionPolicy = HttpVersionPolicy.RequestVersionExact,
        };
        int count = backend.Endpoints.Count, stuck = backend.Tuning.Sticky?.Find(context.Request, backend.Endpoints) ?? -1;
        int first = stuck >= 0 ? stuck : backend.NextEndpoint(_table().Edition);
        bool hasNoBody = context.Features.Get<IHttpRequestBodyDetectionFeature>()?.CanHaveBody == false;
        bool isRepeatable = context.Request.Method is "GET" or "HEAD" or "OPTIONS" or "TRACE" or "CONNECT";
        if (hasNoBody && !isRepeatable)
        {
            context.Request.ContentLength = 0; // HttpClient repeats a request without content if the backend closes the connection.
        }

        for (int i = 0; i < (hasNoBody ? Math.Min(TriesMax, count) : 1); i++)
        {
            EndPoint endpoint = backend.Endpoints[(first + i) % count];
            string? cookie = stuck < 0 || i > 0 ? backend.Tuning.Sticky?.SetCookie(endpoint, context.Request.IsHttps) : null;
            context.Response.StatusCode = StatusCodes.Status200OK; // the forwarder refuses a response that an earlier try has set
            ForwarderError error = await _forwarder.SendAsync(context, backend.ServerOf(endpoint), _clients.For(backend, endpoint), config,
                new Transformer(target, backend, visit, cookie), late?.Token ?? CancellationToken.None);
            if (error != ForwarderError.None && late?.IsCancellationRequested == true && !context.Response.HasStarted)
            {
                context.Response.StatusCode = StatusCodes.Status504GatewayTimeout;
                return;
            }

            if (error != ForwarderError.Request || context.Response.HasStarted || !(isRepeatable || WasNotSent(context)))
            {
                return;
            }
        }
    }

    private sealed class Transformer(SentTarget target, IngressBackend backend, Visit? visit, string? cookie) : HttpTransformer
    {
        public override async ValueTask TransformRequestAsync(HttpContext context, HttpRequestMessage request, string destinationPrefix,
            CancellationToken cancellation)
        {
            await base.TransformRequestAsync(context, request, destinationPrefix, cancellation);
            IngressTuning tuning = backend.Tuning;
            request.RequestUri = new Uri(destinationPrefix + target.Path + target.Query, Verbatim);
            ForwardedHeaders.Set(request, "Host", tuning.Host ?? (tuning.PassesHost ? context.Request.Headers.Host.ToString() : null));
            ForwardedHeaders.Set(context, request);
            if (tuning.ForwardedPrefix is { } prefix)
            {
                ForwardedHeaders.Set(request, "X-Forwarded-Prefix", prefix);
            }

            foreach (HeaderChange change in visit?.Overrides ?? Enumerable.Empty<HeaderChange>())
            {
                change.Apply(request);
            }

            foreach (HeaderChange change in backend.Filters?.RequestHeaders ?? [])
            {
                change.Apply(request);
            }
        }

        public override async ValueTask<bool> TransformResponseAsync(HttpContext context, HttpResponseMessage? response,
            CancellationToken cancellation)
        {
            if (response is not null && HasTooManyHeaders(response))
            {
                context.Response.StatusCode = StatusCodes.Status502BadGateway;
                return false;
            }

            if (response?.StatusCode == HttpStatusCode.NoContent)
            {
                response.Content.Headers.Remove("Content-Length"); // Kestrel would answer 500.
            }

            bool hasBody = await base.TransformResponseAsync(context, response, cancellation);
            if (response is not null)
            {
                ConnectionHeader.RemoveNamed(response, context.Response.Headers);
            }

            if (cookie is not null && response is not null)
            {
                context.Response.Headers.Append("Set-Cookie", cookie);
            }

            if (context.Response.ContentType?.StartsWith("text/event-stream", StringComparison.OrdinalIgnoreCase) == true)
            {
                await context.Response.Body.FlushAsync(cancellation); // The first event may be far off.
            }

            return hasBody;
        }

        private static bool HasTooManyHeaders(HttpResponseMessage response)
        {
            int count = 0;
            foreach ((_, HeaderStringValues values) in response.Headers.NonValidated)
            {
                count += values.Count;
            }

            return count > IngressPort.HeadersMax;
        }
    }
}
