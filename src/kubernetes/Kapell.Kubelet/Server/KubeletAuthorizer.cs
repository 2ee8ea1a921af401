using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Component.Access;

namespace Kapell.Kubelet.Server;

/// <summary>Authorizes requests to the kubelet with SubjectAccessReviews, like upstream's Webhook mode, and caches the decisions.</summary>
internal sealed class KubeletAuthorizer(KubeClient? client, KubeletOptions options, TimeProvider time)
{
    private readonly AccessReviews _reviews = new(client, time) { KeepAllowed = options.KeepAllowed, KeepDenied = options.KeepDenied };

    /// <summary>
    /// The node subresources that authorize a path; any one of them suffices. Monitoring paths have their own subresource, some paths
    /// accept their own or <c>proxy</c>, and all others require <c>proxy</c>.
    /// </summary>
    /// <remarks>Kubernetes: pkg/kubelet/server/auth.go</remarks>
    public static string[] SubresourcesOf(string path) => path.Split('/', 3) switch
    {
        ["", "stats", ..] => ["stats"],
        ["", "metrics", ..] => ["metrics"],
        ["", "logs", ..] => ["log"],
        ["", "checkpoint", ..] => ["checkpoint"],
        ["", "statusz", ..] => ["statusz"],
        ["", "flagz", ..] => ["configz"],
        ["", "pods" or "runningpods", ..] => ["pods", "proxy"],
        ["", "healthz", ..] => ["healthz", "proxy"],
        ["", "configz", ..] => ["configz", "proxy"],
        _ => ["proxy"],
    };

    /// <returns>Null if the request is allowed, else upstream's Forbidden message.</returns>
    public async Task<string?> RefusalAsync(ClientIdentity who, string method, string path, CancellationToken cancellation)
    {
        if (options.AuthorizationMode == "AlwaysAllow")
        {
            return null;
        }

        string verb = method switch { "POST" => "create", "PUT" => "update", "PATCH" => "patch", "DELETE" => "delete", _ => "get" };
        string[] subresources = SubresourcesOf(path);
        foreach (string subresource in subresources)
        {
            JsonObject asked = new() { ["verb"] = verb, ["resource"] = "nodes", ["subresource"] = subresource, ["name"] = options.NodeName,
                ["version"] = "v1" };
            if (await _reviews.MayAsync(who, "resourceAttributes", asked, cancellation))
            {
                return null;
            }
        }

        return $"Forbidden (user={who.User}, verb={verb}, resource=nodes, subresource(s)=[{string.Join(' ', subresources)}])";
    }
}
