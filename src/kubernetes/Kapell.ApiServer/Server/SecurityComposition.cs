using Kapell.ApiServer.Http;
using Kapell.ApiServer.Server;

namespace Kapell.ApiServer.Authentication;

/// <summary>Adds authentication, authorization, admission and subresources to the parts of one server.</summary>
[Obsolete($"Use {nameof(ApiServerHost)}, which builds a whole server.")]
public static class SecurityComposition
{
    /// <summary>Adds the authenticators, authorizer, admission plugins and subresources to <paramref name="parts"/>.</summary>
    public static void AddTo(ServerParts parts, ServerContext context) =>
        parts.Authorizers.Add(ApiServerBuilder.AddSecurity(parts, context, new Mirrors(context, parts)));
}
