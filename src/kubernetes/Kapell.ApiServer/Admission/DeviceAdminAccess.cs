using System.Text.Json.Nodes;
using Kapell.ApiServer.Authentication;
using Kapell.ApiServer.Http;
using Kapell.Machinery;

namespace Kapell.ApiServer.Admission;

/// <summary>
/// Refuses resource claims with adminAccess unless their namespace has the admin-access label. Admin access reaches devices that other pods
/// use, and only administrators can set the label.
/// </summary>
/// <remarks>Kubernetes: pkg/apis/resource/validation AuthorizedForAdmin</remarks>
internal sealed class DeviceAdminAccess(IObjectLookup objects) : IAdmission
{
    private const string Label = "resource.kubernetes.io/admin-access";

    public bool Handles(AdmissionRequest request) => request.Definition.Group == "resource.k8s.io"
        && request.Definition.Plural is "resourceclaims" or "resourceclaimtemplates"
        && request.Operation is AdmissionOperation.Create or AdmissionOperation.Update;

    public ValueTask MutateAsync(AdmissionRequest request, CancellationToken cancellation) => ValueTask.CompletedTask;

    public async ValueTask ValidateAsync(AdmissionRequest request, CancellationToken cancellation)
    {
        Func<JsonObject?, IEnumerable<FieldPath>> find = request.Subresource == "status" ? AdminResults : AdminRequests;
        FieldPath[] asked = [.. find(request.Object)];
        if (asked.Length == 0 || find(request.OldObject).Any())
        {
            return; // the spec and an allocation are immutable, so they were checked when they were set
        }

        KubeObject? space = await objects.FindAsync("", "namespaces", new ObjectKey("", request.Namespace), cancellation);
        if (space?.Labels.GetValueOrDefault(Label) != "true")
        {
            throw new StatusException(Status.Invalid(request.Definition.GroupVersionKind.GroupKind, AdmissionErrors.NameOf(request),
                [.. asked.Select(static p => FieldError.Forbidden(p,
                    $"admin access to devices requires the `{Label}: true` label on the containing namespace"))]));
        }
    }

    private static IEnumerable<FieldPath> AdminResults(JsonObject? claim) =>
        claim.Object("status").Object("allocation").Object("devices").Items("results").Index().Where(static r => r.Item.Bool("adminAccess"))
            .Select(static r => FieldPath.New("status", "allocation", "devices", "results").Index(r.Index).Child("adminAccess"));

    private static IEnumerable<FieldPath> AdminRequests(JsonObject? claim)
    {
        bool isTemplate = claim.Object("spec").Has("spec");
        JsonObject? spec = isTemplate ? claim.Object("spec").Object("spec") : claim.Object("spec");
        FieldPath path = (isTemplate ? FieldPath.New("spec", "spec") : FieldPath.New("spec")).Child("devices", "requests");
        int i = 0;
        foreach (JsonObject request in spec.Object("devices").Items("requests"))
        {
            FieldPath at = path.Index(i++);
            if (request.Object("exactly").Bool("adminAccess"))
            {
                yield return at.Child("exactly", "adminAccess");
            }
            else if (request.Bool("adminAccess"))
            {
                yield return at.Child("adminAccess");
            }
        }
    }
}
