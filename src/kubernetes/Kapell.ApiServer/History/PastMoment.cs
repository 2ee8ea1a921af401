using System.Globalization;
using Kapell.ApiServer.Http;
using Microsoft.AspNetCore.Http;

namespace Kapell.ApiServer.History;

/// <summary>
/// The point in time of a history request: <c>/kapell/at/MILLISECONDS/api/v1/pods</c> returns what <c>/api/v1/pods</c> returned then. With
/// such a server URL, <c>kubectl get</c> shows the past.
/// </summary>
internal sealed record PastMoment(DateTimeOffset Time)
{
    private const string Prefix = "/kapell/at/";

    /// <summary>Moves the time prefix from the request's path into a request feature, so that later steps see a normal path.</summary>
    public static void TakeFrom(HttpContext context)
    {
        if (context.Request.Path.Value is not { } path || !path.StartsWith(Prefix, StringComparison.Ordinal))
        {
            return;
        }

        int end = path.IndexOf('/', Prefix.Length);
        if (end > 0 && long.TryParse(path.AsSpan(Prefix.Length..end), NumberStyles.None, CultureInfo.InvariantCulture, out long time)
            && time <= DateTimeOffset.MaxValue.ToUnixTimeMilliseconds())
        {
            PastMoment moment = new(DateTimeOffset.FromUnixTimeMilliseconds(time));
            context.Features.Set(moment);
            (context.Request.PathBase, context.Request.Path) = (new PathString(path[..end]), new PathString(path[end..]));
            context.AuditAnnotations()["history.kapell.io/at"] = moment.Time.UtcDateTime.ToString("O", CultureInfo.InvariantCulture);
        }
    }
}
