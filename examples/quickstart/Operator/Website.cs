using k8s.Models;
using Kapell.Client.Models;
using Kapell.Client.Queues;

namespace Operator;

[KubernetesEntity(Group = "example.com", ApiVersion = "v1", Kind = "Website", PluralName = "websites")]
public sealed class Website : CustomResource<WebsiteSpec, WebsiteStatus>;

public sealed record WebsiteSpec(string Image, int Replicas = 1);

public sealed record WebsiteStatus([PrinterColumn] int Ready, long? ObservedGeneration);

[Owns<V1Deployment>, Uses<V1ConfigMap>("create", "patch", "delete")]
public sealed class WebsiteReconciler(IKubeApi kube) : IKubeFinalizer<Website>
{
    public string Finalizer => "example.com/listing";

    public async Task<ReconcileResult> ReconcileAsync(Website site, CancellationToken token)
    {
        await kube.In("kube-public").ApplyAsync(new V1ConfigMap { Metadata = new() { Name = Listing(site) } }, token);

        Dictionary<string, string> labels = new() { ["website"] = site.Name() };
        V1PodSpec pod = new() { Containers = [new() { Name = "web", Image = site.Spec.Image }] };
        V1Deployment deployment = await kube.ApplyAsync(new V1Deployment
        {
            Metadata = new() { Name = site.Name() },
            Spec = new()
            {
                Replicas = site.Spec.Replicas,
                Selector = new() { MatchLabels = labels },
                Template = new() { Metadata = new() { Labels = labels }, Spec = pod },
            },
        }, owner: site, token);

        await kube.PatchStatusAsync(site, s => s.Status = new(deployment.Status?.ReadyReplicas ?? 0, site.Generation()), token);
        return ReconcileResult.Done;
    }

    // An owner reference cannot cross namespaces, so the finalizer deletes the listing.
    public Task FinalizeAsync(Website site, CancellationToken token) =>
        kube.In("kube-public").DeleteAsync<V1ConfigMap>(Listing(site), token);

    private static string Listing(Website site) => $"{site.Namespace()}.{site.Name()}";
}
