using Kapell.Traffic.Patterns;
using Microsoft.AspNetCore.Http;

namespace Kapell.Traffic.Annotations;

/// <summary>Says which requests of another Ingress's rule a canary takes: by a header, else by a cookie, else by its weight.</summary>
internal sealed record Canary
{
    public string? Header { get; init; }

    public string? HeaderValue { get; init; }

    public RoutePattern? HeaderPattern { get; init; }

    public string? Cookie { get; init; }

    public int Weight { get; init; }

    public int WeightTotal { get; init; }

    /// <returns>Null if the weight decides.</returns>
    public bool? IsAskedFor(HttpRequest request) => ByHeader(request) ?? Choice(Cookie is null ? null : request.Cookies[Cookie]);

    private static bool? Choice(string? word) => word switch { "always" => true, "never" => false, _ => null };

    private bool? ByHeader(HttpRequest request)
    {
        if (Header is null || request.Headers[Header].FirstOrDefault() is not { } sent)
        {
            return null;
        }

        if (HeaderValue is not null)
        {
            return sent == HeaderValue ? true : null;
        }

        if (HeaderPattern is not null)
        {
            return HeaderPattern.IsMatch(sent) ? true : null;
        }

        return Choice(sent);
    }
}
