using Kapell.Network.Direct;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.Primitives;

namespace Kapell.Network.Ingress;

/// <summary>Writes a request without a body for the <see cref="DirectClient"/>, if it and its route need nothing of YARP.</summary>
internal static class DirectRequest
{
    public static RequestHead? Of(HttpContext context, IngressBackend backend, SentTarget target)
    {
        HttpRequest request = context.Request;
        string host = request.Headers.Host.ToString();
        if (request.Method is not ("GET" or "HEAD") || request.ContentLength > 0 || host.Length == 0
            || backend.Transport != (false, false) || backend.Tls is not null || backend.Filters?.RequestHeaders.Count > 0
            || backend.Rule?.Timeout is not null || context.Response.Headers.Count > 0
            || backend.Tuning is not { Sticky: null, ForwardedPrefix: null, PassesHost: true })
        {
            return null;
        }

        RequestHead head = new(request.Method, target.ToString());
        head.Add("Host", backend.Tuning.Host ?? host);
        foreach ((string name, StringValues values) in request.Headers)
        {
            if (!HeaderRules.HopByHop.Contains(name) && !ForwardedHeaders.AreOwn(name))
            {
                // Joined, as YARP does: a guard and the backend must not each read another of two values.
                head.Add(name, values.Count == 1 ? values[0] : string.Join(name == "Cookie" ? "; " : ", ", values.ToArray()));
            }
        }

        ForwardedHeaders.Write(context, head, static (to, name, value) => to.Add(name, value));
        if (head.IsValid)
        {
            return head;
        }

        head.Dispose();
        return null;
    }
}
