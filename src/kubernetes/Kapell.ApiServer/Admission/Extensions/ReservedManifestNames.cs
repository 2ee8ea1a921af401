using Kapell.ApiServer.Http;
using Kapell.Kinds.Resources.AdmissionRegistration;
using Kapell.Machinery;

namespace Kapell.ApiServer.Admission.Extensions;

/// <summary>Refuses new policies, bindings and webhook configurations whose names are reserved for manifest files.</summary>
internal sealed class ReservedManifestNames : IAdmission
{
    public bool Handles(AdmissionRequest request) =>
        request.Operation == AdmissionOperation.Create && request.Definition.Group == AdmissionResources.Group;

    public ValueTask MutateAsync(AdmissionRequest request, CancellationToken cancellation) => ValueTask.CompletedTask;

    public ValueTask ValidateAsync(AdmissionRequest request, CancellationToken cancellation)
    {
        string name = request.Object.Object("metadata").Text("name");
        return !name.EndsWith(ManifestReader.Suffix, StringComparison.Ordinal) ? ValueTask.CompletedTask
            : throw new StatusException(Status.Invalid(request.Definition.GroupVersionKind.GroupKind, name,
            [
                FieldError.Invalid(FieldPath.New("metadata", "name"), name,
                    $"names ending in {ManifestReader.Suffix} are reserved for manifest files"),
            ]));
    }
}
