using System.Security.Cryptography;
using System.Text;
using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Client.Informers;
using Kapell.Client.Queues;
using Kapell.Controllers.Running;
using Kapell.Controllers.Shared;
using Kapell.Core.Certificates;
using Kapell.Machinery;

namespace Kapell.Controllers.Certificates;

/// <summary>Signs approved requests for the built-in signers. Requests for other signers are left alone.</summary>
/// <remarks>Kubernetes: pkg/controller/certificates/signer</remarks>
internal sealed class CertificateSigningController : IReconciler<ObjectKey>
{
    private readonly KubeClient _client;
    private readonly Informer _requests;
    private readonly IReadOnlyDictionary<string, ClusterSigner> _signers;
    private readonly TimeProvider _time;

    private CertificateSigningController(
        ControllerContext context, WorkQueue<ObjectKey> queue, IReadOnlyDictionary<string, ClusterSigner> signers)
    {
        _client = context.ClientFor("certificate-controller");
        _time = context.Time;
        _signers = signers;
        _requests = context.Informers.For(Resources.CertificateSigningRequests);
        _requests.AddHandler(InformerHandler.ForAll(r => queue.Add(r.Key)));
    }

    public string Name => "certificatesigningrequest-signing-controller";

    public static IController? Create(ControllerContext context)
    {
        if (context.Options.Signers is not { } open)
        {
            return null;
        }

        WorkQueue<ObjectKey> queue = context.Queue();
        CertificateSigningController c = new(context, queue, open(context.RandomFor()));
        return new QueueController<ObjectKey>(c, queue, 1, [c._requests], context.LogFor(c.Name));
    }

    public async Task<ReconcileResult> ReconcileAsync(ObjectKey key, CancellationToken cancellation)
    {
        if (_requests.Get(key) is not { } csr || csr.Certificate().Length > 0 || !csr.HasCondition("Approved") || csr.HasCondition("Denied")
            || csr.HasCondition("Failed")
            || !_signers.TryGetValue(csr.Signer(), out ClusterSigner? signer)
            || csr.Request() is not { } request)
        {
            return ReconcileResult.Done;
        }

        JsonObject json = csr.ToNode();
        JsonObject status = json.Child("status");
        string? fault = Signers.FaultOf(csr.Signer(), request, csr.Usages());
        if (fault is null)
        {
            try
            {
                status["certificate"] = Convert.ToBase64String(Encoding.ASCII.GetBytes(
                    signer.Sign(request, csr.Usages(), csr.Spec.Long("expirationSeconds"), _time.GetUtcNow(),
                        backdates: !IsRejoin(csr))));
            }
            catch (CryptographicException e)
            {
                fault = e.Message;
            }
        }

        if (fault is not null)
        {
            Conditions.Set(status, "Failed", "True", "SignerValidationFailure", fault, _time.GetUtcNow(), withUpdateTime: true);
        }

        await _client.UpdateStatusAsync(Resources.CertificateSigningRequests, key, json, cancellation);
        return ReconcileResult.Done;
    }

    /// <summary>True if a machine with an invitation asks for a certificate that does not reach back before its removal.</summary>
    private static bool IsRejoin(KubeObject csr) => csr.Annotations.ContainsKey(NodeRevocation.NoBackdating)
        && csr.Spec.Text("username").StartsWith("system:bootstrap:", StringComparison.Ordinal);
}
