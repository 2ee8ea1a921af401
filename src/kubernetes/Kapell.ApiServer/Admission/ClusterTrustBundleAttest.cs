using System.Text.Json.Nodes;
using Kapell.ApiServer.Http;
using Kapell.Base;
using Kapell.Machinery;

namespace Kapell.ApiServer.Admission;

/// <summary>Requires the verb attest on a signer to create or change a ClusterTrustBundle of that signer.</summary>
/// <remarks>Kubernetes: plugin/pkg/admission/certificates/ctbattest</remarks>
internal sealed class ClusterTrustBundleAttest(IAuthorizer access) : IAdmission
{
    public bool Handles(AdmissionRequest request) => AdmissionErrors.Is(request, SignerAccess.Group, "clustertrustbundles")
        && request.Operation is AdmissionOperation.Create or AdmissionOperation.Update;

    public ValueTask MutateAsync(AdmissionRequest request, CancellationToken cancellation) => ValueTask.CompletedTask;

    public async ValueTask ValidateAsync(AdmissionRequest request, CancellationToken cancellation)
    {
        string signer = request.Object.Object("spec").Text("signerName");
        if (signer.Length > 0 && !KeepsContent(request) && !await access.MayUseSignerAsync(request.User, "attest", signer, cancellation))
        {
            throw AdmissionErrors.Forbidden(request, $"user not permitted to attest for signerName {GoQuote.Of(signer)}");
        }
    }

    /// <summary>
    /// True if an update keeps the spec, labels and annotations, as garbage collection and storage migration do. Pods select bundles by
    /// label, so a change of labels needs the verb too.
    /// </summary>
    private static bool KeepsContent(AdmissionRequest request) =>
        request.OldObject is { } old && JsonNode.DeepEquals(old["spec"], request.Object?["spec"])
        && ((string[])["labels", "annotations"]).All(
            field => JsonNode.DeepEquals(old.Object("metadata")?[field], request.Object.Object("metadata")?[field]));
}
