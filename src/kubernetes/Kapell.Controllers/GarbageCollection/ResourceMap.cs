using Kapell.Client;
using Kapell.Controllers.Shared;
using Kapell.Machinery;

namespace Kapell.Controllers.GarbageCollection;

/// <summary>Maps kinds to resources, from the last discovery. The map is replaced atomically, so any thread may read it.</summary>
internal sealed class ResourceMap
{
    private volatile IReadOnlyDictionary<(string Group,
        string Kind), ApiResource> _byKind = new Dictionary<(string, string), ApiResource>();

    public ApiResource? Find(string group, string kind) => _byKind.GetValueOrDefault((group, kind));

    /// <summary>Returns the resource of an owner; null if its kind is not served in the reference's version.</summary>
    public ApiResource? Find(OwnerReference owner)
    {
        int slash = owner.ApiVersion.IndexOf('/', StringComparison.Ordinal);
        ApiResource? resource = Find(slash < 0 ? "" : owner.ApiVersion[..slash], owner.Kind);
        return resource is not null && resource.ApiVersions.Contains(owner.ApiVersion) ? resource : null;
    }

    /// <summary>Returns the key of an owner referenced from <paramref name="ns"/>. A cluster-scoped owner has no namespace.</summary>
    public ObjectKey OwnerKey(OwnerReference r, string ns) => new(Find(r) is { Namespaced: false } ? "" : ns, r.Name);

    /// <summary>
    /// Stores a discovery result and returns the collectable resources: those with list, watch and delete, except events.
    /// </summary>
    public IReadOnlyList<ApiResource> Take(Discovered discovered)
    {
        Dictionary<(string, string), ApiResource> byKind = [];
        foreach (ApiResource r in discovered.Resources)
        {
            byKind.TryAdd((r.Resource.Group, r.Kind), r);
        }

        _byKind = byKind;
        return
        [
            .. discovered.Resources.Where(r => r.Verbs.Contains("list") && r.Verbs.Contains("watch") && r.Verbs.Contains("delete")
                && r.Resource != Resources.Events && r.Resource != Resources.EventsV1),
        ];
    }
}
