using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Client.Events;
using Kapell.Client.Informers;
using Kapell.Controllers.Shared;
using Kapell.Core.Volumes;
using Kapell.Machinery;

namespace Kapell.Controllers.Volumes;

/// <summary>Derives a volume's phase from its claim. A provisioner deletes the data of a Released volume.</summary>
/// <remarks>Kubernetes: pkg/controller/volume/persistentvolume/pv_controller.go syncVolume</remarks>
internal sealed class VolumePhases(KubeClient client, Informer claims, EventRecorder events)
{
    public async Task SyncAsync(KubeObject volume, CancellationToken cancellation)
    {
        JsonElement reference = volume.Spec.Get("claimRef");
        string uid = reference.Text("uid");
        if (uid.Length == 0)
        {
            await SetAsync(volume, "Available", cancellation);
            return;
        }

        // The cache may lack the claim, or have an earlier one of that name.
        ObjectKey key = new(reference.Text("namespace"), reference.Text("name"));
        KubeObject? claim = claims.Get(key);
        if (claim?.Uid != uid && !IsReleased(volume))
        {
            claim = await client.FindAsync(Resources.PersistentVolumeClaims, key, cancellation);
        }

        if (claim?.Uid != uid)
        {
            await ReleaseAsync(volume, cancellation);
            return;
        }

        string boundTo = claim.Spec.Text("volumeName");
        if (boundTo.Length == 0 || boundTo == volume.Name)
        {
            return; // The claim's sync completes the binding.
        }

        // The claim got another volume, so this one was never used.
        if (volume.Annotations.ContainsKey(VolumeAnnotations.ProvisionedBy) && PolicyOf(volume) == "Delete")
        {
            await ReleaseAsync(volume, cancellation);
        }
        else
        {
            await UnbindAsync(volume, cancellation);
        }
    }

    public Task SetAsync(KubeObject volume, string phase, CancellationToken cancellation) => SetAsync(volume, phase, "", cancellation);

    private static bool IsReleased(KubeObject volume) => volume.Status.Text("phase") is "Released" or "Failed";

    private static string PolicyOf(KubeObject volume) => volume.Spec.Text("persistentVolumeReclaimPolicy");

    private async Task ReleaseAsync(KubeObject volume, CancellationToken cancellation)
    {
        if (volume.Status.Text("phase") == "Failed")
        {
            return;
        }

        bool hasDeleter = volume.Spec.Has("csi") || volume.Annotations.ContainsKey(VolumeAnnotations.ProvisionedBy)
            || volume.Annotations.ContainsKey("pv.kubernetes.io/migrated-to");
        switch (PolicyOf(volume))
        {
            case "Recycle":
                await FailAsync(volume, "VolumeFailedRecycle", "No recycler plugin found for the volume!", cancellation);
                break;
            case "Delete" when !hasDeleter:
                string message = $"error getting deleter volume plugin for volume \"{volume.Name}\": no deletable volume plugin matched";
                await FailAsync(volume, "VolumeFailedDelete", message, cancellation);
                break;
            default:
                await SetAsync(volume, "Released", cancellation);
                break;
        }
    }

    private async Task FailAsync(KubeObject volume, string reason, string message, CancellationToken cancellation)
    {
        await SetAsync(volume, "Failed", message, cancellation);
        events.Warning(volume, reason, message);
    }

    /// <summary>Undoes a binding. A reservation that a user wrote stays.</summary>
    private async Task UnbindAsync(KubeObject volume, CancellationToken cancellation)
    {
        JsonObject json = volume.ToNode();
        if (json.Child("metadata").Child("annotations").Remove(VolumeAnnotations.BoundByController))
        {
            json.Child("spec").Remove("claimRef");
        }
        else
        {
            json.Child("spec").Child("claimRef").Remove("uid");
        }

        await client.UpdateAsync(Resources.PersistentVolumes, volume.Key, json, cancellation);
    }

    private async Task SetAsync(KubeObject volume, string phase, string message, CancellationToken cancellation)
    {
        if (volume.Status.Text("phase") == phase)
        {
            return;
        }

        JsonObject json = volume.ToNode();
        json.Child("status")["phase"] = phase;
        json.Child("status").SetOrRemove("message", message);
        await client.UpdateStatusAsync(Resources.PersistentVolumes, volume.Key, json, cancellation);
    }
}
