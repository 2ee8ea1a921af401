using System.Text.Json;
using Kapell.Machinery;

namespace Kapell.Traffic.Ingress;

/// <summary>Resolves each port of a Service once, however many rules name it.</summary>
internal sealed class BackendIndex(Func<ObjectKey, KubeObject?> services, Func<ObjectKey, IEnumerable<KubeObject>> slices)
{
    private readonly Dictionary<(ObjectKey Service, string Port), IngressBackend> _found = [];

    /// <summary>The number of endpoints of all ports so far.</summary>
    public long Endpoints { get; private set; }

    public void Clear() => _found.Clear();

    /// <inheritdoc cref="IngressBackend.Of"/>
    public IngressBackend Find(string space, JsonElement reference)
    {
        (ObjectKey Service, string Port) key = (new ObjectKey(space, reference.Text("name")), reference.Get("port").ToString());
        if (!_found.TryGetValue(key, out IngressBackend? backend))
        {
            backend = _found[key] = IngressBackend.Of(space, reference, services(key.Service), slices(key.Service));
            Endpoints += backend.Endpoints.Count;
        }

        return backend with { Turn = new() };
    }
}
