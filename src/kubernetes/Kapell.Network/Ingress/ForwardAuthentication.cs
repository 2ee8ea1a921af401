using System.Net;
using System.Text.RegularExpressions;
using Kapell.Machinery;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.Primitives;

namespace Kapell.Network.Ingress;

/// <summary>
/// ingress-nginx's external authentication: a server gets each request's headers, and only its 2xx lets the request pass.
/// </summary>
/// <param name="SignIn">The page to which a 401 is redirected; empty for none.</param>
/// <param name="Headers">The headers of the server's answer that the backend gets.</param>
internal sealed partial record ForwardAuthentication(string Url, string SignIn, string[] Headers)
{
    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(30);
    private static readonly HashSet<string> NotPassed = new(StringComparer.OrdinalIgnoreCase)
    {
        "Host", "Connection", "Upgrade", "Content-Length", "Transfer-Encoding", "Expect", "TE",
    };

    /// <param name="prefix">The prefix of the annotations.</param>
    /// <param name="fault">The reason why the annotations cannot be enforced, or null.</param>
    public static ForwardAuthentication Of(KubeObject owner, string prefix, out string? fault)
    {
        string Read(string name) => owner.Annotations.GetValueOrDefault(prefix + name, "").Trim();
        ForwardAuthentication rule = new(Read("auth-url"), Read("auth-signin"),
            Read("auth-response-headers").Split(',', StringSplitOptions.TrimEntries | StringSplitOptions.RemoveEmptyEntries));
        bool hasFixedHosts = owner.Spec.Has("rules") && !owner.Spec.Has("defaultBackend")
            && owner.Spec.Items("rules").All(static r => r.Text("host") is [not '*', ..]);
        fault = !IsUrl(rule.Url) || (rule.SignIn.Length > 0 && !IsUrl(rule.SignIn))
            ? "auth-url and auth-signin must be HTTP URLs, with no variables but $scheme, $host, $request_uri and $escaped_request_uri"
            : Variable().Matches(rule.Url).Any(v => v.Groups[1].Value is "host" or "http_host" && !hasFixedHosts)
                ? "a client could choose the server by $host; give every rule a host without a wildcard"
            : Variable().Matches(rule.Url).Any(v => v.Groups[1].Value == "request_uri" && !rule.Url[..v.Index].Contains('?'))
                ? "a client could choose the path by $request_uri; use it in the query"
            : null;
        return rule;
    }

    /// <summary>Returns null if the request may pass. Else returns the response's status and text, and has set its headers.</summary>
    public async Task<(int Code, string Text)?> RefusalAsync(HttpContext context, HttpMessageInvoker client, TimeProvider time)
    {
        HttpRequest request = context.Request;
        string original = $"{request.Scheme}://{request.Host}{SentTarget.Of(context)}";
        using HttpRequestMessage question = new(HttpMethod.Get, Expand(Url, context, request.Host.Host));
        foreach ((string name, StringValues values) in request.Headers.Where(static h => !NotPassed.Contains(h.Key)))
        {
            question.Headers.TryAddWithoutValidation(name, (IEnumerable<string?>)values);
        }

        ForwardedHeaders.Set(context, question);
        ForwardedHeaders.Set(question, "X-Original-URL", original);
        ForwardedHeaders.Set(question, "X-Original-Method", request.Method);
        ForwardedHeaders.Set(question, "X-Forwarded-Method", request.Method);
        foreach (string name in (string[])["X-Original-URI", "X-Forwarded-Uri", "X-Auth-Request-Redirect"])
        {
            ForwardedHeaders.Set(question, name, SentTarget.Of(context).ToString());
        }

        using CancellationTokenSource late = new(Timeout, time);
        using CancellationTokenSource either = CancellationTokenSource.CreateLinkedTokenSource(late.Token, context.RequestAborted);
        try
        {
            using HttpResponseMessage answer = await client.SendAsync(question, either.Token);
            return Judge(context, answer, original);
        }
        catch (Exception e) when (e is HttpRequestException or OperationCanceledException)
        {
            return (StatusCodes.Status500InternalServerError, "the authentication server of this route does not answer");
        }
    }

    /// <summary>Backends in the manner of CGI read <c>X_User</c> as <c>X-User</c>.</summary>
    private bool IsVouchedFor(string header) =>
        Headers.Any(name => name.Replace('_', '-').Equals(header.Replace('_', '-'), StringComparison.OrdinalIgnoreCase));

    private (int Code, string Text)? Judge(HttpContext context, HttpResponseMessage answer, string original)
    {
        StringValues Of(string name) => answer.Headers.NonValidated.TryGetValues(name, out var values) ? values.ToArray() : default;
        switch (answer.StatusCode)
        {
            case >= HttpStatusCode.OK and < HttpStatusCode.MultipleChoices:
                foreach (string sent in context.Request.Headers.Keys.Where(IsVouchedFor).ToArray())
                {
                    context.Request.Headers.Remove(sent);
                }

                Array.ForEach(Headers, name => context.Request.Headers[name] = Of(name));
                if (Of("Set-Cookie") is { Count: > 0 } renewed)
                {
                    context.Response.Headers.Append("Set-Cookie", renewed);
                }

                return null;
            case HttpStatusCode.Unauthorized when SignIn.Length > 0:
                context.Response.Headers.Location = Expand(SignIn, context, context.Request.Host.ToUriComponent())
                    + (SignIn.Contains("rd=", StringComparison.Ordinal) ? ""
                        : $"{(SignIn.Contains('?') ? '&' : '?')}rd={Uri.EscapeDataString(original)}");
                return (StatusCodes.Status302Found, "this route needs a login");
            case HttpStatusCode.Unauthorized or HttpStatusCode.Forbidden:
                context.Response.Headers.WWWAuthenticate = Of("WWW-Authenticate");
                return ((int)answer.StatusCode, "the authentication server of this route refuses the request");
            default:
                return (StatusCodes.Status500InternalServerError,
                    $"the authentication server of this route answers {(int)answer.StatusCode}");
        }
    }

    /// <summary>True for an HTTP URL of printable ASCII whose variables are known.</summary>
    public static bool IsUrl(string text) => !text.AsSpan().ContainsAnyExceptInRange('!', '~')
        && Variable().Replace(text,
            static v => v.Groups[1].Value switch { "scheme" => "https", "request_uri" => "/", _ => "a" }) is var plain
        && !plain.Contains('$') && Uri.TryCreate(plain, UriKind.Absolute, out Uri? url) && url.Scheme is "http" or "https";

    /// <summary>Replaces nginx's variables.</summary>
    public static string Expand(string url, HttpContext context, string host) => Variable().Replace(url, v => v.Groups[1].Value switch
    {
        "scheme" => context.Request.Scheme,
        "request_uri" => SentTarget.Of(context).ToString(),
        "escaped_request_uri" => Uri.EscapeDataString(SentTarget.Of(context).ToString()),
        _ => host,
    });

    [GeneratedRegex(@"\$(scheme|host|http_host|request_uri|escaped_request_uri)\b")]
    private static partial Regex Variable();
}
