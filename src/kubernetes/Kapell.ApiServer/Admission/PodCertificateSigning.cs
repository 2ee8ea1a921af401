using System.Text.Json.Nodes;
using Kapell.ApiServer.Http;
using Kapell.Base;
using Kapell.Machinery;

namespace Kapell.ApiServer.Admission;

/// <summary>Requires the verb sign on a PodCertificateRequest's signer to change its status. This check cannot be disabled.</summary>
/// <remarks>Kubernetes: pkg/registry/certificates/podcertificaterequest StatusStrategy</remarks>
internal sealed class PodCertificateSigning(IAuthorizer access) : IAdmission
{
    public bool Handles(AdmissionRequest request) =>
        request.Subresource == "status" && AdmissionErrors.Is(request, SignerAccess.Group, "podcertificaterequests");

    public ValueTask MutateAsync(AdmissionRequest request, CancellationToken cancellation) => ValueTask.CompletedTask;

    public async ValueTask ValidateAsync(AdmissionRequest request, CancellationToken cancellation)
    {
        string signer = request.OldObject.Object("spec").Text("signerName");
        if (!JsonNode.DeepEquals(request.OldObject.Object("status") ?? [], request.Object.Object("status") ?? [])
            && !await access.MayUseSignerAsync(request.User, "sign", signer, cancellation))
        {
            throw new StatusException(Status.Invalid(request.Definition.GroupVersionKind.GroupKind, request.Name,
            [
                FieldError.Forbidden(FieldPath.New("spec", "signerName"),
                    $"User {GoQuote.Of(request.User.Name)} is not permitted to \"sign\" for signer {GoQuote.Of(signer)}"),
            ]));
        }
    }
}
