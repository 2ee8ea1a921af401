using Kapell.Traffic.Patterns;
using Microsoft.AspNetCore.Http;

namespace Kapell.Traffic.Steps;

/// <summary>Redirects every request, so that none reaches the backend.</summary>
internal sealed record Redirect(int Code, RequestText Url) : RequestStep
{
    public override bool Restricts => true;

    public override ValueTask<Answer?> RunAsync(Visit visit) => new(visit.Redirect(Code, Url.Expand(visit)));
}

/// <summary>A redirect of Traefik, whose status keeps the method of all requests but GET.</summary>
internal abstract record ConditionalRedirect(bool IsPermanent) : RequestStep
{
    public override ValueTask<Answer?> RunAsync(Visit visit)
    {
        string url = $"{(visit.ClaimsHttps ? "https" : "http")}://{visit.Request.Host}{visit.Target}";
        string location = LocationOf(url, visit);
        int code = (IsPermanent, HttpMethods.IsGet(visit.Request.Method)) switch
        {
            (true, true) => StatusCodes.Status301MovedPermanently,
            (true, false) => StatusCodes.Status308PermanentRedirect,
            (false, true) => StatusCodes.Status302Found,
            (false, false) => StatusCodes.Status307TemporaryRedirect,
        };
        return location == url ? default : new(visit.Redirect(code, location));
    }

    /// <returns>The same URL if the request goes on.</returns>
    protected abstract string LocationOf(string url, Visit visit);
}

/// <summary>Redirects plain HTTP to HTTPS.</summary>
internal sealed record HttpsRedirect(int Port, bool IsPermanent) : ConditionalRedirect(IsPermanent)
{
    public const int UsualPort = 443;

    public static string UrlOf(HttpRequest request, int port, SentTarget target)
    {
        HostString host = port == UsualPort ? new(request.Host.Host) : new(request.Host.Host, port);
        return $"https://{host}{target}";
    }

    protected override string LocationOf(string url, Visit visit) => visit.ClaimsHttps ? url : UrlOf(visit.Request, Port, visit.Target);
}

/// <summary>Redirects the URLs that match a pattern.</summary>
internal sealed record PatternRedirect(RoutePattern Pattern, string Replacement, bool IsPermanent) : ConditionalRedirect(IsPermanent)
{
    public override bool MayBlock => true;

    protected override string LocationOf(string url, Visit visit) => Pattern.Replace(url, Replacement);
}
