using System.Text.Json.Nodes;
using Kapell.Machinery;

namespace Kapell.Kinds.Resources.Coordination;

/// <summary>Validates Leases.</summary>
/// <remarks>Kubernetes: pkg/apis/coordination/validation</remarks>
internal static class LeaseValidation
{
    public static List<FieldError> Lease(JsonObject lease)
    {
        FieldPath path = FieldPath.New("spec");
        JsonObject? spec = lease.Object("spec");
        List<FieldError> errors = [];
        if (spec.LongOrNull("leaseDurationSeconds") is <= 0 and var seconds)
        {
            errors.Add(FieldError.Invalid(path.Child("leaseDurationSeconds"), seconds, "must be greater than 0"));
        }

        Validating.NotNegativeNumber(errors, path, spec, "leaseTransitions");
        return errors;
    }
}
