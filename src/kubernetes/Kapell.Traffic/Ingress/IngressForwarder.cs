using System.Net;
using System.Net.Http.Headers;
using Kapell.Traffic.Annotations;
using Kapell.Traffic.Gateways;
using Kapell.Traffic.Patterns;
using Kapell.Traffic.Steps;
using Kapell.Transport.Traffic;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;
using Microsoft.Extensions.DependencyInjection;
using Yarp.ReverseProxy.Forwarder;

namespace Kapell.Traffic.Ingress;

/// <summary>
/// Forwards requests to their backend's endpoints round-robin. A request that an endpoint has not received goes to the next one.
/// </summary>
internal sealed class IngressForwarder : IDisposable
{
    public const int TriesMax = 3;

    /// <summary>The memory of a request with its backend's connection, beside the head and the buffers of the bodies.</summary>
    private const int RequestBytes = 24 << 10;

    private const string UpgradeInsecure = "Upgrade-Insecure-Requests";
    private static readonly TimeSpan RequestIdleTimeout = TimeSpan.FromMinutes(5), StreamIdleTimeout = TimeSpan.FromDays(1);
    private static readonly TimeSpan RoomWaitMax = TimeSpan.FromSeconds(10);
    private static readonly UriCreationOptions Verbatim = new() { DangerousDisablePathAndQueryCanonicalization = true };
    private static readonly Answer Ambiguous =
        new(StatusCodes.Status400BadRequest, "this path has a #, a blank, or a .. that cannot be passed on");

    private readonly ServiceProvider _yarp = new ServiceCollection().AddLogging().AddHttpForwarder().BuildServiceProvider();
    private readonly IHttpForwarder _forwarder;
    private readonly BackendClients _clients;
    private readonly IngressGate _gate;
    private readonly Func<IngressTable> _table;
    private readonly RequestMirror _mirror;
    private readonly FailingEndpoints _failing;
    private readonly TimeProvider _time;

    public IngressForwarder(BackendClients clients, IngressGate gate, Func<IngressTable> table, TimeProvider time)
    {
        (_clients, _gate, _table, _time, _mirror) = (clients, gate, table, time, new RequestMirror(clients, time));
        _failing = new FailingEndpoints(time);
        _forwarder = _yarp.GetRequiredService<IHttpForwarder>();
    }

    public TrafficBudget Budget { get; init; } = new(long.MaxValue, long.MaxValue);

    /// <summary>Gets each request after its response, with its backend if a rule took it, and its duration.</summary>
    public Action<HttpContext, IngressBackend?, TimeSpan>? Finished { get; init; }

    public async Task HandleAsync(HttpContext context)
    {
        long began = _time.GetTimestamp();
        IngressBackend? backend = null;
        try
        {
            IngressTable table = _table();
            ProxyHops hops = ProxyHops.Of(context.Request, table.Cluster);
            ConnectionHeader.RemoveNamed(context.Request.Headers);
            SentTarget sent = SentTarget.Of(context);
            (backend, SentTarget target) = await FindAsync(context, table, sent);
            if (backend is null)
            {
                await WriteAsync(context, new Answer(StatusCodes.Status404NotFound, "no ingress has a rule for this host and path"));
            }
            else if (hops.IsLoop)
            {
                await WriteAsync(context, new Answer(StatusCodes.Status508LoopDetected, "this route leads back to the ingress"));
            }
            else
            {
                await ServeAsync(context, backend, sent, target, hops);
            }
        }
        catch (RouteLimitException e)
        {
            await RefuseAsync(context, e.Message);
        }
        catch (OperationCanceledException) when (context.RequestAborted.IsCancellationRequested)
        {
            // The client has left while its request waited.
        }
        catch (TimeoutException)
        {
            await RefuseAsync(context, "the patterns or passwords of this route take too long");
        }
        finally
        {
            if (!context.Response.HasStarted && context.RequestAborted.IsCancellationRequested)
            {
                context.Response.StatusCode = StatusCodes.Status499ClientClosedRequest;
            }

            Finished?.Invoke(context, backend, _time.GetElapsedTime(began));
        }
    }

