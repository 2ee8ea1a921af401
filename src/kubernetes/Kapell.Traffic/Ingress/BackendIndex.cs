using System.Runtime.InteropServices;
using System.Text.Json;
using Kapell.Machinery;

namespace Kapell.Traffic.Ingress;

/// <summary>Resolves each port of a Service once, however many rules name it.</summary>
internal sealed class BackendIndex(Func<ObjectKey, KubeObject?> services, Func<ObjectKey, IEnumerable<KubeObject>> slices)
{
    private readonly Dictionary<ObjectKey, Dictionary<string, (JsonElement Reference, IngressBackend Backend)>> _found = [];

    /// <summary>The number of endpoints of all ports so far.</summary>
    public long Endpoints { get; private set; }

    public void Clear() => _found.Clear();

    /// <inheritdoc cref="IngressBackend.Of"/>
    public IngressBackend Find(string space, JsonElement reference)
    {
        (ObjectKey service, string port) = (new ObjectKey(space, reference.Text("name")), reference.Get("port").ToString());
        var ports = CollectionsMarshal.GetValueRefOrAddDefault(_found, service, out _) ??= [];
        if (!ports.TryGetValue(port, out var found))
        {
            found = ports[port] = (reference, IngressBackend.Of(space, reference, services(service), slices(service)));
            Endpoints += found.Backend.Endpoints.Count;
        }

        return found.Backend with { Turn = new() };
    }

    /// <summary>Gives new endpoints to all backends that were found for a Service.</summary>
    public void Change(ObjectKey service, IReadOnlyList<KubeObject> newSlices)
    {
        foreach ((JsonElement reference, IngressBackend backend) in _found.GetValueOrDefault(service, []).Values)
        {
            backend.ReplaceEndpoints(IngressBackend.Of(service.Namespace, reference, services(service), newSlices).Endpoints);
        }
    }
}
