using System.Net;
using System.Net.Http.Headers;
using System.Security.Cryptography;
using Kapell.Traffic.Gateways;
using Kapell.Transport.Traffic;
using Microsoft.AspNetCore.Http;

namespace Kapell.Traffic.Steps;

/// <summary>The state that steps need and that outlives a routing table.</summary>
internal interface IStepServices
{
    TimeProvider Time { get; }

    /// <summary>The client for authentication servers.</summary>
    HttpMessageInvoker Client { get; }

    ClientLimits Limits { get; }

    /// <returns>The user's name if the header has a valid password; else null.</returns>
    ValueTask<string?> AuthenticateAsync(PasswordFile passwords, Visit visit);
}

/// <summary>A request on its way through the steps of its route.</summary>
internal sealed class Visit(HttpContext context, SentTarget target, IStepServices services)
{
    private const int TextLengthMax = 512 << 10, ChargeEvery = 4096;
    private long _textLength, _chargedLength;

    /// <summary>The namespace of the route.</summary>
    public string Tenant { get; init; } = "";

    public TrafficBudget.Lease? Lease { get; init; }

    public ProxyHops Hops { get; init; } = new("", "");

    public HttpContext Context => context;

    public HttpRequest Request => context.Request;

    public IStepServices Services => services;

    /// <summary>The path and query for the backend.</summary>
    public SentTarget Target { get; set; } = target;

    /// <summary>The header as the client sent it. One login may remove it from the request before the next one runs.</summary>
    public string Authorization { get; } = context.Request.Headers.Authorization.ToString();

    /// <summary>Changes of Host and the forwarded headers, which are applied after the ingress has set those.</summary>
    public List<HeaderChange> Overrides { get; } = [];

    /// <summary>The headers with which the authentication server has admitted the request.</summary>
    public HttpResponseHeaders? Admission { get; set; }

    public string Id => field ??= Request.Headers["X-Request-ID"].FirstOrDefault() ?? RandomNumberGenerator.GetHexString(32, true);

    /// <summary>The visitor's address; null if it is unknown, as when a trusted proxy names an invalid one.</summary>
    public IPAddress? Client => context.Connection.RemoteIpAddress switch
    {
        _ when Hops.HasReturned => null,
        { IsIPv4MappedToIPv6: true } mapped => mapped.MapToIPv4(),
        var address => address,
    };

    /// <summary>
    /// True if a redirect to HTTPS would loop, also behind a proxy that ends TLS and is not listed as trusted. A client that forges the
    /// header exposes only its own request.
    /// </summary>
    public bool ClaimsHttps => Request.IsHttps || Request.Headers["X-Forwarded-Proto"] == "https";

    /// <summary>Counts text that a step makes. A few variables can repeat a visitor's largest header many times.</summary>
    /// <exception cref="RouteLimitException">The request has made too much.</exception>
    public string Keep(string text)
    {
        _textLength += text.Length;
        if (_textLength - _chargedLength > ChargeEvery)
        {
            if (_textLength > TextLengthMax || Lease?.TryGrow(3 * (_textLength - _chargedLength)) == false)
            {
                throw new RouteLimitException("the headers and paths that this route makes are too long");
            }

            _chargedLength = _textLength;
        }

        return text;
    }

    public Answer Redirect(int code, string location, string text = "")
    {
        context.Response.Headers.Location = location;
        return new Answer(code, text);
    }

    /// <summary>Removes a header in all its spellings: backends in the manner of CGI read <c>X_User</c> as <c>X-User</c>.</summary>
    public void RemoveHeader(string name)
    {
        string wanted = name.Replace('_', '-');
        bool Matches(string key) => key.Length == name.Length && key.Replace('_', '-').Equals(wanted, StringComparison.OrdinalIgnoreCase);
        string[] sent = [.. Request.Headers.Keys.Where(Matches)];
        foreach (string spelling in sent)
        {
            Request.Headers.Remove(spelling);
        }
    }
}
