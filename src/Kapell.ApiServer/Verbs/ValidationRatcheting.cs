using System.Text.RegularExpressions;
using Kapell.Machinery;

namespace Kapell.ApiServer.Verbs;

/// <summary>
/// Validation ratcheting: an update is refused only for errors that the stored object does not already have. An object that an older server
/// accepted must still allow removing a finalizer or adding a label. Upstream ratchets field by field.
/// </summary>
internal static partial class ValidationRatcheting
{
    /// <param name="faults">The validation errors of the updated object.</param>
    /// <param name="before">Validates the stored object; called only if <paramref name="faults"/> is not empty.</param>
    public static List<FieldError> Of(List<FieldError> faults, Func<List<FieldError>> before)
    {
        if (faults.Count == 0)
        {
            return faults;
        }

        HashSet<(FieldErrorType, string, string?, string)> old = [.. before().Select(Identity)];
        return [.. faults.Where(f => !old.Contains(Identity(f)))];
    }

    // List indexes are ignored, because an item may have moved within its list.
    private static (FieldErrorType, string, string?, string) Identity(FieldError fault) =>
        (fault.Type, Place().Replace(fault.Path.ToString(), "[]"), fault.BadValueText, fault.Detail);

    [GeneratedRegex(@"\[\d+\]")]
    private static partial Regex Place();
}
