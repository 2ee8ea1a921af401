using System.Text.RegularExpressions;
using Microsoft.AspNetCore.Http;

namespace Kapell.Traffic.Patterns;

/// <summary>
/// A request's feature that says whether patterns may run. A lookup first goes without them, on the thread that polls the sockets. If it
/// meets one, it is repeated in that tenant's turn.
/// </summary>
internal sealed class MatchTime(TimeProvider time)
{
    private static readonly TimeSpan Max = TimeSpan.FromSeconds(1);
    private long? _began;

    /// <summary>The namespace of the first pattern that could not run; null if the lookup's result holds.</summary>
    public string? WantedBy { get; private set; }

    /// <summary>True if a pattern of the namespace may run now, as it always may for a request without this feature.</summary>
    /// <exception cref="RegexMatchTimeoutException">The request's patterns together have taken too long.</exception>
    public static bool Allows(HttpRequest? request, string space) => request?.HttpContext.Features.Get<MatchTime>()?.Allows(space) != false;

    public void Begin() => _began = time.GetTimestamp();

    private bool Allows(string space)
    {
        if (_began is not { } began)
        {
            WantedBy ??= space;
            return false;
        }

        if (time.GetElapsedTime(began) > Max)
        {
            throw new RegexMatchTimeoutException("the patterns of this host take too long");
        }

        return true;
    }
}
