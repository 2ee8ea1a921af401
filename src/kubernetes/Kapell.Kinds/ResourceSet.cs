using System.Diagnostics.CodeAnalysis;
using Kapell.ApiServer.Registry;
using Kapell.Machinery;

namespace Kapell.ApiServer.Http;

/// <summary>The resources of one API server, indexed by group, version and plural name or kind.</summary>
public sealed class ResourceSet
{
    private readonly Dictionary<GroupVersionResource, ResourceDefinition> _byResource = [];
    private readonly Dictionary<GroupVersionKind, ResourceDefinition> _byKind = [];
    private readonly ILookup<string, ResourceDefinition> _byPlural;

    /// <summary>Indexes the definitions. If several have the same group, version and kind, a lookup by kind finds the first.</summary>
    public ResourceSet(IReadOnlyList<ResourceDefinition> all)
    {
        All = all;
        _byPlural = all.ToLookup(static definition => definition.Plural);
        foreach (ResourceDefinition definition in all)
        {
            _byResource.Add(definition.GroupVersionResource, definition);
            _byKind.TryAdd(definition.GroupVersionKind, definition);
        }
    }

    /// <summary>All definitions, in discovery order.</summary>
    public IReadOnlyList<ResourceDefinition> All { get; }

    /// <summary>Looks up a definition by group, version and plural name.</summary>
    public bool TryGet(GroupVersionResource resource, [NotNullWhen(true)] out ResourceDefinition? definition) =>
        _byResource.TryGetValue(resource, out definition);

    /// <summary>Looks up a definition by group, version and kind.</summary>
    public bool TryGet(GroupVersionKind kind, [NotNullWhen(true)] out ResourceDefinition? definition) =>
        _byKind.TryGetValue(kind, out definition);

    /// <summary>Returns the resource's first version in discovery order; null if the resource is unknown.</summary>
    public ResourceDefinition? Find(string group, string plural) => All.FirstOrDefault(d => d.Group == group && d.Plural == plural);

    /// <summary>Returns the other served versions and groups that show the same objects.</summary>
    internal IEnumerable<ResourceDefinition> OtherVersionsOf(ResourceDefinition definition) => _byPlural[definition.Plural]
        .Where(d => d.Group == definition.Group ? d.Version != definition.Version : definition.EquivalentGroups.Contains(d.Group));
}
