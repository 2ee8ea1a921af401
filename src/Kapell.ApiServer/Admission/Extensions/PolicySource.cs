using System.Runtime.CompilerServices;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Authentication;
using Kapell.ApiServer.Http;
using Kapell.ApiServer.Registry;
using Kapell.Kinds;
using Kapell.Machinery;

namespace Kapell.ApiServer.Admission.Extensions;

/// <summary>A policy or a binding, read once for each version of it.</summary>
internal sealed record PolicyEntry(string Name, JsonObject Spec, ObjectMatch Match);

/// <summary>A policy that a binding puts to use for a request, with one of its parameters.</summary>
/// <param name="Seen">The request in the version that the policy names.</param>
internal sealed record PolicyUse(PolicyEntry Policy, PolicyEntry Binding, AdmissionRequest Seen, KubeObject? Namespace,
    JsonNode? Parameters)
{
    public bool MayFail => Policy.Spec.Text("failurePolicy") == "Ignore";
}

/// <summary>Finds the policies of one kind that are about a request (admission/plugin/policy/generic).</summary>
/// <param name="kind">For messages.</param>
/// <param name="policies">All of them.</param>
/// <param name="bindings">All of theirs.</param>
/// <param name="objects">Has the namespaces.</param>
/// <param name="served">Has the kinds of parameters.</param>
/// <param name="store">Has the parameters.</param>
/// <param name="versions">Shows a request as the policy wants to see it.</param>
internal sealed class PolicySource(
    string kind, Func<IEnumerable<KubeObject>> policies, Func<IEnumerable<KubeObject>> bindings, IObjectLookup objects,
    Func<ResourceSet> served, IObjectStore store,
    RequestVersions versions)
{
    private static readonly ConditionalWeakTable<KubeObject, PolicyEntry> Read = [];

    /// <param name="request">It may change from one policy to the next.</param>
    /// <param name="known">As in <see cref="RequestVersions.SeenByAsync"/>.</param>
    /// <param name="cancellation">Ends the search.</param>
    /// <exception cref="StatusException">Parameters that must be there are not.</exception>
    public async IAsyncEnumerable<PolicyUse> ForAsync(
        AdmissionRequest request, IDictionary<ResourceDefinition, AdmissionRequest>? known,
        [EnumeratorCancellation] CancellationToken cancellation)
    {
        foreach (PolicyEntry policy in policies().OrderBy(static p => p.Name, StringComparer.Ordinal)
            .Select(static p => Of(p, "matchConstraints")).Where(p => p.Match.IsAbout(request)))
        {
            foreach (PolicyEntry binding in bindings().OrderBy(static b => b.Name, StringComparer.Ordinal)
                .Select(static b => Of(b, "matchResources"))
                .Where(b => b.Spec.Text("policyName") == policy.Name && b.Match.IsAbout(request)))
            {
                KubeObject? ns = request.Namespace.Length == 0 ? null
                    : await objects.FindAsync("", "namespaces", new ObjectKey("", request.Namespace), cancellation);
                IReadOnlyDictionary<string, string>? labels = request.Resource == new GroupResource("", "namespaces")
                    ? ObjectMatch.LabelsOf(request.Object ?? request.OldObject) : ns?.Labels;
                if (policy.Match.Selects(request, labels) && binding.Match.Selects(request, labels)
                    && await versions.SeenByAsync(policy.Match, request, known, cancellation) is { } seen)
                {
                    foreach (JsonNode? parameters in await ParametersAsync(policy, binding, request, cancellation))
                    {
                        yield return new PolicyUse(policy, binding, seen, ns, parameters);
                    }
                }
            }
        }
    }

    /// <summary>Lets somebody change the object in the version that the policy's rules name.</summary>
    public async ValueTask ChangeAsync(PolicyEntry policy, AdmissionRequest request, Func<AdmissionRequest, ValueTask> change,
        CancellationToken cancellation)
    {
        if (await versions.SeenByAsync(policy.Match, request, null, cancellation) is not { } seen)
        {
            return;
        }

        JsonObject? before = seen.Object;
        await change(seen);
        if (!ReferenceEquals(seen, request) && !ReferenceEquals(before, seen.Object))
        {
            request.Object = await versions.BackAsync(seen.Object!, seen, request, cancellation);
        }
    }

    public StatusException Deny(PolicyEntry policy, PolicyEntry binding, AdmissionRequest request, string why, string reason)
    {
        Status status = Status.Forbidden(request.Resource, request.Name,
            $"{kind} '{policy.Name}' with binding '{binding.Name}' denied request: {why}");
        return new StatusException(
            status with { Reason = reason,
                Code = reason switch { "Unauthorized" => 401, "Forbidden" => 403, "RequestEntityTooLarge" => 413, _ => 422 } });
    }

    private static PolicyEntry Of(KubeObject o, string match) => Read.GetValue(o, o =>
    {
        JsonObject spec = o.ToNode().Object("spec") ?? [];
        return new PolicyEntry(o.Name, spec, new ObjectMatch(spec.Object(match), "resourceRules"));
    });

    private async Task<IReadOnlyList<JsonNode?>> ParametersAsync(PolicyEntry policy, PolicyEntry binding, AdmissionRequest request,
        CancellationToken cancellation)
    {
        if (policy.Spec.Object("paramKind") is not { } kind || binding.Spec.Object("paramRef") is not { } reference)
        {
            return [null];
        }

        string apiVersion = kind.Text("apiVersion");
        int slash = apiVersion.IndexOf('/', StringComparison.Ordinal);
        GroupVersionKind wanted = new(slash < 0 ? "" : apiVersion[..slash], apiVersion[(slash + 1)..], kind.Text("kind"));
        if (!served().TryGet(wanted, out ResourceDefinition? definition))
        {
            return Missing($"failed to find resource referenced by paramKind: '{apiVersion}, Kind={kind.Text("kind")}'");
        }

        string ns = !definition.Namespaced ? "" : reference.Text("namespace") is { Length: > 0 } named ? named : request.Namespace;
        List<JsonNode?> found = [];
        if (reference.Text("name") is { Length: > 0 } name)
        {
            found.AddRange(await store.GetAsync(definition, new ObjectKey(ns, name), cancellation) is { } one ? [one.ToNode()] : []);
        }
        else if (Validating.TrySelector(reference.Object("selector"), out LabelSelector selector))
        {
            found.AddRange((await store.ListAsync(definition, ns, cancellation)).Items.Where(o => selector.Matches(o.Labels))
                .Select(o => o.ToNode()));
        }

        return found.Count > 0 || reference.Text("parameterNotFoundAction") == "Allow" ? found
            : Missing("no params found for policy binding with `Deny` parameterNotFoundAction");

        // Missing parameters are an error of the configuration, which failurePolicy judges.
        IReadOnlyList<JsonNode?> Missing(string why) =>
            policy.Spec.Text("failurePolicy") == "Ignore" ? [] : throw Deny(policy, binding, request, why, "Invalid");
    }
}
