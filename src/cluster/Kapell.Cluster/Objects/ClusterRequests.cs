using System.Security.Cryptography.X509Certificates;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Client;
using Kapell.Cluster.DataFolder;
using Kapell.Component;
using Kapell.Machinery;

namespace Kapell.Cluster.Objects;

/// <summary>The connections of a machine to its API server, and the requests that a cluster's commands share.</summary>
internal static class ClusterRequests
{
    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(10); // ample for the loopback

    /// <summary>Connects to this server's own API server as administrator.</summary>
    public static KubeClient AsAdministrator(ClusterLayout layout, int port, TimeProvider time) =>
        new(AdministratorOf(layout, new UriBuilder(Uri.UriSchemeHttps, "127.0.0.1", port).Uri), time);

    public static RestConfig AdministratorOf(ClusterLayout layout, Uri server)
    {
        X509Certificate2Collection authorities = [];
        authorities.ImportFromPemFile(layout.PkiFile("ca.crt"));
        return new RestConfig
        {
            Server = server,
            Authorities = authorities,
            Timeout = Timeout,
            ClientCertificate = TlsCertificate.FromPemFile(layout.PkiFile("super-admin.crt"), layout.PkiFile("super-admin.key")),
            UserAgent = "kapell-up",
        };
    }

    public static KubeClient AsNode(ClusterLayout layout, TimeProvider time) =>
        new(Kubeconfig.LoadRestConfig(layout.ConfFile("kubelet.kubeconfig")) with { Timeout = Timeout }, time);

    public static Task<KubeObject> MergeAsync(this KubeClient client, GroupVersionResource resource, ObjectKey key, JsonObject patch,
        CancellationToken stopping) => client.PatchAsync(resource, key, PatchKind.Merge, patch, stopping);

    /// <param name="value">Null removes the annotation.</param>
    public static Task AnnotateAsync(this KubeClient client, GroupVersionResource resource, ObjectKey key, string name, string? value,
        CancellationToken stopping) => client.MergeAsync(resource, key,
        new JsonObject { ["metadata"] = new JsonObject { ["annotations"] = new JsonObject { [name] = value } } }, stopping);

    /// <summary>Sets one key of a ConfigMap, which is created if necessary. Null removes the key.</summary>
    public static async Task SetDataAsync(this KubeClient client, ObjectKey map, string name, string? value, CancellationToken stopping)
    {
        JsonObject json = new() { ["data"] = new JsonObject { [name] = value } };
        if (await client.FindAsync(Resources.ConfigMaps, map, stopping) is not null)
        {
            await client.MergeAsync(Resources.ConfigMaps, map, json, stopping);
        }
        else if (value is not null)
        {
            (json["apiVersion"], json["kind"], json["metadata"]) = ("v1", "ConfigMap", new JsonObject { ["name"] = map.Name });
            await client.CreateAsync(Resources.ConfigMaps, map.Namespace, json, stopping);
        }
    }
}
