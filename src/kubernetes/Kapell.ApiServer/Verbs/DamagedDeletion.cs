using Kapell.ApiServer.Authorization;
using Kapell.ApiServer.Http;
using Kapell.ApiServer.Registry;
using Kapell.ApiServer.Storage;
using Kapell.Machinery;

namespace Kapell.ApiServer.Verbs;

/// <summary>
/// Deletes an object whose value is damaged in the store. Admission cannot see it, and its finalizers are unknown, so the user needs the
/// verb with which upstream guards such a deletion.
/// </summary>
/// <remarks>Kubernetes: apiserver/pkg/endpoints/handlers/delete.go authorizeUnsafeDelete</remarks>
internal sealed class DamagedDeletion(IAuthorizer authorizer, EtcdStorage storage, Func<IEnumerable<KubeObject>> volumes)
{
    /// <summary>True if a plain deletion has failed for that damage. Preconditions cannot be checked without the object.</summary>
    public static bool Applies(StatusException failure, DeleteOptions options) =>
        failure.Status.Reason == EtcdStorage.ReadError && options.Preconditions is null or { Uid: null, ResourceVersion: null };

    public async Task DeleteAsync(VerbRequest request)
    {
        ResourceDefinition definition = request.Definition;
        AuthorizationAttributes unsafeDelete = new()
        {
            User = request.User,
            Verb = "unsafe-delete-ignore-read-errors",
            Group = definition.Group,
            Version = definition.Version,
            Resource = definition.Plural,
            Namespace = request.Namespace,
            Name = request.Name,
        };
        if (!(await authorizer.AuthorizeAsync(unsafeDelete, request.Cancel)).Allowed)
        {
            throw new StatusException(Status.Forbidden(
                definition.GroupResource, request.Name, "it is damaged in the store, and " + unsafeDelete.Denial()));
        }

        if (definition is { Group: "", Plural: "persistentvolumeclaims" } && VolumeDeletedWith(request) is { } volume)
        {
            throw new StatusException(Status.Forbidden(definition.GroupResource, request.Name,
                $"it is damaged in the store, and its deletion would delete the files of its volume, even under a running pod. First run: "
                + $"kubectl patch pv {volume.Name} " + """-p '{"spec":{"persistentVolumeReclaimPolicy":"Retain"}}'"""));
        }

        if (!await storage.TryRemoveDamagedAsync(definition, request.Namespace, request.Name, request.DryRun, request.Cancel))
        {
            throw new StatusException(Status.Conflict(definition.GroupResource, request.Name, "it was repaired or changed; try again"));
        }

        request.Warn("the object is damaged in the store, so it is deleted without admission, finalizers and grace period");
    }

    private KubeObject? VolumeDeletedWith(VerbRequest claim) => volumes().FirstOrDefault(volume =>
        volume.Spec.Text("persistentVolumeReclaimPolicy") != "Retain"
        && volume.Spec.Get("claimRef").Text("namespace") == claim.Namespace && volume.Spec.Get("claimRef").Text("name") == claim.Name);
}