    public void Dispose() => _yarp.Dispose();

    private static Task RefuseAsync(HttpContext context, string why)
    {
        if (!context.Response.HasStarted)
        {
            context.Response.Headers.RetryAfter = "1";
        }

        return WriteAsync(context, new Answer(StatusCodes.Status503ServiceUnavailable, why));
    }

    private static (IngressBackend?, SentTarget) Find(HttpContext context, IngressTable table, SentTarget sent) =>
        table.Find(context, sent) is { } backend ? (backend, backend.TargetOf(context.Request, sent)) : (null, sent);

    /// <summary>Finds the backend, and the path and query for it.</summary>
    private ValueTask<(IngressBackend?, SentTarget)> FindAsync(HttpContext context, IngressTable table, SentTarget sent)
    {
        if (!table.HasPatterns)
        {
            return new(Find(context, table, sent));
        }

        MatchTime matching = new(_time);
        context.Features.Set(matching);
        (IngressBackend?, SentTarget) found = Find(context, table, sent);
        return matching.WantedBy is not { } tenant ? new(found) : new(_gate.Matching.RunAsync(context, tenant, () =>
        {
            matching.Begin();
            return Find(context, table, sent);
        }));
    }

    private async Task ServeAsync(HttpContext context, IngressBackend backend, SentTarget sent, SentTarget target, ProxyHops hops)
    {
        RequestShape shape = RequestShape.Of(context, backend);
        long bytes = RequestBytes + shape.ReservedBytes + ConnectionMeter.HeadBytesOf(context.Request)
            + (4 * (target.Path.Length + target.Query.Length));
        IPAddress? client = context.Connection.RemoteIpAddress;
        RequestTurns? turns = context.Features.Get<ConnectionMeter>()?.Turns;
        TrafficBudget.Lease? early = turns is null ? null : Budget.TryBegin(client, backend.Tenant, backend.Site, bytes, Urgency.Early);
        using IDisposable? turn = turns is null || early is not null ? null : await turns.TakeAsync(context.RequestAborted);
        using TrafficBudget.Lease? lease = turn is null ? early ?? Budget.TryBegin(client, backend.Tenant, backend.Site, bytes)
            : await WaitForRoomAsync(context, backend, bytes);
        if (lease is null)
        {
            await RefuseAsync(context, "your address or this site has too many requests in progress");
            return;
        }

        if (backend.Tuning.Dialect == Dialect.Nginx)
        {
            RemoveUnderscored(context.Request.Headers);
        }
        else if (backend.Tuning.Dialect == Dialect.Traefik && context.Features.Get<TrustedProxies>() is null)
        {
            ForwardedHeaders.RemoveClaims(context.Request.Headers);
        }

        Visit? visit = backend.Guards.Count > 0
            ? new(context, target, _gate) { Tenant = backend.Tenant, Lease = lease, Hops = hops } : null;
        bool isRewritten = backend.Tuning.RewriteTarget is not null || backend.Filters?.ChangesPath == true;

        // Backends end a path at # or skip blanks in it, and .. would leave the prefix of a rewrite: each could pass another rule's guard.
        bool isAmbiguous = sent.Path.Contains('#') || sent.Path.AsSpan().ContainsAnyInRange('\0', ' ') || (isRewritten && Climbs(target));
        if ((isAmbiguous ? Ambiguous : await AnswerAsync(context, backend, target, visit)) is { } answer)
        {
            await WriteAsync(context, answer);
        }
        else
        {
            MeteredBodies bodies = new(context, shape, lease);
            Transformer transformer = new(visit?.Target ?? target, backend, visit, hops, lease, bodies) { Failing = _failing };
            await (backend.Mirrors.Count == 0 || shape.IsUpgrade ? ForwardAsync(context, backend, transformer)
                : MirrorAsync(context, backend, lease, transformer));
        }

        if (visit is not null && !context.Response.HasStarted && !context.RequestAborted.IsCancellationRequested)
        {
            await context.Response.CompleteAsync(); // The steps' response headers need the lease.
        }
    }

