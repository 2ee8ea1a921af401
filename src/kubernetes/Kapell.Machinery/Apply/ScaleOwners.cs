using System.Text.Json.Nodes;
using Kapell.Machinery.Schemas;

namespace Kapell.Machinery.Apply;

/// <summary>Carries the owners of an object's replica count to its Scale and back, so that a write to /scale meets them.</summary>
/// <param name="replicasPath">The dotted path of the count in the parent.</param>
/// <remarks>Kubernetes: k8s.io/apimachinery/pkg/util/managedfields ScaleHandler</remarks>
internal sealed class ScaleOwners(JsonObject parent, TypeSchema schema, string apiVersion, string replicasPath)
{
    private const string ScaleVersion = "autoscaling/v1";
    private static readonly FieldSet InScale = FieldSet.Of("spec.replicas");
    private readonly FieldSet _inParent = FieldSet.Of(replicasPath);
    private readonly ManagerEntries _entries = ManagerEntries.Of(parent, schema);

    public void CopyTo(JsonObject scale)
    {
        ManagerEntries owners = new();
        foreach ((ManagerId id, ManagerEntry entry) in _entries.All.Where(e => e.Value.Set.Covers(_inParent)))
        {
            owners.Put(InVersion(id, ScaleVersion), new ManagerEntry(ScaleVersion, entry.Time, InScale));
        }

        owners.WriteTo(scale);
    }

    /// <summary>Writes the owners of the changed Scale into the parent.</summary>
    public void TakeFrom(JsonObject scale)
    {
        Dictionary<ManagerId, ManagerEntry> owners =
            ManagerEntries.Of(scale, schema).All.Where(static e => e.Value.Set.Covers(InScale)).ToDictionary();
        foreach ((ManagerId id, ManagerEntry entry) in _entries.All.Where(e => e.Value.Set.Covers(_inParent)).ToArray())
        {
            if (!owners.Remove(InVersion(id, ScaleVersion)))
            {
                _entries.Put(id, entry with { Set = entry.Set.Difference(_inParent) });
            }
        }

        foreach ((ManagerId id, ManagerEntry entry) in owners)
        {
            _entries.Put(InVersion(id, apiVersion), new ManagerEntry(apiVersion, entry.Time, _inParent));
        }

        _entries.WriteTo(parent);
    }

    private static ManagerId InVersion(ManagerId id, string version) => ManagerId.Of(id.Manager, id.Applied, version, id.Subresource);
}
