using System.Text;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Authorization;
using Kapell.ApiServer.Http;
using Kapell.Base;
using Kapell.Core.Certificates;
using Kapell.Machinery;

namespace Kapell.ApiServer.Admission;

/// <summary>
/// Checks that a user may approve or sign a CSR for its signer, and refuses API client CSRs for system:masters. Implements the plugins
/// CertificateApproval, CertificateSigning and CertificateSubjectRestriction.
/// </summary>
/// <param name="disabled">The names of the disabled admission plugins.</param>
internal sealed class CertificateAdmission(IAuthorizer access, IReadOnlyList<string> disabled) : IAdmission
{
    public bool Handles(AdmissionRequest request) =>
        AdmissionErrors.Is(request, SignerAccess.Group, "certificatesigningrequests")
            && request.Operation is AdmissionOperation.Create or AdmissionOperation.Update;

    public ValueTask MutateAsync(AdmissionRequest request, CancellationToken cancellation) => ValueTask.CompletedTask;

    public async ValueTask ValidateAsync(AdmissionRequest request, CancellationToken cancellation)
    {
        string signer = (request.OldObject ?? request.Object).Object("spec").Text("signerName");
        switch (request.Subresource)
        {
            case "approval" when On("CertificateApproval")
                && !await access.MayUseSignerAsync(request.User, "approve", signer, cancellation):
                throw AdmissionErrors.Forbidden(request, $"user not permitted to approve requests with signerName \"{signer}\"");
            case "status" when On("CertificateSigning") && IsSigned(request)
                && !await access.MayUseSignerAsync(request.User, "sign", signer, cancellation):
                throw AdmissionErrors.Forbidden(request, $"user not permitted to sign requests with signerName \"{signer}\"");
            case "" when On("CertificateSubjectRestriction") && request.Operation == AdmissionOperation.Create
                && signer == Signers.ApiClient && AsksForEverything(request.Object!):
                throw AdmissionErrors.Forbidden(request,
                    $"use of {Signers.ApiClient} signer with {AuthorizerUnion.PrivilegedGroup} group is not allowed");
            default:
                return;
        }
    }

    private bool On(string plugin) => !disabled.Contains(plugin);

    private static bool IsSigned(AdmissionRequest request)
    {
        JsonObject? now = request.Object.Object("status"), before = request.OldObject.Object("status");
        return now.Text("certificate") != before.Text("certificate") || !JsonNode.DeepEquals(now?["conditions"], before?["conditions"]);
    }

    private static bool AsksForEverything(JsonObject request)
    {
        string text = request.Object("spec").Text("request");
        byte[] pem = new byte[text.Length];
        return GoBase64.TryDecode(text, pem, out int length)
            && SigningRequest.TryRead(Encoding.ASCII.GetString(pem, 0, length), out SigningRequest? read, out _)
            && read!.Subject.Organizations.Contains(AuthorizerUnion.PrivilegedGroup);
    }
}
