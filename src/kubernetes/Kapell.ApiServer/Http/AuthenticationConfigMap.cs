using System.Text.Json.Nodes;

namespace Kapell.ApiServer.Http;

/// <summary>
/// The ConfigMap <c>extension-apiserver-authentication</c>, from which aggregated API servers learn the client CAs and front proxy headers.
/// </summary>
/// <remarks>Kubernetes: pkg/controlplane/controller/clusterauthenticationtrust</remarks>
internal static class AuthenticationConfigMap
{
    public const string Name = "extension-apiserver-authentication";

    /// <summary>The ConfigMap's data; empty if no client CA is configured.</summary>
    public static JsonObject Data(ServerOptions options)
    {
        JsonObject data = [];
        if (options.ClientCaFile.Length > 0)
        {
            data["client-ca-file"] = File.ReadAllText(options.ClientCaFile);
        }

        if (options.RequestHeaderClientCaFile.Length > 0)
        {
            data["requestheader-allowed-names"] = List(options.RequestHeaderAllowedNames);
            data["requestheader-client-ca-file"] = File.ReadAllText(options.RequestHeaderClientCaFile);
            data["requestheader-extra-headers-prefix"] = List(options.RequestHeaderExtraHeadersPrefix);
            data["requestheader-group-headers"] = List(options.RequestHeaderGroupHeaders);
            data["requestheader-username-headers"] = List(options.RequestHeaderUsernameHeaders);
            if (options.RequestHeaderUidHeaders.Count > 0)
            {
                data["requestheader-uid-headers"] = List(options.RequestHeaderUidHeaders);
            }
        }

        return data;
    }

    private static string List(IReadOnlyList<string> values) => new JsonArray([.. values.Select(v => (JsonNode)v)]).ToJsonString();
}