    /// <summary>A refusal would pass the turn on, and so refuse all waiting requests of an HTTP/2 connection in a moment.</summary>
    private Task<TrafficBudget.Lease?> WaitForRoomAsync(HttpContext context, IngressBackend backend, long bytes) => Budget.WaitForRoomAsync(
        () => Budget.TryBegin(context.Connection.RemoteIpAddress, backend.Tenant, backend.Site, bytes, Urgency.New),
        RoomWaitMax, _time, context.RequestAborted);

    private Task MirrorAsync(HttpContext context, IngressBackend backend, TrafficBudget.Lease lease, Transformer transformer) =>
        _mirror.AroundAsync(context, backend, lease, transformer, () => ForwardAsync(context, backend, transformer));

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

    /// <summary>True if an endpoint has refused the connection, or was silent until HttpClient's <c>ConnectTimeout</c>.</summary>
    private static bool IsUnreachable(Exception? failure) => failure
        is HttpRequestException { HttpRequestError: HttpRequestError.ConnectionError }
        or OperationCanceledException { InnerException: TimeoutException };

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

        return null;
    }

    private async Task ForwardAsync(HttpContext context, IngressBackend backend, Transformer transformer)
    {
        IReadOnlyList<EndPoint> endpoints = backend.Endpoints;
        if (endpoints.Count == 0)
        {
            await WriteAsync(context, new Answer(backend.Code, backend.WhyNone));
            return;
        }

        (bool isHttp2, bool isUpgrade) = (backend.Transport.IsHttp2, transformer.Bodies.Shape.IsUpgrade);

        // YARP ends a request also when its client goes away.
        using CancellationTokenSource? late = backend.Rule?.Timeout is { } timeout && !isUpgrade ? new(timeout, _time) : null;
        ForwarderRequestConfig config = new()
        {
            ActivityTimeout = backend.Tuning.IdleTimeout
                ?? (isUpgrade || isHttp2 || late is not null ? StreamIdleTimeout : RequestIdleTimeout),
            Version = isHttp2 && !isUpgrade ? HttpVersion.Version20 : HttpVersion.Version11,
            VersionPolicy = HttpVersionPolicy.RequestVersionExact,
        };
        int stuck = backend.Tuning.Sticky?.Find(context.Request, endpoints) ?? -1;
        int index = stuck >= 0 ? stuck : backend.NextEndpoint(_table().Edition, endpoints.Count);
        Transfer? upload = transformer.Bodies.Upload;
        bool isRepeatable = upload is null && context.Request.Method is "GET" or "HEAD" or "OPTIONS" or "TRACE" or "CONNECT";
        if (upload is null && !isRepeatable)
        {
            context.Request.ContentLength = 0; // HttpClient repeats a request without content if the backend closes the connection.
        }

        for (int tries = Math.Min(TriesMax, endpoints.Count); tries > 0; tries--, index++)
        {
            // A session's pod may be back, and no other pod has its state.
            index = index == stuck && transformer.Endpoint is null ? stuck : _failing.NextUsable(backend.Tenant, endpoints, index);
            EndPoint endpoint = transformer.Endpoint = endpoints[index];
            transformer.Cookie = index != stuck ? backend.Tuning.Sticky?.SetCookie(endpoint, context.Request.IsHttps) : null;
            context.Response.StatusCode = StatusCodes.Status200OK; // the forwarder refuses a response that an earlier try has set
            HttpMessageInvoker client = transformer.Bodies.MeterRequest(_clients.For(backend, endpoint));
            ForwarderError error = await _forwarder.SendAsync(context, backend.ServerOf(endpoint), client, config, transformer,
                late?.Token ?? CancellationToken.None);

            // A pod may answer, and then refuse the rest of an upload.
            if (error == ForwarderError.None || context.Response.HasStarted || context.Response.StatusCode == transformer.AnsweredCode)
            {
                return;
            }

            if (late?.IsCancellationRequested == true)
            {
                context.Response.StatusCode = StatusCodes.Status504GatewayTimeout;
                return;
            }

            if (error == ForwarderError.RequestBodyClient && upload?.HasWriteFailed == true)
            {
                bool isLate = context.Response.StatusCode == StatusCodes.Status408RequestTimeout;
                context.Response.StatusCode = isLate ? StatusCodes.Status504GatewayTimeout : StatusCodes.Status502BadGateway;
                return;
            }

            Exception? failure = context.GetForwarderErrorFeature()?.Exception;
            if (IsUnreachable(failure))
            {
                _failing.NoteFailure(backend.Tenant, endpoint);
            }

            bool wasNotSent = upload?.HasBegun != true
                && (IsUnreachable(failure) || failure is HttpRequestException { HttpRequestError: HttpRequestError.SecureConnectionError });
            if (!wasNotSent && !(isRepeatable && error == ForwarderError.Request))
            {
                return;
            }
        }
    }

    private sealed class Transformer(SentTarget target, IngressBackend backend, Visit? visit, ProxyHops hops, TrafficBudget.Lease lease,
        MeteredBodies bodies) : HttpTransformer
    {
        /// <summary>A response's head up to this size is part of <see cref="RequestBytes"/>.</summary>
        private const int SmallHeadBytes = 4096;

        public MeteredBodies Bodies => bodies;

        public required FailingEndpoints Failing { get; init; }

        /// <summary>The endpoint of this try.</summary>
        public EndPoint? Endpoint { get; set; }

        /// <summary>The status with which that endpoint has answered; null until then.</summary>
        public int? AnsweredCode { get; private set; }

        /// <summary>The sticky cookie for the endpoint of this try.</summary>
        public string? Cookie { get; set; }

        public override async ValueTask TransformRequestAsync(HttpContext context, HttpRequestMessage request, string destinationPrefix,
            CancellationToken cancellation)
        {
            await base.TransformRequestAsync(context, request, destinationPrefix, cancellation);
            IngressTuning tuning = backend.Tuning;
            request.RequestUri = new Uri(destinationPrefix + target.Path + target.Query, Verbatim);
            ForwardedHeaders.Set(request, "Host", tuning.Host ?? (tuning.PassesHost ? context.Request.Headers.Host.ToString() : null));
            ForwardedHeaders.Set(context, request);
            if (context.Request.Headers.UpgradeInsecureRequests is { Count: > 0 } wish)
            {
                ForwardedHeaders.Set(request, UpgradeInsecure, wish.ToString()); // YARP takes it for a hop-by-hop header.
            }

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

            hops.AddTo(request, isExternalName: backend.Endpoints is [DnsEndPoint]);
        }

        public override async ValueTask<bool> TransformResponseAsync(HttpContext context, HttpResponseMessage? response,
            CancellationToken cancellation)
        {
            if (response is not null)
            {
                AnsweredCode = (int)response.StatusCode;
                Failing.NoteAnswer(backend.Tenant, Endpoint!); // now, because a WebSocket may last for days
            }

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
                bodies.MeterResponse(response);
            }

            if (Cookie is not null && response is not null)
            {
                context.Response.Headers.Append("Set-Cookie", Cookie);
            }

            if (context.Response.ContentType?.StartsWith("text/event-stream", StringComparison.OrdinalIgnoreCase) == true)
            {
                await context.Response.BodyWriter.FlushAsync(cancellation); // The first event may be far off.
            }

            return hasBody;
        }

        private bool HasTooManyHeaders(HttpResponseMessage response)
        {
            (int count, int length) = (0, 0);
            foreach ((string name, HeaderStringValues values) in response.Headers.NonValidated)
            {
                count += values.Count;
                foreach (string value in values)
                {
                    length += name.Length + value.Length;
                }
            }

            bool hasRoom = length <= SmallHeadBytes || lease.TryGrow(4 * length) || lease.TryBuffer(4 * length, Urgency.Established);
            return count > IngressPort.HeadersMax || !hasRoom;
        }
    }
}
