using System.Text.Json.Nodes;
using Kapell.ApiServer.Aggregation;
using Kapell.ApiServer.Audit;
using Kapell.ApiServer.History;
using Kapell.ApiServer.Http;
using Kapell.ApiServer.Registry;
using Kapell.ApiServer.Storage;
using Kapell.ApiServer.Tracing;
using Kapell.ApiServer.UsageMetrics;
using Kapell.ApiServer.Verbs;
using Kapell.Client;
using Kapell.Machinery;
using Microsoft.AspNetCore.Connections.Features;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.Logging;

namespace Kapell.ApiServer.Server;

/// <summary>
/// The request pipeline: parsing, authentication, audit, flow control, authorization and routing. Every failure becomes a Status response.
/// </summary>
/// <remarks>Kubernetes: apiserver/pkg/server/config.go DefaultBuildHandlerChain</remarks>
internal sealed class ApiPipeline(
    ServerParts parts, IAuthorizer authorizer, CatalogueSource source, ApiServiceController aggregation, AggregationProxy others,
    ResourceHandler handler, HealthEndpoints health,
    InflightLimits limits, RequestMetrics metrics, WriterLog writers, PastHandler past, ServerOptions options, TimeProvider time,
    Func<double> random, ILogger log)
{
    private readonly Dictionary<(GroupResource, string Version, string Subresource), ISubresourceEndpoint> _endpoints =
        parts.Subresources.ToDictionary(e => (e.Resource, e.Discovery.Resource.Version, e.Subresource));

    // Upstream's response to an unknown route in a known group version.
    // Kubernetes: apiserver/pkg/server/handler.go serviceErrorHandler
    private static readonly Status NoSuchResource = new()
    {
        Code = 404, Reason = "NotFound", Message = "the server could not find the requested resource",
    };

    private static readonly Status NotAllowed = new()
    {
        Code = 405, Reason = "MethodNotAllowed", Message = "the server does not allow this method on the requested resource",
    };

    private readonly IPathEndpoint[] _paths = [.. parts.Paths.OrderByDescending(p => p.Path.Length)];
    private readonly BrowserHeaders? _browsers = BrowserHeaders.Of(options);

    /// <param name="stopping">Ends the long-running requests.</param>
    public async Task HandleAsync(HttpContext context, CancellationToken stopping)
    {
        long began = time.GetTimestamp();
        PastMoment.TakeFrom(context);
        RequestInfo info = RequestInfo.Parse(context.Request.Method, context.Request.Path.Value ?? "/", context.Request.Query);
        context.Features.Set(info);
        if (options.GoawayChance > 0 && HttpProtocol.IsHttp2(context.Request.Protocol) && random() < options.GoawayChance)
        {
            context.Features.Get<IConnectionLifetimeNotificationFeature>()?.RequestClose();
        }

        context.Response.Headers["Audit-Id"] = Guid.NewGuid().ToString();
        context.Response.Headers.CacheControl = "no-cache, private";
        if (_browsers is not null && _browsers.AddTo(context))
        {
            return;
        }

        ISubresourceEndpoint? endpoint = EndpointOf(info);
        bool longRunning = info.Verb is "watch" or "proxy" || endpoint?.LongRunning(info) == true;
        MeasuredRequest measured = metrics.Begin(context, info, endpoint is not null || IsStored(info), longRunning, time.GetUtcNow());
        using CancellationTokenSource timeout = new(Timeout.InfiniteTimeSpan, time);
        using CancellationTokenSource both = CancellationTokenSource.CreateLinkedTokenSource(
            context.RequestAborted, timeout.Token, longRunning ? stopping : CancellationToken.None);
        try
        {
            if (!longRunning)
            {
                timeout.CancelAfter(Waits.ForTimer(RequestTimeouts.Of(context.Request.Query, options.RequestTimeout)));
            }

            await ServeAsync(context, info, endpoint, measured, began, both.Token);
        }
        catch (StatusException e)
        {
            await Responses.WriteStatusAsync(context, e.Status, context.RequestAborted);
        }
        catch (OperationCanceledException) when (context.RequestAborted.IsCancellationRequested)
        {
            // The client disconnected, so no response is written.
            context.Abort();
        }
        catch (OperationCanceledException) when (longRunning && stopping.IsCancellationRequested)
        {
            // At shutdown a stream ends as on a timeout; the client reconnects later or to another server.
            return;
        }
        catch (OperationCanceledException) when (timeout.IsCancellationRequested)
        {
            measured.IsTerminated = true;
            await Responses.WriteStatusAsync(
                context, Status.Timeout("request did not complete within requested timeout - context deadline exceeded", 0),
                context.RequestAborted);
        }
        catch (BadHttpRequestException e)
        {
            await Responses.WriteStatusAsync(context, Status.BadRequest(e.Message), context.RequestAborted);
        }
        catch (Exception e)
        {
            HttpLog.Failed(log, info.Verb, info.Path, e);
            await Responses.WriteStatusAsync(context, Status.InternalError(e.Message), context.RequestAborted);
        }
        finally
        {
            metrics.Done(measured, context.Response.StatusCode, time.GetElapsedTime(began));
            await WriteAsync(context, "ResponseComplete");
            if (parts.Traces is not null)
            {
                RequestTraces.End(context, time.GetUtcNow());
            }
        }
    }

    private bool IsStored(RequestInfo info) => info.IsResourceRequest
        && source.Current.Resources.TryGet(new GroupVersionResource(info.Group, info.Version, info.Resource), out ResourceDefinition? found)
        && (info.Subresource.Length == 0 || found.Subresources.Any(s => s.Name == info.Subresource));

    private ISubresourceEndpoint? EndpointOf(RequestInfo info) =>
        info.IsResourceRequest && aggregation.Find(info.Path) is null
            && _endpoints.TryGetValue((new GroupResource(info.Group, info.Resource), info.Version, info.Subresource),
                out ISubresourceEndpoint? endpoint)
            // An APIService for one version of the metrics API replaces all built-in versions, so that autoscalers fall back to it.
            && (info.Group != UsageEndpoint.Group || source.Current.Knows(info.Group, info.Version)) ? endpoint : null;

    private async Task ServeAsync(HttpContext context, RequestInfo info, ISubresourceEndpoint? endpoint, MeasuredRequest measured,
        long began, CancellationToken cancellation)
    {
        bool longRunning = measured.IsLongRunning;
        UserInfo user = await AuthenticateAsync(context, cancellation);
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

        if (endpoint is not null)
        {
            if (!endpoint.LongRunning(info) && !endpoint.HasTables)
            {
                // Negotiate first, so that a request for Table output fails with 406 before it has any effect.
                OutputFormat.Negotiate(context.Request, static (_, _) => false, hasProtobuf: true);
            }

            await endpoint.HandleAsync(context, info, user, cancellation);
        }
        else if (aggregation.Find(info.Path) is { } api)
        {
            if (context.Features.Get<PastMoment>() is not null && info.IsResourceRequest)
            {
                throw new StatusException(NoSuchResource); // the history has only what this server stores
            }

            await others.ForwardAsync(context, api, user, cancellation);
        }
        else if (info.IsResourceRequest)
        {
            await ServeResourceAsync(context, info, source.Current, cancellation);
        }
        else if (await health.TryHandleAsync(context, info, cancellation)
            || await source.Current.Discovery.TryHandleAsync(context, info, cancellation))
        {
            return;
        }
        else if (_paths.FirstOrDefault(
            p => p.Path == info.Path || (p.Path.EndsWith('/') && info.Path.StartsWith(p.Path, StringComparison.Ordinal))) is { } path)
        {
            await path.HandleAsync(context, info, user, cancellation);
        }
        else
        {
            await Responses.NotFoundPageAsync(context, cancellation);
        }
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

    // Not async: a state machine would hold the catalogue, with all its documents, for as long as a watch lasts.
    private Task ServeResourceAsync(HttpContext context, RequestInfo info, Catalogue catalogue, CancellationToken cancellation)
    {
        bool found = catalogue.Resources.TryGet(new GroupVersionResource(info.Group, info.Version, info.Resource),
            out ResourceDefinition? definition);
        if (!found || info.Parts.Count > 3)
        {
            return catalogue.Knows(info.Group, info.Version) ? throw new StatusException(NoSuchResource)
                : Responses.NotFoundPageAsync(context, cancellation);
        }

        // A Namespace's own URL sets info.Namespace too, so "namespaces" is exempt from the scope check.
        bool collection = !info.NameInPath;
        bool allNamespaces = definition!.Namespaced && info.Namespace.Length == 0;
        bool wrongScope = (definition.Namespaced
            ? allNamespaces && !(collection && info.Verb is "list" or "watch" or "create" or "deletecollection")
            : info.Namespace.Length > 0 && definition.Plural != "namespaces");
        SubresourceDefinition? sub = info.Subresource.Length == 0 ? null
            : definition.Subresources.FirstOrDefault(s => s.Name == info.Subresource);
        bool served = info.Subresource.Length == 0 || (sub is not null && (sub.PrepareForUpdate is not null || sub.View is not null));
        if (wrongScope || !served)
        {
            throw new StatusException(NoSuchResource);
        }

        IReadOnlyList<string> verbs = sub?.Verbs ?? definition.Verbs;
        bool misplaced = (info.Verb == "create" && !collection) || (info.Verb is "update" or "patch" && collection)
            || (allNamespaces && info.Verb is "create" or "deletecollection" && definition.Namespaced && info.Namespace.Length == 0);
        if (misplaced || !verbs.Contains(info.Verb))
        {
            throw new StatusException(NotAllowed);
        }

        return context.Features.Get<PastMoment>() is { } moment ? past.HandleAsync(context, info, definition, moment, cancellation)
            : handler.HandleAsync(context, info, definition, sub, cancellation);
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
            : throw new StatusException(told is null ? Status.Unauthorized() : Status.Unauthorized(told));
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
