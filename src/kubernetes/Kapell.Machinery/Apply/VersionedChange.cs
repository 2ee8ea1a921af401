using Kapell.Machinery.Views;

namespace Kapell.Machinery.Apply;

/// <summary>One change of an object, compared in each API version that a manager asks for.</summary>
/// <param name="own">The comparison in <paramref name="apiVersion"/>, the version of both objects.</param>
/// <remarks>Kubernetes: sigs.k8s.io/structured-merge-diff/merge Updater.update</remarks>
internal sealed class VersionedChange(
    IndexedObject? before, IndexedObject after, string apiVersion, Comparison own, FieldFilter filter, IOtherVersions? versions)
{
    private Dictionary<string, Comparison>? _others;

    public Comparison In(string version)
    {
        if (versions?.SchemaOf(version) is not { } schema)
        {
            return own;
        }

        _others ??= [];
        if (!_others.TryGetValue(version, out Comparison? other))
        {
            other = Comparison.Of(versions.Convert(before?.Tree ?? [], apiVersion, version),
                versions.Convert(after.Tree, apiVersion, version), schema.OpenValue, filter);
            _others[version] = other;
        }

        return other;
    }
}
