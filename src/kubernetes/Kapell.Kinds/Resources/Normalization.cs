using Kapell.ApiServer.Registry;
using Kapell.Kinds.Pods;
using Kapell.Kinds.Views;
using Kapell.Machinery;
using Kapell.Machinery.Views;

namespace Kapell.Kinds.Resources;

/// <summary>
/// Rewrites values that a client has set: rounds resource lists up to thousandths, and drops fields that are switched off.
/// </summary>
/// <remarks>
/// Unlike a default, normalization spares a value that the stored object has at the same place. Rewriting that would roll a template out,
/// or count as a change of an immutable field.
/// </remarks>
internal sealed class Normalization(IndexedObject? stored)
{
    public void Apply(ResourceDefinition definition, IndexedObject o, string subresource)
    {
        if (definition.Custom is not null)
        {
            return;
        }

        if (subresource == "status")
        {
            Status(definition.Kind, o.Root.Field("status"));
        }
        else
        {
            Spec(definition.Kind, o);
        }
    }

    private void Spec(string kind, IndexedObject o)
    {
        JsonView spec = o.Root.Field("spec");
        switch (kind)
        {
            case "Pod":
                Pod(spec);
                break;
            case "PodTemplate":
                Pod(o.Root.Field("template").Field("spec"));
                break;
            case "ReplicaSet" when o.Metadata.OwnerReferences.Find(static r => r.Kind == "Deployment").Exists:
                // A Deployment recognizes its ReplicaSet by the template, so the copy must stay exact.
                break;
            case "Deployment" or "ReplicaSet" or "DaemonSet" or "StatefulSet" or "ReplicationController" or "Job":
                Pod(spec.Field("template").Field("spec"));
                foreach (JsonView claim in spec.Field("volumeClaimTemplates"))
                {
                    Resources(claim.Field("spec"));
                    Status("PersistentVolumeClaim", claim.Field("status"));
                }

                break;
            case "CronJob":
                Pod(spec.Field("jobTemplate").Field("spec").Field("template").Field("spec"));
                break;
            case "PersistentVolumeClaim":
                Resources(spec);
                break;
            case "PersistentVolume" or "ResourceQuota":
                Round(spec, "capacity", "hard");
                break;
            case "LimitRange":
                foreach (JsonView limit in spec.Field("limits"))
                {
                    Round(limit, "max", "min", "default", "defaultRequest", "maxLimitRequestRatio");
                }

                break;
            case "Node":
                Status(kind, o.Root.Field("status")); // A node is created with its status.
                break;
        }
    }

    private void Status(string kind, JsonView status)
    {
        switch (kind)
        {
            case "Node":
                NodeStatusView node = new(status);
                Drop(node.Config);
                Round(status, "capacity", "allocatable");
                node.Allocatable.Json.Default(node.Capacity);
                break;
            case "PersistentVolumeClaim":
                Round(status, "capacity", "allocatedResources");
                break;
            case "ResourceQuota":
                Round(status, "hard", "used");
                break;
            case "Pod":
                foreach (string list in (ReadOnlySpan<string>)["containerStatuses", "initContainerStatuses", "ephemeralContainerStatuses"])
                {
                    foreach (JsonView container in status.Field(list))
                    {
                        Resources(container);
                        Round(container, "allocatedResources");
                    }
                }

                break;
        }
    }

    private void Pod(JsonView json)
    {
        PodSpecView spec = PodSpecView.Of(json);
        DisabledPodFields.Clear(spec, Drop);
        Resources(spec);
        Round(spec.Overhead);
        PodContainers.Edit(spec, container => Resources(container));
        foreach (VolumeView volume in spec.Volumes)
        {
            Resources(volume.Ephemeral.VolumeClaimTemplate.Spec);
        }
    }

    private void Resources(JsonView holder) => Round(holder.Field("resources"u8), "requests", "limits");

    private void Round(JsonView holder, params ReadOnlySpan<string> lists)
    {
        foreach (string name in holder.IsObject ? lists : [])
        {
            Round(new MapView(holder.Field(name)));
        }
    }

    private void Round(MapView list)
    {
        foreach (JsonView value in list.Json)
        {
            // In canonical form, only these suffixes are finer than a thousandth.
            if (value.Bytes is [.., (byte)'u' or (byte)'n', (byte)'"'] or [.., (byte)'e', (byte)'-', _, (byte)'"'] && !IsStored(value)
                && Quantities.Of(value) is { MilliValue: > long.MinValue and < long.MaxValue } amount)
            {
                value.Set(Quantity.FromMilliValue(amount.MilliValue, amount.Format).ToString());
            }
        }
    }

    private void Drop(JsonView value)
    {
        if (value.Exists && !IsStored(value))
        {
            value.Remove();
        }
    }

    private bool IsStored(JsonView value) => stored is not null && value.SameAs(value.In(stored.Root));
}
