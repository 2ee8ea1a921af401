using System.Text.Json.Nodes;
using Kapell.ApiServer.Http;
using Kapell.Cel;
using Kapell.Machinery;

namespace Kapell.ApiServer.Admission.Extensions;

/// <summary>Writes the audit annotations of ValidatingAdmissionPolicies.</summary>
/// <remarks>Kubernetes: apiserver/pkg/admission/plugin/policy/validating/dispatcher.go</remarks>
internal static class PolicyNotes
{
    private const string Failures = "validation.policy.admission.k8s.io/validation_failure";

    /// <summary>Adds the policy's auditAnnotations to the request. Different values from several bindings are joined with commas.</summary>
    /// <param name="mayFail">True if the policy's failurePolicy is Ignore.</param>
    /// <exception cref="StatusException">An expression failed and the failurePolicy is Fail.</exception>
    public static async ValueTask AddAsync(string policy, JsonObject spec, Conditions conditions, AdmissionRequest request, bool mayFail,
        CancellationToken cancellation)
    {
        foreach (JsonObject note in spec.Items("auditAnnotations"))
        {
            try
            {
                if (await conditions.RunAsync(note.Text("valueExpression"), cancellation) is string { Length: > 0 } value)
                {
                    request.AuditAnnotations.AddOrUpdate($"{policy}/{note.Text("key")}", value,
                        (_, before) => before.Split(", ").Contains(value) ? before : $"{before}, {value}");
                }
            }
            catch (CelException e) when (!mayFail)
            {
                throw new StatusException(Status.Forbidden(
                    request.Resource, request.Name,
                    $"ValidatingAdmissionPolicy '{policy}' denied request: valueExpression '{note.Text("valueExpression")}' resulted in "
                        + $"error: {e.Message}"));
            }
            catch (CelException)
            {
                // With failurePolicy Ignore, an evaluation error does not deny the request.
            }
        }
    }

    /// <summary>Appends a failed validation of a binding with the action Audit to the request's validation_failure annotation.</summary>
    public static void AddFailure(AdmissionRequest request, JsonObject failure)
    {
        // The annotation is a JSON array written by this method, so parsing cannot fail.
        JsonArray all = request.AuditAnnotations.TryGetValue(Failures, out string? before) ? JsonNode.Parse(before)!.AsArray() : [];
        all.Add((JsonNode)failure);
        request.AuditAnnotations[Failures] = all.ToJsonString();
    }
}
