using System.Net.Security;
using Kapell.Base;

namespace Kapell.Transport.Probing;

/// <summary>The redirects that a probe follows.</summary>
internal enum Redirects
{
    None,
    SameHost,
    All,
}

/// <summary>
/// Sends a probe's request as Go's http.Client does, each on a new connection, so that a server which accepts no more is not healthy.
/// </summary>
/// <remarks>HttpClient rewrites paths, joins repeated headers, refuses responses that Go reads, and needs more CPU.</remarks>
internal static class HttpProbe
{
    private const int RequestsMax = 10;

    /// <param name="tls">Returns the options for a host.</param>
    /// <returns>The last response, with its body unread.</returns>
    /// <exception cref="IOException">No valid response came.</exception>
    public static async Task<ProbeResponse> SendAsync(
        ProbeRequest request, Redirects redirects, Func<string, SslClientAuthenticationOptions> tls, CancellationToken cancellation)
    {
        string firstHost = request.Host;
        for (int sent = 0; sent < RequestsMax; sent++)
        {
            ProbeResponse? response = null;
            bool isLast = false;
            try
            {
                Stream connection = await ProbeDialer.OpenAsync(
                    request.Host, request.Port, request.Url.Scheme == "https" ? tls(request.Host) : null, cancellation);
                response = new ProbeResponse(connection, request.Method == "HEAD");
                await connection.WriteAsync(request.Bytes, cancellation);
                await response.ReadHeadAsync(cancellation);
                if (LocationToFollow(response, redirects, firstHost) is not { } location)
                {
                    isLast = true;
                    return response;
                }

                request = request.Redirect(response.Code, location, firstHost);
            }
            catch (Exception e) when (e is IOException or FormatException)
            {
                throw new IOException(Describe(request, e.Message), e);
            }
            finally
            {
                if (!isLast)
                {
                    response?.Dispose();
                }
            }
        }

        throw new IOException(Describe(request, $"stopped after {RequestsMax} redirects"));
    }

    private static GoUrl? LocationToFollow(ProbeResponse response, Redirects redirects, string firstHost)
    {
        if (redirects == Redirects.None || response is not { Code: 301 or 302 or 303 or 307 or 308, Location.Length: > 0 })
        {
            return null;
        }

        GoUrl location = ProbeRequest.Parse(response.Location);
        bool staysOnHost = location is { Scheme: "", Host: "" } || location.Hostname == firstHost;
        return staysOnHost || redirects == Redirects.All ? location : null;
    }

    private static string Describe(ProbeRequest request, string fault) =>
        $"{request.Method[0]}{request.Method[1..].ToLowerInvariant()} \"{request}\": {fault}";
}
