using System.Net.Http.Headers;
using Kapell.Traffic.Gateways;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.Primitives;

namespace Kapell.Traffic.Steps;

/// <summary>External authentication: a server gets each request's headers, and only its 2xx lets the request pass.</summary>
/// <param name="Vouched">The headers of the server's answer that the backend gets, and that it never gets from the client.</param>
internal sealed record ForwardAuthentication(RequestText Url, string[] Vouched) : RequestStep
{
    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(30);
    private static readonly HashSet<string> NotPassed = new(StringComparer.OrdinalIgnoreCase)
    {
        "Host", "Connection", "Keep-Alive", "Upgrade", "Content-Length", "Transfer-Encoding", "Expect", "TE",
    };

    public HttpMethod Method { get; init; } = HttpMethod.Get;

    /// <summary>The page to which a 401 is redirected.</summary>
    public RequestText? SignIn { get; init; }

    /// <summary>More headers for the server.</summary>
    public IReadOnlyList<RequestHeader> Headers { get; init; } = [];

    /// <summary>The client's headers that the server gets. Empty: all.</summary>
    public string[] Asked { get; init; } = [];

    /// <summary>The cookies of a 2xx that the client gets. Null: all.</summary>
    public string[]? Cookies { get; init; }

    /// <summary>True if the client gets any other answer as it is, as with Traefik. nginx passes only 401 and 403.</summary>
    public bool RelaysRefusal { get; init; }

    public override bool IsLogin => true;

    public override async ValueTask<Answer?> RunAsync(Visit visit)
    {
        using CancellationTokenSource late = new(Timeout, visit.Services.Time);
        using CancellationTokenSource either = CancellationTokenSource.CreateLinkedTokenSource(late.Token, visit.Context.RequestAborted);
        try
        {
            using HttpRequestMessage question = QuestionFor(visit);
            using HttpResponseMessage answer = await visit.Services.Client.SendAsync(question, either.Token);
            if (answer.IsSuccessStatusCode)
            {
                Admit(visit, answer);
                return null;
            }

            return RelaysRefusal ? await RelayAsync(visit.Context.Response, answer, either.Token) : Refuse(visit, answer);
        }
        catch (Exception e) when (e is HttpRequestException or OperationCanceledException && !visit.Context.Response.HasStarted)
        {
            return new Answer(StatusCodes.Status500InternalServerError, "the authentication server of this route does not answer");
        }
    }

    private static StringValues ValuesOf(HttpResponseMessage answer, string name) =>
        answer.Headers.NonValidated.TryGetValues(name, out HeaderStringValues values) ? values.ToArray() : default;

    private static async Task<Answer> RelayAsync(HttpResponse response, HttpResponseMessage answer, CancellationToken cancellation)
    {
        response.StatusCode = (int)answer.StatusCode;
        foreach ((string name, HeaderStringValues values) in answer.Headers.NonValidated.Concat(answer.Content.Headers.NonValidated))
        {
            if (!NotPassed.Contains(name))
            {
                response.Headers[name] = values.ToArray();
            }
        }

        await answer.Content.CopyToAsync(response.Body, cancellation);
        return new Answer(response.StatusCode, "");
    }

    private HttpRequestMessage QuestionFor(Visit visit)
    {
        HttpRequest request = visit.Request;
        HttpRequestMessage question = new(Method, Url.Expand(visit));
        foreach ((string name, StringValues values) in request.Headers)
        {
            if (!NotPassed.Contains(name) && (Asked.Length == 0 || Asked.Contains(name, StringComparer.OrdinalIgnoreCase)))
            {
                question.Headers.TryAddWithoutValidation(name, (IEnumerable<string?>)values);
            }
        }

        // The server gets the headers of both controllers, so that a client cannot forge those of the other one.
        string target = (RelaysRefusal ? visit.Target : SentTarget.Of(visit.Context)).ToString();
        ForwardedHeaders.Set(visit.Context, question);
        ForwardedHeaders.Set(question, "X-Original-URL", $"{request.Scheme}://{request.Host}{target}");
        ForwardedHeaders.Set(question, "X-Original-Method", request.Method);
        ForwardedHeaders.Set(question, "X-Forwarded-Method", request.Method);
        ForwardedHeaders.Set(question, "X-Original-URI", target);
        ForwardedHeaders.Set(question, "X-Forwarded-Uri", target);

        // oauth2-proxy prefers this header to the forwarded host, and would return to its own host after a relayed login.
        ForwardedHeaders.Set(question, "X-Auth-Request-Redirect", RelaysRefusal ? null : target);
        foreach (HeaderChange change in visit.Overrides.Where(static o => !NotPassed.Contains(o.Name)))
        {
            change.Apply(question);
        }

        foreach (RequestHeader header in Headers)
        {
            header.For(visit).Apply(question);
        }

        visit.Hops.AddTo(question, isExternalName: false);
        return question;
    }

    private void Admit(Visit visit, HttpResponseMessage answer)
    {
        visit.Admission = answer.Headers;
        Array.ForEach(Vouched, visit.RemoveHeader);
        foreach (string name in Vouched)
        {
            visit.Request.Headers[name] = ValuesOf(answer, name);
        }

        PassCookies(visit, answer);
    }

    private void PassCookies(Visit visit, HttpResponseMessage answer)
    {
        foreach (string cookie in ValuesOf(answer, "Set-Cookie").OfType<string>())
        {
            if (Cookies?.Contains(cookie.Split('=')[0]) != false)
            {
                visit.Context.Response.Headers.Append("Set-Cookie", cookie);
            }
        }
    }

    private Answer Refuse(Visit visit, HttpResponseMessage answer)
    {
        int code = (int)answer.StatusCode;
        switch (code)
        {
            case StatusCodes.Status401Unauthorized when SignIn is not null:
                PassCookies(visit, answer);
                return visit.Redirect(StatusCodes.Status302Found, SignIn.Expand(visit), "this route needs a login");
            case StatusCodes.Status401Unauthorized or StatusCodes.Status403Forbidden:
                visit.Context.Response.Headers.WWWAuthenticate = ValuesOf(answer, "WWW-Authenticate");
                return new Answer(code, "the authentication server of this route refuses the request");
            default:
                return new Answer(StatusCodes.Status500InternalServerError, $"the authentication server of this route answers {code}");
        }
    }
}
