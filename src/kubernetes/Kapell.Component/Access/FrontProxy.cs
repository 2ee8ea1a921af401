using System.Security.Cryptography.X509Certificates;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Machinery;
using Microsoft.AspNetCore.Http;

namespace Kapell.Component.Access;

/// <summary>The front proxies that a port trusts, and the headers in which they name the user (<c>--requestheader-*</c>).</summary>
/// <param name="AllowedNames">The allowed common names of proxy certificates; empty allows any.</param>
public sealed record FrontProxy(
    IReadOnlyList<string> AllowedNames, IReadOnlyList<string> UserHeaders, IReadOnlyList<string> UidHeaders,
    IReadOnlyList<string> GroupHeaders, IReadOnlyList<string> ExtraPrefixes)
{
    /// <summary>The default: the <c>X-Remote-*</c> headers, and any common name.</summary>
    public static FrontProxy Usual { get; } = new([], ["x-remote-user"], [], ["x-remote-group"], ["x-remote-extra-"]);

    /// <summary>Reads the user's identity from the headers that a front proxy has set.</summary>
    /// <param name="proxy">The client certificate, already verified against the front-proxy CA.</param>
    /// <returns>Null when the proxy's name is not allowed, or the request names no user.</returns>
    public ClientIdentity? IdentityOf(X509Certificate2 proxy, IHeaderDictionary headers)
    {
        string First(IReadOnlyList<string> names) => names.Select(n => headers[n].ToString()).FirstOrDefault(v => v.Length > 0) ?? "";
        string user = First(UserHeaders);
        if (user.Length == 0 || (AllowedNames.Count > 0 && !AllowedNames.Contains(CertificateSubject.Of(proxy).CommonName)))
        {
            return null;
        }

        JsonObject extra = [];
        foreach (string prefix in ExtraPrefixes)
        {
            foreach (string header in headers.Keys.Where(h => h.StartsWith(prefix, StringComparison.OrdinalIgnoreCase)))
            {
                extra[Uri.UnescapeDataString(header[prefix.Length..].ToLowerInvariant())] =
                    new JsonArray([.. headers[header].Select(static v => (JsonNode?)v)]);
            }
        }

        string[] groups = [.. GroupHeaders.SelectMany(h => headers[h].OfType<string>()).Where(static g => g.Length > 0)];
        return new ClientIdentity(user, [.. groups.Union(["system:authenticated"])])
        {
            Uid = First(UidHeaders), Extra = extra.Count == 0 ? default : KubeObject.From(extra).Root,
        };
    }
}
