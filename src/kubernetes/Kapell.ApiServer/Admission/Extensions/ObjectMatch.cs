using System.Text.Json.Nodes;
using Kapell.ApiServer.Http;
using Kapell.ApiServer.Registry;
using Kapell.Kinds;
using Kapell.Machinery;

namespace Kapell.ApiServer.Admission.Extensions;

/// <summary>Matches requests against the rules, namespaceSelector and objectSelector of a webhook or policy.</summary>
/// <remarks>Kubernetes: apiserver/pkg/admission/plugin/webhook/predicates</remarks>
internal sealed class ObjectMatch
{
    private readonly JsonObject[] _rules;
    private readonly JsonObject[] _excluded;
    private readonly LabelSelector _namespaces;
    private readonly LabelSelector _objects;
    private readonly bool _equivalent;

    /// <param name="match">The object with the rules and selectors; null matches everything.</param>
    /// <param name="rules">The name of the field with the rules. If the field is absent, all resources match.</param>
    public ObjectMatch(JsonObject? match, string rules)
    {
        _rules = [.. match.Items(rules)];
        _excluded = [.. match.Items("excludeResourceRules")];
        _namespaces = SelectorOf(match.Object("namespaceSelector"));
        _objects = SelectorOf(match.Object("objectSelector"));
        _equivalent = match.Text("matchPolicy") != "Exact";
        HasRules = match?[rules] is not null;
    }

    public bool HasRules { get; }

    /// <param name="definition">
    /// The group and version that a rule must name. Null: the request's own, or with matchPolicy <c>Equivalent</c> any that serves the same
    /// objects.
    /// </param>
    public bool IsAbout(AdmissionRequest request, ResourceDefinition? definition = null) =>
        (!HasRules || _rules.Any(r => Fits(r, request, definition))) && !_excluded.Any(r => Fits(r, request, null));

    /// <param name="ns">The labels of the object's namespace, or a Namespace's own. Null for cluster-scoped objects.</param>
    public bool Selects(AdmissionRequest request, IReadOnlyDictionary<string, string>? ns) =>
        (ns is null || _namespaces.Matches(ns))
        && (_objects.IsEverything || _objects.Matches(LabelsOf(request.Object))
            || (request.OldObject is not null && _objects.Matches(LabelsOf(request.OldObject))));

    public static IReadOnlyDictionary<string, string> LabelsOf(JsonObject? o) => o.Object("metadata").TextMap("labels");

    private static LabelSelector SelectorOf(JsonObject? selector) =>
        selector is null ? LabelSelector.Everything : Validating.TrySelector(selector, out LabelSelector parsed) ? parsed
            : LabelSelector.Nothing;

    private bool Fits(JsonObject rule, AdmissionRequest request, ResourceDefinition? definition)
    {
        bool any = _equivalent && definition is null;
        ResourceDefinition asked = definition ?? request.Definition;

        bool Has(string field, string value) => rule.Texts(field).Any(v => v == "*" || v == value);
        bool namespaced = request.Namespace.Length > 0 && request.Resource != new GroupResource("", "namespaces");
        bool scope = rule.Text("scope") switch { "Namespaced" => namespaced, "Cluster" => !namespaced, _ => true };
        string[] names = [.. rule.Texts("resourceNames")];
        return scope && Has("operations", request.Operation.ToString().ToUpperInvariant())
            && (Has("apiGroups", asked.Group) || (any && asked.EquivalentGroups.Any(g => Has("apiGroups", g))))
            && (any || Has("apiVersions", asked.Version)) && rule.Texts("resources").Any(r => IsResource(r, request))
            && (names.Length == 0 || names.Contains(request.Name));
    }

    // Matches a rule's resource: "pods", "pods/log", "pods/*", "*/scale", "*" (all resources, no subresources) or "*/*" (everything).
    private static bool IsResource(string rule, AdmissionRequest request)
    {
        string[] parts = rule.Split('/', 2);
        return (parts[0] == "*" || parts[0] == request.Definition.Plural)
            && (parts.Length == 1 ? request.Subresource.Length == 0 : parts[1] == "*" || parts[1] == request.Subresource);
    }
}
