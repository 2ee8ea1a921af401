using Kapell.ApiServer.Http;
using Kapell.Client.Certificates;
using Microsoft.AspNetCore.Http;

namespace Kapell.ApiServer.Authentication;

/// <summary>
/// Authenticates the user in the request headers of a front proxy whose certificate chains to --requestheader-client-ca-file.
/// </summary>
/// <remarks>Kubernetes: apiserver/pkg/authentication/request/headerrequest</remarks>
internal sealed class FrontProxyAuthenticator(ServerOptions options, TimeProvider time) : IAuthenticator
{
    private readonly ClientCertificateCheck _dates = new([], time);

    public ValueTask<AuthenticationResult> AuthenticateAsync(HttpContext context, CancellationToken cancellation) =>
        ValueTask.FromResult(Read(context));

    private AuthenticationResult Read(HttpContext context)
    {
        if (context.Features.Get<CallerCertificate>() is not { ProxyFault: null } proxy)
        {
            return AuthenticationResult.NotMine;
        }

        IHeaderDictionary headers = context.Request.Headers;
        string name = options.RequestHeaderUsernameHeaders.Select(h => headers[h].ToString()).FirstOrDefault(v => v.Length > 0) ?? "";
        if (name.Length == 0)
        {
            return AuthenticationResult.NotMine;
        }

        if (_dates.DateFaultOf(proxy.Certificate) is { } fault)
        {
            return AuthenticationResult.Fail(fault);
        }

        string proxyName = proxy.Subject.CommonName;
        if (options.RequestHeaderAllowedNames.Count > 0 && !options.RequestHeaderAllowedNames.Contains(proxyName))
        {
            return AuthenticationResult.Fail(
                $"the front proxy's certificate names {proxyName}, which --requestheader-allowed-names does not list");
        }

        return AuthenticationResult.Of(new UserInfo
        {
            Name = name,
            Uid = options.RequestHeaderUidHeaders.Select(h => headers[h].ToString()).FirstOrDefault(v => v.Length > 0) ?? "",
            Groups = [.. options.RequestHeaderGroupHeaders.SelectMany(h => headers[h].OfType<string>()).Where(g => g.Length > 0)],
            Extra = ExtraOf(headers),
        });
    }

    private Dictionary<string, IReadOnlyList<string>> ExtraOf(IHeaderDictionary headers)
    {
        Dictionary<string, IReadOnlyList<string>> extra = new(StringComparer.Ordinal);
        foreach (string prefix in options.RequestHeaderExtraHeadersPrefix)
        {
            foreach ((string header, Microsoft.Extensions.Primitives.StringValues values) in headers)
            {
                if (header.StartsWith(prefix, StringComparison.OrdinalIgnoreCase))
                {
                    string key = Uri.UnescapeDataString(header[prefix.Length..].ToLowerInvariant());
                    extra[key] = [.. extra.GetValueOrDefault(key, []), .. values.OfType<string>()];
                }
            }
        }

        return extra;
    }
}
