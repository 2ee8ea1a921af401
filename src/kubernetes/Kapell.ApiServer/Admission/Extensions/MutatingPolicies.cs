using System.Runtime.CompilerServices;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Http;
using Kapell.Cel;
using Kapell.Machinery;

namespace Kapell.ApiServer.Admission.Extensions;

/// <summary>Applies the bound MutatingAdmissionPolicies to objects.</summary>
/// <remarks>Kubernetes: apiserver/pkg/admission/plugin/policy/mutating</remarks>
internal sealed class MutatingPolicies(PolicySource source, IAuthorizer access) : IAdmission
{
    // Per request: the object after each policy with reinvocationPolicy IfNeeded, to detect later changes.
    private readonly ConditionalWeakTable<AdmissionRequest, List<(PolicyUse Use, JsonNode After)>> _left = [];

    /// <summary>The reinvocation step, placed after the webhooks: reruns IfNeeded policies if the object changed after they ran.</summary>
    public IAdmission Again => new SecondRound(this);

    public bool Handles(AdmissionRequest request) =>
        source.MayApplyTo(request) && request.Operation is AdmissionOperation.Create or AdmissionOperation.Update
            && request.New is not null;

    public async ValueTask MutateAsync(AdmissionRequest request, CancellationToken cancellation)
    {
        List<(PolicyUse Use, JsonNode After)> left = [];
        await foreach (PolicyUse use in source.ForAsync(request, null, cancellation))
        {
            await ChangeAsync(use, request, cancellation);
            if (use.Policy.Spec.Text("reinvocationPolicy") == "IfNeeded")
            {
                left.Add((use, request.Object!.DeepClone()));
            }
        }

        if (left.Count > 0)
        {
            _left.AddOrUpdate(request, left);
        }
    }

    public ValueTask ValidateAsync(AdmissionRequest request, CancellationToken cancellation) => ValueTask.CompletedTask;

    private ValueTask ChangeAsync(PolicyUse use, AdmissionRequest request, CancellationToken cancellation) =>
        source.ChangeAsync(use.Policy, request, seen => MutateAsync(use, seen, cancellation), cancellation);

    private async ValueTask MutateAsync(PolicyUse use, AdmissionRequest request, CancellationToken cancellation)
    {
        JsonObject spec = use.Policy.Spec;
        bool isFirst = true;
        foreach (JsonObject mutation in spec.Items("mutations"))
        {
            // Each mutation sees the result of the previous one.
            Conditions conditions = new(spec, request, use.Namespace, use.Parameters, access);
            try
            {
                if (isFirst && !await conditions.AllHoldAsync(cancellation))
                {
                    return;
                }

                isFirst = false;
                bool isPatch = mutation.Text("patchType") == "JSONPatch";
                object? value = await RunAsync(conditions, mutation.Object(isPatch ? "jsonPatch" : "applyConfiguration").Text("expression"),
                    cancellation);
                request.Object = isPatch ? PolicyMutation.Patch(request, value) : PolicyMutation.Merge(request, value);
            }
            catch (Exception e) when (e is CelException or StatusException)
            {
                if (!use.MayFail)
                {
                    throw new StatusException(Denied(use, request, e.Message));
                }

                if (isFirst)
                {
                    // The matchConditions failed to evaluate, so it is unknown whether the policy applies: skip all its mutations.
                    return;
                }
            }
        }
    }

    private static async ValueTask<object?> RunAsync(Conditions conditions, string expression, CancellationToken cancellation)
    {
        try
        {
            return await conditions.RunAsync(expression, cancellation);
        }
        catch (CelException e)
        {
            throw new CelException($"expression '{expression}' resulted in error: {e.Message}");
        }
    }

    /// <summary>Builds the denial as upstream does: no object name before the message, and code 403 with reason Invalid.</summary>
    private static Status Denied(PolicyUse use, AdmissionRequest request, string why)
    {
        string message = $"policy '{use.Policy.Name}' with binding '{use.Binding.Name}' denied request: {why}";
        return new Status
        {
            Code = 403, Reason = "Invalid", Message = message, Group = request.Definition.Group, Kind = request.Definition.Plural,
            Name = request.Name, Causes = [new StatusCause("", message, "")],
        };
    }

    private sealed class SecondRound(MutatingPolicies first) : IAdmission
    {
        public bool Handles(AdmissionRequest request) => first._left.TryGetValue(request, out _);

        public async ValueTask MutateAsync(AdmissionRequest request, CancellationToken cancellation)
        {
            foreach ((PolicyUse use, JsonNode after) in first._left.TryGetValue(request, out List<(PolicyUse, JsonNode)>? left) ? left : [])
            {
                if (!JsonNode.DeepEquals(after, request.Object))
                {
                    await first.ChangeAsync(use, request, cancellation);
                }
            }
        }

        public ValueTask ValidateAsync(AdmissionRequest request, CancellationToken cancellation) => ValueTask.CompletedTask;
    }
}
