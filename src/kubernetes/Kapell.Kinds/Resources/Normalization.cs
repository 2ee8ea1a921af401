using System.Text.Json.Nodes;
using Kapell.ApiServer.Registry;
using Kapell.Kinds.Pods;
using Kapell.Machinery;

namespace Kapell.Kinds.Resources;

/// <summary>
/// Rewrites values that a client has set: rounds resource lists up to thousandths, and drops fields that are switched off.
/// </summary>
/// <remarks>
/// Unlike a default, normalization spares a value that the stored object has at the same place. Rewriting that would roll a template out,
/// or count as a change of an immutable field.
/// </remarks>
internal sealed class Normalization(JsonObject? stored)
{
    public void Apply(ResourceDefinition definition, JsonObject o, string subresource)
    {
        if (definition.Custom is not null)
        {
            return;
        }

        if (subresource == "status")
        {
            Status(definition.Kind, o.Object("status"));
        }
        else
        {
            Spec(definition.Kind, o);
        }
    }

    private void Spec(string kind, JsonObject o)
    {
        JsonObject? spec = o.Object("spec");
        switch (kind)
        {
            case "Pod":
                Pod(spec);
                break;
            case "PodTemplate":
                Pod(o.Object("template", "spec"));
                break;
            case "ReplicaSet" when o.Object("metadata").Items("ownerReferences").Any(static r => r.Text("kind") == "Deployment"):
                // A Deployment recognizes its ReplicaSet by the template, so the copy must stay exact.
                break;
            case "Deployment" or "ReplicaSet" or "DaemonSet" or "StatefulSet" or "ReplicationController" or "Job":
                Pod(spec.Object("template", "spec"));
                foreach (JsonObject claim in spec.Items("volumeClaimTemplates"))
                {
                    Resources(claim.Object("spec"));
                    Status("PersistentVolumeClaim", claim.Object("status"));
                }

                break;
            case "CronJob":
                Pod(spec.Object("jobTemplate", "spec", "template", "spec"));
                break;
            case "PersistentVolumeClaim":
                Resources(spec);
                break;
            case "PersistentVolume" or "ResourceQuota":
                Round(spec, "capacity", "hard");
                break;
            case "LimitRange":
                foreach (JsonObject limit in spec.Items("limits"))
                {
                    Round(limit, "max", "min", "default", "defaultRequest", "maxLimitRequestRatio");
                }

                break;
            case "Node":
                Status(kind, o.Object("status")); // A node is created with its status.
                break;
        }
    }

    private void Status(string kind, JsonObject? status)
    {
        switch (kind)
        {
            case "Node":
                Drop(status, "config");
                Round(status, "capacity", "allocatable");
                if (status?["capacity"] is { } capacity)
                {
                    status["allocatable"] ??= capacity.DeepClone();
                }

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
                    foreach (JsonObject container in status.Items(list))
                    {
                        Resources(container);
                        Round(container, "allocatedResources");
                    }
                }

                break;
        }
    }

    private void Pod(JsonObject? spec)
    {
        if (spec is null)
        {
            return;
        }

        DisabledPodFields.Clear(spec, Drop);
        Resources(spec);
        Round(spec, "overhead");
        foreach (JsonObject container in PodContainers.Of(spec))
        {
            Resources(container);
        }

        foreach (JsonObject volume in spec.Items("volumes"))
        {
            Resources(volume.Object("ephemeral", "volumeClaimTemplate", "spec"));
        }
    }

    private void Resources(JsonObject? holder) => Round(holder.Object("resources"), "requests", "limits");

    private void Round(JsonObject? holder, params ReadOnlySpan<string> lists)
    {
        foreach (string name in lists)
        {
            JsonObject? list = holder.Object(name);
            for (int i = 0; i < list?.Count; i++)
            {
                // In canonical form, only these suffixes are finer than a thousandth.
                JsonNode? value = list[i];
                if (value.AsText() is ([.., 'u' or 'n'] or [.., 'e', '-', _]) and string text && !IsStored(value!)
                    && Quantity.TryParse(text, out Quantity amount) && amount.MilliValue is > long.MinValue and < long.MaxValue)
                {
                    list[i] = Quantity.FromMilliValue(amount.MilliValue, amount.Format).ToString();
                }
            }
        }
    }

    private void Drop(JsonObject? holder, string name)
    {
        if (holder?[name] is { } value && !IsStored(value))
        {
            holder.Remove(name);
        }
    }

    private bool IsStored(JsonNode value) => value.SameAs(StoredAt(value));

    private JsonNode? StoredAt(JsonNode node) => node.Parent switch
    {
        null => stored,
        JsonArray list => (StoredAt(list) as JsonArray)?.ElementAtOrDefault(node.GetElementIndex()),
        JsonNode parent => (StoredAt(parent) as JsonObject)?[node.GetPropertyName()],
    };
}
