using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Component.Access;

namespace Kapell.Kubelet.Server;

/// <summary>
/// Asks the API server whether a client may use the kubelet, as upstream's webhook mode does; answers are kept for a while.
/// </summary>
internal sealed class KubeletAuthorizer(KubeClient? client, KubeletOptions options, TimeProvider time)
{
    private readonly AccessReviews _reviews = new(client, time) { KeepAllowed = options.KeepAllowed, KeepDenied = options.KeepDenied };

    /// <summary>
    /// The rights on the node that open a path; one of them is enough. Monitoring needs no more than its own, and some paths have a right
    /// of their own beside <c>proxy</c>, which opens the rest. // Kubernetes: pkg/kubelet/server/auth.go
    /// </summary>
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

    /// <returns>Null when allowed, else upstream's words.</returns>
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
