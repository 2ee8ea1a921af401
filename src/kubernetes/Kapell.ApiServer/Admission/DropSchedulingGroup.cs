using Kapell.ApiServer.Http;
using Kapell.Machinery;

namespace Kapell.ApiServer.Admission;

/// <summary>
/// Drops spec.schedulingGroup from pods that do not have it yet. It runs only while PodGroups are not served, when such a pod would wait
/// for its group for ever.
/// </summary>
/// <remarks>Kubernetes drops the field while the gate GenericWorkload is off.</remarks>
internal sealed class DropSchedulingGroup : IAdmission
{
    private const string Field = "schedulingGroup";

    public bool Handles(AdmissionRequest request) => AdmissionErrors.IsPod(request);

    public ValueTask MutateAsync(AdmissionRequest request, CancellationToken cancellation)
    {
        if (!request.OldObject.Object("spec").Has(Field))
        {
            request.Object.Object("spec")?.Remove(Field);
        }

        return ValueTask.CompletedTask;
    }

    public ValueTask ValidateAsync(AdmissionRequest request, CancellationToken cancellation) => ValueTask.CompletedTask;
}
