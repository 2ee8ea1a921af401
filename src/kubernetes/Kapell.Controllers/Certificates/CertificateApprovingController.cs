using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Client.Informers;
using Kapell.Client.Queues;
using Kapell.Controllers.Running;
using Kapell.Controllers.Shared;
using Kapell.Core.Certificates;
using Kapell.Machinery;

namespace Kapell.Controllers.Certificates;

/// <summary>Auto-approves requests for kubelet client certificates if a SubjectAccessReview allows them.</summary>
/// <remarks>Kubernetes: pkg/controller/certificates/approver</remarks>
internal sealed class CertificateApprovingController : IReconciler<ObjectKey>
{
    private static readonly GroupVersionResource Reviews = new("authorization.k8s.io", "v1", "subjectaccessreviews");
    private readonly KubeClient _client;
    private readonly Informer _requests;
    private readonly TimeProvider _time;

    private CertificateApprovingController(ControllerContext context, WorkQueue<ObjectKey> queue)
    {
        _client = context.ClientFor("certificate-controller");
        _time = context.Time;
        _requests = context.Informers.For(Resources.CertificateSigningRequests);
        _requests.AddHandler(InformerHandler.ForAll(r => queue.Add(r.Key)));
    }

    public string Name => "certificatesigningrequest-approving-controller";

    public static IController Create(ControllerContext context)
    {
        WorkQueue<ObjectKey> queue = context.Queue();
        CertificateApprovingController c = new(context, queue);
        return new QueueController<ObjectKey>(c, queue, 1, [c._requests], context.LogFor(c.Name));
    }

    public async Task<ReconcileResult> ReconcileAsync(ObjectKey key, CancellationToken cancellation)
    {
        if (_requests.Get(key) is not { } csr || !csr.IsUndecided()
            || csr.Signer() != Signers.KubeletClient || csr.Request() is not { } request
            || Signers.KubeletClientFault(request, csr.Usages()) is not null)
        {
            return ReconcileResult.Done;
        }

        bool isOwn = csr.Spec.Text("username") == request.Subject.CommonName;
        if (isOwn && await MayAsync(csr, "selfnodeclient", cancellation))
        {
            await _client.ApproveAsync(csr, "Auto approving self kubelet client certificate after SubjectAccessReview.", _time.GetUtcNow(),
                cancellation);
        }
        else if (await MayAsync(csr, "nodeclient", cancellation))
        {
            await _client.ApproveAsync(csr, "Auto approving kubelet client certificate after SubjectAccessReview.", _time.GetUtcNow(),
                cancellation);
        }

        return ReconcileResult.Done;
    }

    private async Task<bool> MayAsync(KubeObject csr, string subresource, CancellationToken cancellation)
    {
        JsonObject spec = new()
        {
            ["user"] = csr.Spec.Text("username"), ["uid"] = csr.Spec.Text("uid"), ["groups"] = csr.Spec.Get("groups").Node(),
            ["resourceAttributes"] = new JsonObject
            {
                ["group"] = "certificates.k8s.io", ["resource"] = "certificatesigningrequests", ["verb"] = "create",
                ["subresource"] = subresource,
            },
        };
        if (csr.Spec.Get("extra").Node() is { } extra)
        {
            spec["extra"] = extra;
        }

        KubeObject answer = await _client.CreateAsync(
            Reviews, "", new JsonObject { ["apiVersion"] = "authorization.k8s.io/v1", ["kind"] = "SubjectAccessReview", ["spec"] = spec },
            cancellation);
        return answer.Status.Bool("allowed");
    }
}
