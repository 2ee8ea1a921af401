using Kapell.ApiServer.Http;
using Kapell.Kinds.Views;

namespace Kapell.ApiServer.Admission;

/// <summary>
/// Drops spec.schedulingGroup from pods that do not have it yet. It runs only while PodGroups are not served, when such a pod would wait
/// for its group for ever.
/// </summary>
/// <remarks>Kubernetes drops the field while the gate GenericWorkload is off.</remarks>
internal sealed class DropSchedulingGroup : IAdmission
{
    public bool Handles(AdmissionRequest request) => AdmissionErrors.IsPod(request);

    public ValueTask MutateAsync(AdmissionRequest request, CancellationToken cancellation)
    {
        if (request.Old?.As<PodView>().Spec.SchedulingGroup.Exists != true)
        {
            request.New?.As<PodView>().Spec.SchedulingGroup.Json.Remove();
        }

        return ValueTask.CompletedTask;
    }

    public ValueTask ValidateAsync(AdmissionRequest request, CancellationToken cancellation) => ValueTask.CompletedTask;
}
