using System.Text.RegularExpressions;
using Kapell.Base;
using Microsoft.AspNetCore.Http;

namespace Kapell.ApiServer.Http;

/// <summary>Adds the CORS and HSTS response headers.</summary>
/// <remarks>Kubernetes: apiserver/pkg/server/filters cors.go, hsts.go</remarks>
internal sealed class BrowserHeaders(IReadOnlyList<string> origins, IReadOnlyList<string> hsts)
{
    private readonly Regex[] _origins = [.. origins.Select(Compile)];
    private readonly string _hsts = string.Join("; ", hsts);

    /// <summary>Null if neither CORS nor HSTS is configured.</summary>
    public static BrowserHeaders? Of(ServerOptions options) =>
        options.CorsAllowedOrigins.Count + options.HstsDirectives.Count == 0 ? null
            : new(options.CorsAllowedOrigins, options.HstsDirectives);

    /// <summary>Compiles one item of <c>--cors-allowed-origins</c>.</summary>
    /// <exception cref="FlagException">
    /// The item is not a regular expression, or would also match hosts that only contain the name.
    /// </exception>
    public static Regex Compile(string origin)
    {
        if (!(origin.Contains('^', StringComparison.Ordinal) || origin.Contains("//", StringComparison.Ordinal))
            || !(origin.Contains('$', StringComparison.Ordinal) || origin.Contains(':', StringComparison.Ordinal)))
        {
            throw new FlagException($"--cors-allowed-origins: \"{origin}\" would match other hosts too; begin the host with ^ or //, "
                + "and end it with $ or :, as in //example\\.com(:|$)");
        }

        try
        {
            return Machinery.GoRegex.CompileStored(origin);
        }
        catch (ArgumentException e)
        {
            throw new FlagException($"--cors-allowed-origins: \"{origin}\" is not a regular expression: {e.Message.TrimEnd('.')}");
        }
    }

    /// <returns>True for a CORS preflight request, which this method has answered and which needs no credentials.</returns>
    public bool AddTo(HttpContext context)
    {
        IHeaderDictionary headers = context.Response.Headers;
        if (_hsts.Length > 0)
        {
            headers.StrictTransportSecurity = _hsts;
        }

        string origin = context.Request.Headers.Origin.ToString();
        if (origin.Length == 0 || !Array.Exists(_origins, allowed => allowed.IsMatch(origin)))
        {
            return false;
        }

        headers.AccessControlAllowOrigin = origin;
        headers.AccessControlAllowMethods = "POST, GET, OPTIONS, PUT, DELETE, PATCH";
        headers.AccessControlAllowHeaders =
            "Content-Type, Content-Length, Accept-Encoding, X-CSRF-Token, Authorization, X-Requested-With, If-Modified-Since";
        headers.AccessControlExposeHeaders = "Date";
        headers.AccessControlAllowCredentials = "true";
        if (!HttpMethods.IsOptions(context.Request.Method))
        {
            return false;
        }

        context.Response.StatusCode = StatusCodes.Status204NoContent;
        return true;
    }
}
