using System.Collections.Concurrent;
using Microsoft.AspNetCore.Http;

namespace Kapell.ApiServer.Http;

/// <summary>Accessors for the per-request state that the pipeline stores on the <see cref="HttpContext"/>.</summary>
public static class RequestFeatures
{
    /// <summary>The request's parsed verb and resource. Throws if the pipeline has not parsed the request.</summary>
    public static RequestInfo RequestInfo(this HttpContext context) =>
        context.Features.Get<RequestInfo>() ?? throw new InvalidOperationException("the pipeline has not parsed this request");

    /// <summary>The authenticated user of the request, or the anonymous user.</summary>
    public static UserInfo Caller(this HttpContext context) => context.Features.Get<UserInfo>() ?? UserInfo.AnonymousUser;

    /// <summary>The annotations of the request's audit event, created on first use.</summary>
    public static ConcurrentDictionary<string, string> AuditAnnotations(this HttpContext context)
    {
        if (context.Features.Get<ConcurrentDictionary<string, string>>() is { } there)
        {
            return there;
        }

        ConcurrentDictionary<string, string> made = new(concurrencyLevel: 1, capacity: 1, StringComparer.Ordinal);
        context.Features.Set(made);
        return made;
    }

    /// <summary>Adds <c>Warning</c> headers, which kubectl prints. Call it once with all warnings, so that the size limit holds.</summary>
    public static void AddWarnings(this HttpContext context, IReadOnlyList<string> warnings)
    {
        foreach (string header in warnings.Count == 0 ? [] : WarningHeaders.Of(warnings))
        {
            context.Response.Headers.Append("Warning", header);
        }
    }
}
