using Kapell.ApiServer.Authorization;
using Kapell.ApiServer.Http;
using Kapell.ApiServer.Registry;
using Kapell.Machinery;

namespace Kapell.ApiServer.Authentication;

/// <summary>
/// Gets one object of a built-in kind, such as the secret of a bootstrap token; null if it does not exist. Reads the in-memory mirror
/// first, and the store on a miss.
/// </summary>
internal interface IObjectLookup
{
    ValueTask<KubeObject?> FindAsync(string group, string resource, ObjectKey key, CancellationToken cancellation);
}

/// <summary>Looks objects up in the in-memory mirrors, and reads the store on a miss or for resources without a mirror.</summary>
internal sealed class StoreLookup(ResourceSet resources, IObjectStore store, IReadOnlyList<ObjectMirror> mirrors) : IObjectLookup
{
    public async ValueTask<KubeObject?> FindAsync(string group, string resource, ObjectKey key, CancellationToken cancellation)
    {
        foreach (ObjectMirror mirror in mirrors)
        {
            if (mirror.Resource.Plural == resource && mirror.Resource.Group == group)
            {
                return await mirror.FindAsync(key, cancellation);
            }
        }

        ResourceDefinition? definition = resources.Find(group, resource);
        return definition is null ? null : await store.GetAsync(definition, key, cancellation);
    }
}
