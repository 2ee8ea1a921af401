using System.Text.Json;
using Kapell.Machinery;

namespace Kapell.Traffic.Gateways;

/// <summary>The objects from which a <see cref="GatewayPlan"/> is computed.</summary>
/// <param name="objects">The Gateway API's objects of all kinds.</param>
/// <param name="find">Finds a Service, Secret, ConfigMap or Namespace by its kind and key.</param>
internal sealed class GatewayInput(IEnumerable<KubeObject> objects, Func<string, ObjectKey, KubeObject?> find)
{
    public const string Group = "gateway.networking.k8s.io";
    private readonly ILookup<string, KubeObject> _byKind = OldestFirst(objects).ToLookup(static o => o.Kind);
    private ILookup<string, KubeObject>? _grants;

    /// <inheritdoc cref="SecretCertificate.IsValid"/>
    public Predicate<SecretCertificate> IsValidCertificate { get; init; } = SecretCertificate.IsValid;

    /// <summary>The objects of a kind, oldest first.</summary>
    public IEnumerable<KubeObject> this[string kind] => _byKind[kind];

    /// <summary>Sorts objects by age, so that a newer one cannot take over a host.</summary>
    public static KubeObject[] OldestFirst(IEnumerable<KubeObject> objects) =>
        [.. objects.OrderBy(Created, StringComparer.Ordinal).ThenBy(static o => o.Key.ToString(), StringComparer.Ordinal)];

    public static string Created(KubeObject o) => o.Metadata.Text("creationTimestamp");

    /// <summary>Reads a text field that the CRD would default.</summary>
    public static string Text(JsonElement json, string field, string absent) => json.Has(field) ? json.Text(field) : absent;

    public KubeObject? Find(string kind, ObjectKey key) => find(kind, key);

    /// <summary>Follows a reference to an object of the core group. Another namespace must allow it with a ReferenceGrant.</summary>
    /// <param name="wrongKind">The fault's reason if the reference names another kind.</param>
    /// <param name="missing">The fault's reason if the object does not exist.</param>
    public (KubeObject? Found, Fault? Fault) Follow(KubeObject from, JsonElement reference, string kind, string wrongKind, string missing)
    {
        ObjectKey key = new(Text(reference, "namespace", from.Namespace), reference.Text("name"));
        if (reference.Text("group").Length > 0 || Text(reference, "kind", kind) != kind)
        {
            return (null, new(wrongKind, $"the reference to {key.Name} must name a {kind} of the core group"));
        }

        _grants ??= this["ReferenceGrant"].ToLookup(static g => g.Namespace);
        if (key.Namespace != from.Namespace && !_grants[key.Namespace].Any(g =>
            g.Spec.Items("from").Any(f => (f.Text("group"), f.Text("kind"), f.Text("namespace")) == (Group, from.Kind, from.Namespace))
            && g.Spec.Items("to").Any(t => (t.Text("group"), t.Text("kind"), Text(t, "name", key.Name)) == ("", kind, key.Name))))
        {
            return (null, new("RefNotPermitted",
                $"the {kind} {key} needs a ReferenceGrant in its namespace for the {from.Kind}s of namespace {from.Namespace}"));
        }

        return find(kind, key) is { } found ? (found, null) : (null, new(missing, $"the {kind} {key} does not exist"));
    }
}
