using System.Runtime.CompilerServices;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Authentication;
using Kapell.ApiServer.Http;
using Kapell.ApiServer.Registry;
using Kapell.Kinds;
using Kapell.Machinery;

namespace Kapell.ApiServer.Admission.Extensions;

/// <summary>A parsed policy or binding, cached per resourceVersion.</summary>
internal sealed record PolicyEntry(string Name, JsonObject Spec, ObjectMatch Match);

/// <summary>One evaluation of a policy for a request: the policy, a binding and one parameter object.</summary>
/// <param name="Seen">The request in the version that the policy names.</param>
internal sealed record PolicyUse(PolicyEntry Policy, PolicyEntry Binding, AdmissionRequest Seen, KubeObject? Namespace,
    JsonNode? Parameters)
{
    public bool MayFail => Policy.Spec.Text("failurePolicy") == "Ignore";
}

/// <summary>Finds the policies of one kind, and their bindings, that match a request.</summary>
/// <remarks>Kubernetes: apiserver/pkg/admission/plugin/policy/generic</remarks>
/// <param name="kind">The policy kind, for error messages.</param>
/// <param name="configurations">The policies and bindings of the kind.</param>
/// <param name="objects">Looks up namespaces.</param>
/// <param name="served">Resolves a paramKind to its resource.</param>
/// <param name="store">Reads the parameter objects.</param>
/// <param name="versions">Converts a request to the version that a policy names.</param>
internal sealed class PolicySource(
    string kind, AdmissionConfigurations configurations, IObjectLookup objects, Func<ResourceSet> served, IObjectStore store,
    RequestVersions versions)
{
    private static readonly ConditionalWeakTable<KubeObject, PolicyEntry> Read = [];

    /// <summary>False if no policy exists that could match the request.</summary>
    public bool MayApplyTo(AdmissionRequest request) => configurations.MayApplyTo(request);

    /// <param name="request">The request; the caller may mutate its object between two policies.</param>
    /// <param name="known">The conversion cache of <see cref="RequestVersions.InAsync"/>.</param>
    /// <param name="cancellation">Cancels the enumeration.</param>
    /// <exception cref="StatusException">Required parameters are missing.</exception>
    public async IAsyncEnumerable<PolicyUse> ForAsync(
        AdmissionRequest request, IDictionary<ResourceDefinition, AdmissionRequest>? known,
        [EnumeratorCancellation] CancellationToken cancellation)
    {
        foreach ((PolicyEntry policy, IReadOnlyList<KubeObject> bindings) in configurations.For(request)
            .SelectMany(static set => set.Items.Select(p => (Policy: Of(p, "matchConstraints"), set.Bindings))))
        {
            if (versions.For(policy.Match, request) is not { } version)
            {
                continue;
            }

            KubeObject? ns = request.Namespace.Length == 0 || request.IsOfNamespace ? null
                : await objects.FindAsync("", "namespaces", new ObjectKey("", request.Namespace), cancellation);
            foreach (PolicyEntry binding in bindings.Select(static b => Of(b, "matchResources"))
                .Where(b => b.Spec.Text("policyName") == policy.Name && policy.Match.Selects(request, ns)))
            {
                foreach (JsonNode? parameters in await ParametersAsync(policy, binding, request, ns, cancellation))
                {
                    AdmissionRequest seen = await versions.InAsync(version, request, known, cancellation);
                    yield return new PolicyUse(policy, binding, seen, ns, parameters);
                }
            }
        }
    }

    /// <summary>
    /// Calls <paramref name="change"/> with the object in the version that the policy's rules name, and converts it back.
    /// </summary>
    public async ValueTask ChangeAsync(PolicyEntry policy, AdmissionRequest request, Func<AdmissionRequest, ValueTask> change,
        CancellationToken cancellation)
    {
        if (versions.For(policy.Match, request) is not { } version)
        {
            return;
        }

        AdmissionRequest seen = await versions.InAsync(version, request, null, cancellation);
        JsonObject? before = seen.Object;
        await change(seen);
        if (!ReferenceEquals(seen, request) && !ReferenceEquals(before, seen.Object))
        {
            request.Object = await versions.BackAsync(seen.Object!, seen, request, cancellation);
        }
    }

    public StatusException Deny(PolicyEntry policy, PolicyEntry binding, AdmissionRequest request, string why, string reason)
    {
        // For the reason Invalid, kubectl prints only the causes.
        string message = $"{kind} '{policy.Name}' with binding '{binding.Name}' denied request: {why}";
        return new StatusException(
            Status.Forbidden(request.Resource, request.Name, message) with { Reason = reason, Causes = [new StatusCause("", message, "")],
                Code = reason switch { "Unauthorized" => 401, "Forbidden" => 403, "RequestEntityTooLarge" => 413, _ => 422 } });
    }

    private static PolicyEntry Of(KubeObject o, string match) => Read.GetValue(o, o =>
    {
        JsonObject spec = o.ToNode().Object("spec") ?? [];
        return new PolicyEntry(o.Name, spec, new ObjectMatch(spec.Object(match), "resourceRules"));
    });

    /// <summary>Returns the parameter of each evaluation that a binding asks for: none if it does not match the request.</summary>
    private async Task<IReadOnlyList<JsonNode?>> ParametersAsync(PolicyEntry policy, PolicyEntry binding, AdmissionRequest request,
        KubeObject? home, CancellationToken cancellation)
    {
        // An unknown paramKind is a fault of the policy, so it counts even where no binding matches.
        ResourceDefinition? definition = null;
        if (policy.Spec.Object("paramKind") is { } kind
            && !served().TryGet(GroupVersionKind.Of(kind.Text("apiVersion"), kind.Text("kind")), out definition))
        {
            return Missing($"failed to find resource referenced by paramKind: '{kind.Text("apiVersion")}, Kind={kind.Text("kind")}'");
        }

        if (versions.For(binding.Match, request) is null || !binding.Match.Selects(request, home))
        {
            return [];
        }

        if (definition is null || binding.Spec.Object("paramRef") is not { } reference)
        {
            return [null];
        }

        string ns = reference.Text("namespace");
        if (!definition.Namespaced && ns.Length > 0)
        {
            return Missing("paramRef.namespace must not be provided for a cluster-scoped `paramKind`");
        }

        ns = definition.Namespaced && ns.Length == 0 ? request.ReviewedNamespace : ns;
        if (definition.Namespaced && ns.Length == 0)
        {
            return Missing("cannot use namespaced paramRef in policy binding that matches cluster-scoped resources");
        }

        List<JsonNode?> found = [];
        if (reference.Text("name") is { Length: > 0 } name)
        {
            found.AddRange(await store.GetAsync(definition, new ObjectKey(ns, name), cancellation) is { } one ? [one.ToNode()] : []);
        }
        else if (Validating.TrySelector(reference.Object("selector"), out LabelSelector selector))
        {
            ObjectList list = await store.ListAsync(definition, ns, o => selector.Matches(o.Labels), cancellation);
            found.AddRange(list.Items.Where(o => selector.Matches(o.Labels))
                .Select(o => o.ToNode()));
        }

        return found.Count > 0 || reference.Text("parameterNotFoundAction") == "Allow" ? found
            : Missing("no params found for policy binding with `Deny` parameterNotFoundAction");

        // Missing parameters are a configuration error, so failurePolicy decides.
        IReadOnlyList<JsonNode?> Missing(string why) =>
            policy.Spec.Text("failurePolicy") == "Ignore" ? [] : throw Deny(policy, binding, request, why, "Invalid");
    }
}
