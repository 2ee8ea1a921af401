using Kapell.Kinds.Views;
using Kapell.Machinery;
using Kapell.Machinery.Views;

namespace Kapell.Kinds.Resources.Coordination;

/// <summary>Validates Leases.</summary>
/// <remarks>Kubernetes: pkg/apis/coordination/validation</remarks>
internal static class LeaseValidation
{
    public static List<FieldError> Lease(IndexedObject lease)
    {
        LeaseSpecView spec = lease.As<LeaseView>().Spec;
        List<FieldError> errors = [];
        if (spec.LeaseDurationSeconds.OrNull <= 0)
        {
            errors.Invalid(spec.LeaseDurationSeconds, "must be greater than 0");
        }

        errors.CheckNotNegative(spec.LeaseTransitions);
        return errors;
    }
}
