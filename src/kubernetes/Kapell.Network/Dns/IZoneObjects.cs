using Kapell.Machinery;

namespace Kapell.Network.Dns;

/// <summary>Read access to the namespaces, services and EndpointSlices from which the cluster's DNS zone is built.</summary>
internal interface IZoneObjects
{
    bool HasNamespace(string name);

    KubeObject? Service(ObjectKey key);

    IReadOnlyList<KubeObject> Slices(ObjectKey service);

    /// <summary>The services that have this cluster IP.</summary>
    IReadOnlyList<KubeObject> ServicesAt(string address);

    /// <summary>The EndpointSlices that have an endpoint with this address.</summary>
    IReadOnlyList<KubeObject> SlicesAt(string address);
}
