using System.Text.Json.Nodes;
using Kapell.ApiServer.Aggregation;
using Kapell.ApiServer.Audit;
using Kapell.ApiServer.History;
using Kapell.ApiServer.Http;
using Kapell.ApiServer.Storage;
using Kapell.ApiServer.Tracing;
using Kapell.ApiServer.Verbs;
using Kapell.Client;
using Kapell.Core.Certificates;
using Kapell.Machinery;
using Microsoft.AspNetCore.Connections.Features;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.Logging;

namespace Kapell.ApiServer.Server;

/// <summary>
/// The request pipeline: routing, authentication, audit, flow control, authorization and the handler. Every failure becomes a Status
/// response.
/// </summary>
/// <remarks>Kubernetes: apiserver/pkg/server/config.go DefaultBuildHandlerChain</remarks>
internal sealed class ApiPipeline(
    ServerParts parts, IAuthorizer authorizer, CatalogueSource source, ApiServiceController aggregation, AggregationProxy others,
    ResourceHandler handler, HealthEndpoints health,
    InflightLimits limits, RequestMetrics metrics, WriterLog writers, PastHandler past, ServerOptions options, TimeProvider time,
    Func<double> random, ILogger log)
{
    private const int AuditIdCharsMax = 256; // each audit event has a copy
    private static readonly TimeSpan UnreadStatusMax = TimeSpan.FromSeconds(30);
    private readonly Router _router = new(parts.Subresources, source, aggregation);
    private readonly IPathEndpoint[] _paths = [.. parts.Paths.OrderByDescending(p => p.Path.Length)];
    private readonly BrowserHeaders? _browsers = BrowserHeaders.Of(options);

    /// <param name="stopping">Ends the long-running requests.</param>
    public async Task HandleAsync(HttpContext context, CancellationToken stopping)
    {
        long began = time.GetTimestamp();
        Route route = _router.Resolve(context);
        RequestInfo info = route.Info;
        context.Features.Set(info);
        if (options.GoawayChance > 0 && HttpProtocol.IsHttp2(context.Request.Protocol) && random() < options.GoawayChance)
        {
            context.Features.Get<IConnectionLifetimeNotificationFeature>()?.RequestClose();
        }

        context.Response.Headers["Audit-Id"] = AuditIdOf(context.Request);
        context.Response.Headers.CacheControl = "no-cache, private";
        if (_browsers is not null && _browsers.AddTo(context))
        {
            return;
        }

        bool longRunning = route.IsLongRunning;
        bool isKnown = route is Route.Stored or Route.Endpoint or Route.Refused { IsKnownResource: true };
        MeasuredRequest measured = metrics.Begin(context, info, isKnown, longRunning, time.GetUtcNow());
        using CancellationTokenSource both = new(Timeout.InfiniteTimeSpan, time); // the client's leaving, and the timeout or the shutdown
        using CancellationTokenRegistration left = context.RequestAborted.UnsafeRegister(Cancel, both);
        using CancellationTokenRegistration stopped = longRunning ? stopping.UnsafeRegister(Cancel, both) : default;
        try
        {
            if (!longRunning)
            {
                both.CancelAfter(Waits.ForTimer(RequestTimeouts.Of(context.Request.Query, options.RequestTimeout)));
            }

            await ServeAsync(context, route, measured, began, both);
        }
        catch (StatusException e)
        {
            await FailAsync(context, e.Status);
        }
        catch (OperationCanceledException) when (context.RequestAborted.IsCancellationRequested)
        {
            // The client disconnected, so no response is written.
            context.Abort();
        }
        catch (OperationCanceledException) when (longRunning && both.IsCancellationRequested)
        {
            // At shutdown, or when the caller's credentials are revoked, a stream ends as on a timeout. The client then reconnects.
            return;
        }
        catch (OperationCanceledException) when (both.IsCancellationRequested)
        {
            measured.IsTerminated = true;
            await FailAsync(
                context, Status.Timeout("request did not complete within requested timeout - context deadline exceeded", 0));
        }
        catch (BadHttpRequestException e)
        {
            await FailAsync(context, Status.BadRequest(e.Message));
        }
        catch (Exception e)
        {
            HttpLog.Failed(log, info.Verb, info.Path, e);
            await FailAsync(context, Status.InternalError(e.Message));
        }
        finally
        {
            RequestBodies.Budget.Release(context);
            metrics.Done(measured, context.Response.StatusCode, time.GetElapsedTime(began));
            await WriteAsync(context, "ResponseComplete");
            if (parts.Traces is not null)
            {
                RequestTraces.End(context, time.GetUtcNow());
            }
        }
    }

    /// <summary>The client's Audit-ID, or a new one if it has sent none that a response can carry.</summary>
    private static string AuditIdOf(HttpRequest request) =>
        request.Headers["Audit-Id"] is [{ Length: > 0 and <= AuditIdCharsMax } given, ..] && !given.Any(char.IsControl)
            ? given : Uuids.Next();

    /// <summary>Sends an error. It has a deadline of its own, because the request's may have passed.</summary>
    private async Task FailAsync(HttpContext context, Status status)
    {
        Task writing = Responses.WriteStatusAsync(context, status, context.RequestAborted);
        try
        {
            await writing.WaitAsync(UnreadStatusMax, time);
        }
        catch (TimeoutException)
        {
            context.Abort();
            await writing;
        }
    }

    private static void Cancel(object? source) => ((CancellationTokenSource)source!).Cancel();

    /// <param name="ending">Cancels the request.</param>
    private async Task ServeAsync(HttpContext context, Route route, MeasuredRequest measured, long began, CancellationTokenSource ending)
    {
        (RequestInfo info, bool longRunning, CancellationToken cancellation) = (route.Info, route.IsLongRunning, ending.Token);
        UserInfo user = await AuthenticateAsync(context, cancellation);
        using CancellationTokenRegistration revoked =
            longRunning && context.Features.Get<Revocation>() is { } revocation ? revocation.Token.Register(ending.Cancel) : default;
        CallerCredentials.Remove(context.Request, options);
        context.Features.Set(user);
        parts.Traces?.Begin(context, info, user, time.GetUtcNow() - time.GetElapsedTime(began));
        if (parts.Audit?.Policy.Of(info, context.Features.Get<Impersonator>()?.User ?? user) is { Level: > AuditLevel.None } audit)
        {
            AuditRecord record = new(context, info, user, audit, time.GetUtcNow());
            await record.PrepareAsync(longRunning, cancellation);
            context.Features.Set(record);
            if (!await WriteAsync(context, longRunning ? "ResponseStarted" : "RequestReceived"))
            {
                throw new StatusException(Status.InternalError("failed to store audit event"));
            }
        }

        using IDisposable? seat = longRunning ? null : await EnterAsync(context, info, user, measured, cancellation);
        string reason = await AuthorizeAsync(context, info, user, cancellation);
        if (context.Features.Get<PastMoment>() is not null)
        {
            PastHandler.Refuse(info);
        }

        if (!info.IsReadOnly)
        {
            writers.Begin(new WritingRequest(user.Name, context.Request.Headers.UserAgent.ToString(), reason, began));
            MeasuredRequest.CurrentWrite = measured;
        }

        await DispatchAsync(context, route, user, cancellation);
    }

    private Task DispatchAsync(HttpContext context, Route route, UserInfo user, CancellationToken cancellation)
    {
        PastMoment? moment = context.Features.Get<PastMoment>();
        switch (route)
        {
            case Route.Stored(var info, var definition, var sub):
                return moment is not null ? past.HandleAsync(context, info, definition, moment, cancellation)
                    : handler.HandleAsync(context, info, definition, sub, cancellation);
            case Route.Endpoint(var info, var endpoint):
                if (!route.IsLongRunning && !endpoint.HasTables)
                {
                    // Negotiate first, so that a request for Table output fails with 406 before it has any effect.
                    OutputFormat.Negotiate(context.Request, static (_, _) => false, hasProtobuf: true);
                }

                return endpoint.HandleAsync(context, info, user, cancellation);
            case Route.Aggregated { Info.IsResourceRequest: true } when moment is not null:
                throw new StatusException(Router.NoSuchResource); // the history has only what this server stores
            case Route.Aggregated(_, var api):
                return others.ForwardAsync(context, api, user, cancellation);
            case Route.Page(var info):
                return ServePageAsync(context, info, user, cancellation);
            case Route.Refused { Status: { } refusal }:
                throw new StatusException(refusal);
            default:
                return Responses.NotFoundPageAsync(context, cancellation);
        }
    }

    private async Task ServePageAsync(HttpContext context, RequestInfo info, UserInfo user, CancellationToken cancellation)
    {
        if (await health.TryHandleAsync(context, info, cancellation)
            || await source.Current.Discovery.TryHandleAsync(context, info, cancellation))
        {
            return;
        }

        IPathEndpoint? path = _paths.FirstOrDefault(
            p => p.Path == info.Path || (p.Path.EndsWith('/') && info.Path.StartsWith(p.Path, StringComparison.Ordinal)));
        await (path?.HandleAsync(context, info, user, cancellation) ?? Responses.NotFoundPageAsync(context, cancellation));
    }

    /// <summary>Acquires a concurrency slot from API Priority and Fairness, or from the in-flight limits.</summary>
    private async ValueTask<IDisposable?> EnterAsync(HttpContext context, RequestInfo info, UserInfo user, MeasuredRequest measured,
        CancellationToken cancellation)
    {
        long queued = time.GetTimestamp();
        try
        {
            return parts.Priorities is { } priorities ? await priorities.EnterAsync(context, info, user, cancellation)
                : limits.Enter(info, user);
        }
        catch (StatusException)
        {
            measured.IsTerminated = true;
            throw;
        }
        finally
        {
            measured.Waited += time.GetElapsedTime(queued);
        }
    }

    /// <summary>Writes the audit event of one stage to all audit backends.</summary>
    /// <returns>False if a blocking-strict backend failed, so that the request must fail.</returns>
    private async ValueTask<bool> WriteAsync(HttpContext context, string stage)
    {
        bool mayGoOn = true;
        if (context.Features.Get<AuditRecord>() is { } record && record.Wants(stage))
        {
            JsonObject written = record.At(stage, time.GetUtcNow());
            foreach (IAuditSink sink in parts.Audit!.Value.Sinks)
            {
                // Not cancellable: a request is audited even if its client has disconnected.
                mayGoOn &= await sink.WriteAsync(written, CancellationToken.None);
            }
        }

        return mayGoOn;
    }

    private async Task<UserInfo> AuthenticateAsync(HttpContext context, CancellationToken cancellation)
    {
        string? failure = null, told = null;
        foreach (IAuthenticator authenticator in parts.Authenticators)
        {
            AuthenticationResult result = await authenticator.AuthenticateAsync(context, cancellation);
            if (result.User is { } user)
            {
                return user.Name == UserInfo.Anonymous || user.Groups.Contains(UserInfo.AllAuthenticated)
                    || user.Groups.Contains(UserInfo.AllUnauthenticated)
                    ? user : user with { Groups = [.. user.Groups, UserInfo.AllAuthenticated] };
            }

            failure ??= result.Failure;
            told ??= result.IsTold ? result.Failure : null;
        }

        // Invalid credentials give 401; they never fall back to anonymous.
        return failure is null ? UserInfo.AnonymousUser
            : throw new StatusException(told is null ? Status.Unauthorized()
                : Status.Unauthorized(told) with { Causes = [new StatusCause(NodeRevocation.Cause, told, "")] });
    }

    /// <returns>The authorizer's reason for allowing the request.</returns>
    private async Task<string> AuthorizeAsync(HttpContext context, RequestInfo info, UserInfo user, CancellationToken cancellation)
    {
        if (!info.IsResourceRequest && HealthEndpoints.IsPublic(info.Path))
        {
            return "";
        }

        AuthorizationAttributes attributes = AuthorizationAttributes.Of(user, info);
        AuthorizationResult result = await authorizer.AuthorizeAsync(attributes, cancellation);
        Note(context, result.Allowed ? "allow" : "forbid", result.Reason);
        if (!result.Allowed)
        {
            context.Response.Headers.XContentTypeOptions = "nosniff";
            throw new StatusException(Forbidden(attributes, result.Reason));
        }

        return result.Reason;
    }

    private static void Note(HttpContext context, string decision, string reason)
    {
        if (context.Features.Get<AuditRecord>() is not null)
        {
            context.AuditAnnotations()["authorization.k8s.io/decision"] = decision;
            context.AuditAnnotations()["authorization.k8s.io/reason"] = reason;
        }
    }

    // Kubernetes: apiserver/pkg/endpoints/handlers/responsewriters/errors.go ForbiddenStatusError
    private static Status Forbidden(AuthorizationAttributes a, string reason)
    {
        string tail = reason.Length == 0 ? "" : ": " + reason;
        if (!a.IsResourceRequest)
        {
            return Status.Forbidden(new GroupResource("", ""), "", $"User \"{a.User.Name}\" cannot {a.Verb} path \"{a.Path}\"{tail}");
        }

        string resource = a.Subresource.Length == 0 ? a.Resource : a.Resource + "/" + a.Subresource;
        string scope = a.Namespace.Length == 0 ? " at the cluster scope" : $" in the namespace \"{a.Namespace}\"";
        return Status.Forbidden(new GroupResource(a.Group, a.Resource), a.Name,
            $"User \"{a.User.Name}\" cannot {a.Verb} resource \"{resource}\" in API group \"{a.Group}\"{scope}{tail}");
    }
}
