using System.Diagnostics.Metrics;
using Kapell.ApiServer.Http;
using Kapell.ApiServer.Registry;
using Tag = System.Collections.Generic.KeyValuePair<string, object?>;

namespace Kapell.ApiServer.Storage;

/// <summary>The number of objects of each resource as metrics, read from the watch cache at each scrape.</summary>
internal static class ObjectCounts
{
    public static void Publish(ServerMeter meter, StoreMirror mirror, Func<ResourceSet> served)
    {
        IEnumerable<(ResourceDefinition Resource, int Count)> Counts() => !mirror.IsReady ? []
            : served().All.DistinctBy(static r => r.StorageKey).Select(r => (r, mirror.For(r).Snapshot(0).Items.Count));
        meter.Gauge("apiserver_storage_objects", "Stored objects, by resource with its group.",
            () => Counts().Select(static c => new Measurement<long>(c.Count, new Tag("resource", c.Resource.GroupResource.ToString()))));
        meter.Gauge("apiserver_resource_objects", "Stored objects, by group and resource.", () => Counts().Select(
            static c => new Measurement<long>(c.Count, new Tag("group", c.Resource.Group), new Tag("resource", c.Resource.Plural))));
    }
}
