using Kapell.Client;
using Kapell.Client.Informers;
using Kapell.Client.Queues;
using Kapell.Controllers.Running;
using Kapell.Controllers.Shared;
using Kapell.Machinery;

namespace Kapell.Controllers.Certificates;

/// <summary>Deletes each PodCertificateRequest 15 minutes after its creation, whether or not it was answered.</summary>
/// <remarks>Kubernetes: pkg/controller/certificates/cleaner/pcrcleaner.go</remarks>
internal sealed class PodCertificateCleaner(KubeClient client, Informer requests, TimeProvider time) : IReconciler<ObjectKey>
{
    public const string ControllerName = "podcertificaterequest-cleaner-controller";
    private static readonly TimeSpan Lifetime = TimeSpan.FromMinutes(15);

    public string Name => ControllerName;

    public static IController Create(ControllerContext context)
    {
        KubeClient client = context.ClientFor("podcertificaterequestcleaner");
        return new OptionalController(client, [Resources.PodCertificateRequests], context.Time, context.LogFor(ControllerName), resource =>
        {
            WorkQueue<ObjectKey> queue = context.Queue();
            Informer requests = context.Informers.For(resource, new InformerOptions { MetadataOnly = true });
            requests.AddHandler(new InformerHandler { OnAdded = r => queue.Add(r.Key) });
            return new QueueController<ObjectKey>(new PodCertificateCleaner(client, requests, context.Time), queue, 1, [requests],
                context.LogFor(ControllerName));
        });
    }

    public async Task<ReconcileResult> ReconcileAsync(ObjectKey key, CancellationToken cancellation)
    {
        if (requests.Get(key) is not { IsDeleting: false } request)
        {
            return ReconcileResult.Done;
        }

        TimeSpan left = Lifetime - (time.GetUtcNow() - request.Created());
        if (left > TimeSpan.Zero)
        {
            return ReconcileResult.After(left);
        }

        try
        {
            await client.DeleteAsync(requests.Resource, key, new DeleteOptions { PreconditionUid = request.Uid }, cancellation);
        }
        catch (StatusException e) when (e.IsGoneOrReplaced)
        {
            // The request was deleted with its pod.
        }

        return ReconcileResult.Done;
    }
}
