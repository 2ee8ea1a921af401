using Kapell.ApiServer.Http;
using Kapell.ApiServer.Registry;
using Kapell.Kinds.Resources.AdmissionRegistration;
using Kapell.Machinery;

namespace Kapell.ApiServer.Admission;

/// <summary>
/// Refuses writes while a webhook configuration, a policy, or the namespace's quota or LimitRange is damaged in the store. The other
/// plugins do not see such an object, and would admit what it forbids.
/// </summary>
internal sealed class DamagedGuards(ResourceSet resources, Func<ResourceDefinition, IEnumerable<string>> damagedKeys) : IAdmission
{
    private static readonly string[] Components = ["system:node:", "system:kube-", "system:serviceaccount:kube-system:"];
    private readonly ResourceDefinition[] _guards = [.. resources.All.Where(IsGuard)];

    public bool Handles(AdmissionRequest request) => DamagedGuardOf(request) is not null && !IsExempt(request);

    public ValueTask MutateAsync(AdmissionRequest request, CancellationToken cancel) => ValidateAsync(request, cancel);

    public ValueTask ValidateAsync(AdmissionRequest request, CancellationToken cancel)
    {
        if (DamagedGuardOf(request) is { } guard)
        {
            throw new StatusException(Status.InternalError(
                $"{guard} is damaged in the store, so this request cannot be checked. Delete that object, and create it again"));
        }

        return ValueTask.CompletedTask;
    }

    private static bool IsGuard(ResourceDefinition resource) =>
        resource is { Group: AdmissionResources.Group } or { Group: "", Plural: "resourcequotas" or "limitranges" };

    /// <summary>True for the writes that replace a guard, and for those that keep the existing pods running and reachable.</summary>
    private static bool IsExempt(AdmissionRequest request)
    {
        bool isLeaseOrReview = request.Definition.Group is "coordination.k8s.io" or "authentication.k8s.io" or "authorization.k8s.io";
        if (isLeaseOrReview || IsGuard(request.Definition))
        {
            return true;
        }

        bool createsPod = request is { Definition: { Group: "", Plural: "pods" }, Subresource: "", Operation: AdmissionOperation.Create };
        return !createsPod && Array.Exists(Components, prefix => request.User.Name.StartsWith(prefix, StringComparison.Ordinal));
    }

    private string? DamagedGuardOf(AdmissionRequest request)
    {
        foreach (ResourceDefinition guard in _guards)
        {
            foreach (string key in damagedKeys(guard))
            {
                if (!guard.Namespaced || key.StartsWith(request.Namespace + "/", StringComparison.Ordinal))
                {
                    return $"{guard.Plural} {key}";
                }
            }
        }

        return null;
    }
}
