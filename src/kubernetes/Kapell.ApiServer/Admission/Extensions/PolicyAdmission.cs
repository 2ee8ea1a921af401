using System.Text.Json.Nodes;
using Kapell.ApiServer.Http;
using Kapell.ApiServer.Registry;
using Kapell.Cel;
using Kapell.Kinds;
using Kapell.Machinery;

namespace Kapell.ApiServer.Admission.Extensions;

/// <summary>Validates objects with the expressions of the bound ValidatingAdmissionPolicies.</summary>
/// <remarks>Kubernetes: apiserver/pkg/admission/plugin/policy/validating</remarks>
internal sealed class PolicyAdmission(PolicySource source, IAuthorizer access) : IAdmission
{
    public bool Handles(AdmissionRequest request) => source.MayApplyTo(request);

    public ValueTask MutateAsync(AdmissionRequest request, CancellationToken cancellation) => ValueTask.CompletedTask;

    public async ValueTask ValidateAsync(AdmissionRequest request, CancellationToken cancellation)
    {
        await foreach (PolicyUse use in source.ForAsync(request, new Dictionary<ResourceDefinition, AdmissionRequest>(), cancellation))
        {
            await JudgeAsync(use, use.Seen, cancellation);
        }
    }

    private async ValueTask JudgeAsync(PolicyUse use, AdmissionRequest request, CancellationToken cancellation)
    {
        (PolicyEntry policy, PolicyEntry binding, bool mayFail) = (use.Policy, use.Binding, use.MayFail);
        Conditions conditions = new(policy.Spec, request, use.Namespace, use.Parameters, access);
        try
        {
            if (!await conditions.AllHoldAsync(cancellation))
            {
                return;
            }
        }
        catch (CelException e)
        {
            Act(policy, binding, request, 0, mayFail ? null : e.Message, "Invalid");
            return;
        }

        if (policy.Spec.Has("auditAnnotations"))
        {
            Conditions ofNotes = new(policy.Spec, request, use.Namespace, use.Parameters, access: null);
            await PolicyNotes.AddAsync(policy.Name, policy.Spec, ofNotes, request, mayFail, cancellation);
        }

        int index = -1;
        foreach (JsonObject validation in policy.Spec.Items("validations"))
        {
            index++;
            string expression = validation.Text("expression");
            string? fault = null;
            try
            {
                fault = await conditions.RunAsync(expression, cancellation) is true ? null
                    : await MessageAsync(conditions, validation, expression, cancellation);
            }
            catch (CelException e) when (!mayFail)
            {
                fault = $"expression '{expression}' resulted in error: {e.Message}";
            }
            catch (CelException)
            {
                // With failurePolicy Ignore, an evaluation error does not deny the request.
            }

            Act(policy, binding, request, index, fault, validation.Text("reason") is { Length: > 0 } reason ? reason : "Invalid");
        }
    }

    private static async ValueTask<string> MessageAsync(Conditions conditions, JsonObject validation, string expression,
        CancellationToken cancellation)
    {
        try
        {
            if (validation.Text("messageExpression") is { Length: > 0 } text
                && MessageExpression.TextOf(await conditions.RunAsync(text, cancellation)) is { } message)
            {
                return message;
            }
        }
        catch (CelException)
        {
            // The messageExpression failed: fall back to the static message.
        }

        return validation.Text("message") is { Length: > 0 } words ? words : "failed expression: " + expression.Trim();
    }

    private void Act(PolicyEntry policy, PolicyEntry binding, AdmissionRequest request, int index, string? fault, string reason)
    {
        if (fault is null)
        {
            return;
        }

        string[] actions = [.. binding.Spec.Texts("validationActions")];
        if (actions.Contains("Warn"))
        {
            request.Warnings.Add($"Validation failed for ValidatingAdmissionPolicy '{policy.Name}' with binding '{binding.Name}': {fault}");
        }

        if (actions.Contains("Audit"))
        {
            PolicyNotes.AddFailure(request, new JsonObject
            {
                ["message"] = fault, ["policy"] = policy.Name, ["binding"] = binding.Name, ["expressionIndex"] = index,
                ["validationActions"] = new JsonArray([.. actions.Select(static a => (JsonNode)a)]),
            });
        }

        if (actions.Contains("Deny"))
        {
            throw source.Deny(policy, binding, request, fault, reason);
        }
    }
}
