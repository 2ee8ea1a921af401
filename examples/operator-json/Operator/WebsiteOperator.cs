using System.Text.Json.Nodes;
using k8s.Models;
using Kapell.Client;
using Kapell.Client.Models;
using Kapell.Client.Operators;
using Kapell.Client.Queues;
using Kapell.Machinery;
using Microsoft.Extensions.Logging;

namespace Operator;

public sealed class WebsiteOperator(KubeClient client, TimeProvider time, ILoggerFactory logs)
{
    public static readonly GroupVersionResource Websites = new("example.com", "v1", "websites");
    private const string Manager = "website-operator";

    public Task RunAsync(CancellationToken stopping) => new KubeController(client, time, logs)
    {
        Name = Manager,
        Resource = Websites,
        Owns = [Resources.Deployments],
        Reconcile = ReconcileAsync,
        Finalizer = new("example.com/listing", (site, token) => client.DeleteIfExistsAsync(Resources.ConfigMaps, Listing(site), token)),
    }.RunAsync(stopping);

    // An owner reference cannot cross namespaces, so the finalizer deletes the listing.
    private static ObjectKey Listing(KubeObject site) => new("kube-public", $"{site.Namespace}.{site.Name}");

    private async Task<ReconcileResult> ReconcileAsync(KubeObject site, CancellationToken token)
    {
        V1ConfigMap listing = new() { Metadata = new() { NamespaceProperty = Listing(site).Namespace, Name = Listing(site).Name } };
        await client.ApplyAsync(listing, Manager, cancellation: token);

        Dictionary<string, string> labels = new() { ["website"] = site.Name };
        V1Deployment deployment = await client.ApplyAsync(new V1Deployment
        {
            Metadata = new() { Name = site.Name },
            Spec = new()
            {
                Replicas = (int)site.Spec.Long("replicas"),
                Selector = new() { MatchLabels = labels },
                Template = new()
                {
                    Metadata = new() { Labels = labels },
                    Spec = new() { Containers = [new() { Name = "web", Image = site.Spec.Text("image") }] },
                },
            },
        }, Manager, owner: site, token);

        JsonObject status = new() { ["ready"] = deployment.Status?.ReadyReplicas ?? 0, ["observedGeneration"] = site.Generation };
        await client.ApplyStatusAsync(Websites, site, status, Manager, token);
        return ReconcileResult.Done;
    }
}
