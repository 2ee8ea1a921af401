using System.Collections.Concurrent;
using Kapell.Machinery;

namespace Kapell.ApiServer.Authorization;

/// <summary>
/// The objects of a mirror by namespace, for kinds of which a namespace has few. Reading takes no lock and copies nothing.
/// </summary>
internal sealed class NamespaceIndex
{
    private readonly ConcurrentDictionary<string, KubeObject[]> _objects = new(StringComparer.Ordinal);

    /// <param name="mirror">Must not run yet. Null for a resource that is not served.</param>
    public NamespaceIndex(ObjectMirror? mirror) => mirror?.Listen(o => Replace(o.Key, [o]), key => Replace(key, []));

    public IEnumerable<KubeObject> In(string ns) => _objects.TryGetValue(ns, out KubeObject[]? found) ? found : [];

    private void Replace(ObjectKey key, KubeObject[] by)
    {
        if ((KubeObject[])[.. In(key.Namespace).Where(o => o.Name != key.Name), .. by] is [_, ..] now)
        {
            _objects[key.Namespace] = [.. now.OrderBy(static o => o.Name, StringComparer.Ordinal)];
        }
        else
        {
            _objects.TryRemove(key.Namespace, out _);
        }
    }
}
