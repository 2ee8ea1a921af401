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
    /// <param name="rules">The name of the field with the rules. Without rules, all resources match.</param>
    public ObjectMatch(JsonObject? match, string rules)
    {
        _rules = [.. match.Items(rules)];
        _excluded = [.. match.Items("excludeResourceRules")];
        _namespaces = SelectorOf(match.Object("namespaceSelector"));
        _objects = SelectorOf(match.Object("objectSelector"));
        _equivalent = match.Text("matchPolicy") != "Exact";
    }

    /// <summary>
    /// Returns the version in which the rules match the request: its own, or with matchPolicy <c>Equivalent</c> another served one. Null if
    /// no rule matches, or an exclusion does.
    /// </summary>
    public ResourceDefinition? VersionFor(AdmissionRequest request, ResourceSet served)
    {
        if (FirstFit(_excluded, request, served) is not null)
        {
            return null;
        }

        return _rules.Length == 0 ? request.Definition : FirstFit(_rules, request, served);
    }

    /// <param name="ns">The namespace of a namespaced object.</param>
    public bool Selects(AdmissionRequest request, KubeObject? ns) =>
        SelectsNamespace(request, ns) && (_objects.IsEverything || SelectsObject(request));

    private static Dictionary<string, string> LabelsOf(JsonObject? o) => o.Object("metadata").TextMap("labels");

    // An invalid selector, which only an old server of upstream can have stored, exempts nothing.
    private static LabelSelector SelectorOf(JsonObject? selector) =>
        selector is not null && Validating.TrySelector(selector, out LabelSelector parsed) ? parsed : LabelSelector.Everything;

    private bool SelectsNamespace(AdmissionRequest request, KubeObject? ns)
    {
        if (request.IsOfNamespace)
        {
            bool writesLabels = request.Subresource.Length == 0 && request.Object is not null;
            return _namespaces.Matches(LabelsOf(writesLabels ? request.Object : request.OldObject));
        }

        return request.Namespace.Length == 0 || _namespaces.Matches(ns?.Labels ?? LabelsOf(null));
    }

    // Neither an absent object nor the options of a connection match any selector. A Scale does not have its parent's labels.
    private bool SelectsObject(AdmissionRequest request)
    {
        bool Matches(JsonObject? o) => o is not null && _objects.Matches(LabelsOf(request.Subresource == "scale" ? null : o));
        return request.Operation != AdmissionOperation.Connect && (Matches(request.Object) || Matches(request.OldObject));
    }

    private ResourceDefinition? FirstFit(JsonObject[] rules, AdmissionRequest request, ResourceSet served)
    {
        if (rules.Any(rule => Fits(rule, request, request.Definition)))
        {
            return request.Definition;
        }

        if (!_equivalent)
        {
            return null;
        }

        IEnumerable<ResourceDefinition> others = served.OtherVersionsOf(request.Definition)
            .Where(other => request.Subresource.Length == 0 || other.Subresources.Any(sub => sub.Name == request.Subresource));
        return rules.SelectMany(rule => others.Where(other => Fits(rule, request, other))).FirstOrDefault();
    }

    private static bool Fits(JsonObject rule, AdmissionRequest request, ResourceDefinition version)
    {
        bool Has(string field, string value) => rule.Texts(field).Any(v => v == "*" || v == value);
        bool namespaced = request.Namespace.Length > 0 && !request.IsOfNamespace;
        bool scope = rule.Text("scope") switch { "Namespaced" => namespaced, "Cluster" => !namespaced, _ => true };
        return scope && Has("operations", request.Operation.ToString().ToUpperInvariant())
            && Has("apiGroups", version.Group) && Has("apiVersions", version.Version)
            && rule.Texts("resources").Any(r => IsResource(r, request))
            && (!rule.HasItems("resourceNames") || rule.Texts("resourceNames").Contains(request.ReviewedName));
    }

    // Matches a rule's resource: "pods", "pods/log", "pods/*", "*/scale", "*" (all resources, no subresources) or "*/*" (everything).
    private static bool IsResource(string rule, AdmissionRequest request)
    {
        string[] parts = rule.Split('/', 2);
        return (parts[0] == "*" || parts[0] == request.Definition.Plural)
            && (parts.Length == 1 ? request.Subresource.Length == 0 : parts[1] == "*" || parts[1] == request.Subresource);
    }
}
