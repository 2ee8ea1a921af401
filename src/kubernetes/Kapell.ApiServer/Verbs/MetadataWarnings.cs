using Kapell.ApiServer.Registry;
using Kapell.Base;
using Kapell.Kinds.Views;
using Kapell.Machinery;

namespace Kapell.ApiServer.Verbs;

/// <summary>Upstream's warnings about names and finalizers that are valid but unwise.</summary>
internal static class MetadataWarnings
{
    /// <param name="old">The stored metadata; absent on create.</param>
    public static IEnumerable<string> Of(ResourceDefinition definition, ObjectMetaView metadata, ObjectMetaView old)
    {
        if (definition.Custom is not null)
        {
            return ObjectMeta.Finalizers(metadata).Except(ObjectMeta.Finalizers(old))
                .Where(static f => !f.Contains('/') && f is not (ObjectMeta.OrphanFinalizer or ObjectMeta.ForegroundFinalizer))
                .Select(static f => $"metadata.finalizers: {GoQuote.Of(f)}: prefer a domain-qualified finalizer name to avoid accidental "
                    + "conflicts with other finalizer writers");
        }

        string? use = definition.Kind switch
        {
            "Pod" => "the Pod's hostname",
            "ReplicationController" or "ReplicaSet" or "Deployment" or "Job" or "CronJob" => "Pod names and hostnames",
            _ => null,
        };
        if (old.Exists || use is null || Names.IsDns1123Label(metadata.Name) is not { Count: > 0 } faults)
        {
            return [];
        }

        string why = string.Join(' ', faults);
        return [$"metadata.name: this is used in {use}, which can result in surprising behavior; a DNS label is recommended: [{why}]"];
    }
}
