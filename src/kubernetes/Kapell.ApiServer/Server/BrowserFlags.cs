using System.Globalization;
using Kapell.ApiServer.Http;
using Kapell.Base;

namespace Kapell.ApiServer.Server;

/// <summary>The flags of <see cref="BrowserHeaders"/>.</summary>
internal static class BrowserFlags
{
    /// <returns>A function that adds the parsed values to the options.</returns>
    public static Func<ServerOptions, ServerOptions> Add(FlagSet set)
    {
        FlagValue<IReadOnlyList<string>> origins = set.List("cors-allowed-origins", [],
            @"Regular expressions for the origins of web pages that may call this server, such as //example\.com(:|$).");
        FlagValue<IReadOnlyList<string>> hsts = set.List("strict-transport-security-directives", [],
            "Send the header Strict-Transport-Security with these: max-age=SECONDS, includeSubDomains, preload.",
            static d => d is "includeSubDomains" or "preload" || (d.Split('=') is ["max-age", string age]
                && ulong.TryParse(age, NumberStyles.None, CultureInfo.InvariantCulture, out _))
                ? null : "write max-age=SECONDS, includeSubDomains or preload");
        return options =>
        {
            foreach (string origin in origins.Value)
            {
                _ = BrowserHeaders.Compile(origin);
            }

            return options with { CorsAllowedOrigins = origins.Value, HstsDirectives = hsts.Value };
        };
    }
}
