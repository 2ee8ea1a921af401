using System.Security.Cryptography;
using System.Text;
using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Client.Informers;
using Kapell.Client.Queues;
using Kapell.Controllers.Running;
using Kapell.Controllers.Shared;
using Kapell.Machinery;

namespace Kapell.Controllers.Certificates;

/// <summary>Publishes the root CA as the only ClusterTrustBundle of the signer kubernetes.io/kube-apiserver-serving.</summary>
/// <remarks>Kubernetes: pkg/controller/certificates/clustertrustbundlepublisher</remarks>
internal sealed class TrustBundlePublisher(KubeClient client, Informer bundles, string rootCa) : IReconciler<ObjectKey>
{
    public const string ControllerName = "kube-apiserver-serving-clustertrustbundle-publisher-controller";
    private const string Signer = "kubernetes.io/kube-apiserver-serving";
    private const int HashBytes = 12;

    public string Name => ControllerName;

    public static IController Create(ControllerContext context)
    {
        KubeClient client = context.ClientFor("kube-apiserver-serving-clustertrustbundle-publisher");
        return new OptionalController(client, [Resources.ClusterTrustBundles], context.Time, context.LogFor(ControllerName), resource =>
        {
            // The name holds a hash of the content, as upstream's does, so that both programs agree on it.
            byte[] hash = SHA256.HashData(Encoding.UTF8.GetBytes(context.Options.RootCa));
            ObjectKey key = new("", $"{Signer.Replace('/', ':')}:{Convert.ToHexStringLower(hash, 0, HashBytes)}");
            WorkQueue<ObjectKey> queue = context.Queue();
            Informer bundles = context.Informers.For(resource, new InformerOptions { FieldSelector = "spec.signerName=" + Signer });
            bundles.AddHandler(InformerHandler.ForAll(_ => queue.Add(key)));
            queue.Add(key);
            return new QueueController<ObjectKey>(new TrustBundlePublisher(client, bundles, context.Options.RootCa), queue, 1, [bundles],
                context.LogFor(ControllerName));
        });
    }

    public async Task<ReconcileResult> ReconcileAsync(ObjectKey key, CancellationToken cancellation)
    {
        // The bundles of earlier CAs are deleted only after the current one exists, so that pods never project an empty file.
        await PublishAsync(key, cancellation);
        foreach (KubeObject outdated in bundles.List().Where(b => b.Key != key && !b.IsDeleting))
        {
            try
            {
                await client.DeleteAsync(bundles.Resource, outdated.Key, DeleteOptions.None, cancellation);
            }
            catch (StatusException e) when (e.IsNotFound)
            {
                // The cache does not show the deletion yet.
            }
        }

        return ReconcileResult.Done;
    }

    private async Task PublishAsync(ObjectKey key, CancellationToken cancellation)
    {
        if (bundles.Get(key) is { } bundle)
        {
            if (bundle.Spec.Text("trustBundle") != rootCa)
            {
                JsonObject changed = bundle.ToNode();
                changed.Child("spec")["trustBundle"] = rootCa;
                await client.UpdateAsync(bundles.Resource, key, changed, cancellation);
            }

            return;
        }

        try
        {
            await client.CreateAsync(bundles.Resource, "", new JsonObject
            {
                ["apiVersion"] = bundles.Resource.ApiVersion, ["kind"] = "ClusterTrustBundle",
                ["metadata"] = new JsonObject { ["name"] = key.Name },
                ["spec"] = new JsonObject { ["signerName"] = Signer, ["trustBundle"] = rootCa },
            }, cancellation);
        }
        catch (StatusException e) when (e.IsAlreadyExists)
        {
            // The cache does not show the bundle yet.
        }
    }
}
