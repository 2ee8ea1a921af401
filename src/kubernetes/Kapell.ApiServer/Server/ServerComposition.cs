using Kapell.ApiServer.Authentication;

namespace Kapell.ApiServer.Http;

/// <summary>Composes an API server's authentication, authorization and admission without starting a server.</summary>
[Obsolete($"Use {nameof(ApiServerHost)}, which builds a whole server.")]
public static class ServerComposition
{
    /// <summary>Creates server parts with the authenticators, authorizer, admission plugins and subresources.</summary>
    public static ServerParts Compose(ServerContext context)
    {
        ServerParts parts = new();
        SecurityComposition.AddTo(parts, context);
        return parts;
    }
}
