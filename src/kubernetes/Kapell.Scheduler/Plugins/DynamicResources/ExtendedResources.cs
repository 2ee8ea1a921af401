using Kapell.Client.Informers;
using Kapell.Machinery;

namespace Kapell.Scheduler.Plugins.DynamicResources;

/// <summary>Finds the DeviceClass whose devices provide an extended resource (KEP-5004).</summary>
internal sealed class ExtendedResources
{
    private const string ByResource = "extendedResource";
    private const string ImplicitPrefix = "deviceclass.resource.kubernetes.io/";
    private readonly Informer _classes;

    public ExtendedResources(Informer classes)
    {
        _classes = classes;
        classes.AddIndex(ByResource, static c => [c.Spec.Text("extendedResourceName"), ImplicitPrefix + c.Name]);
    }

    public bool IsBacked(string resource) => _classes.Store.ByIndex(ByResource, resource).Count > 0;

    /// <summary>Returns the resource's class, or null. Of several, the newest wins, and then the first by name.</summary>
    public KubeObject? ClassOf(string resource) => _classes.Store.ByIndex(ByResource, resource)
        .OrderByDescending(static c => c.Metadata.Text("creationTimestamp"), StringComparer.Ordinal)
        .ThenBy(static c => c.Name, StringComparer.Ordinal).FirstOrDefault();
}
