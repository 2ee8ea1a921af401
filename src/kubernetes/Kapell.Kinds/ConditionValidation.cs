using System.Text;
using System.Text.Json.Nodes;
using Kapell.Machinery;

namespace Kapell.Kinds;

/// <summary>Validates lists of metav1.Condition.</summary>
/// <remarks>Kubernetes: k8s.io/apimachinery/pkg/apis/meta/v1/validation ValidateConditions</remarks>
internal static class ConditionValidation
{
    private const int ReasonBytesMax = 1024;
    private const int MessageBytesMax = 32 * 1024;

    private static readonly string BadReason = Names.RegexError(
        "a condition reason must start with alphabetic character, optionally followed by a string of alphanumeric characters or '_,:', "
            + "and must end with an alphanumeric character or '_'",
        "[A-Za-z]([A-Za-z0-9_,:]*[A-Za-z0-9_])?", "my_name", "MY_NAME", "MyName", "ReasonA,ReasonB", "ReasonA:ReasonB");

    /// <summary>Validates <c>status.conditions</c> of an object.</summary>
    public static List<FieldError> OfStatus(JsonObject o, int conditionsMax = ListValidation.Unlimited)
    {
        List<FieldError> errors = [];
        Validate(errors, FieldPath.New("status"), o.Object("status"), conditionsMax);
        return errors;
    }

    /// <summary>Validates the field <c>conditions</c> of <paramref name="holder"/>.</summary>
    public static void Validate(List<FieldError> errors, FieldPath path, JsonObject? holder, int conditionsMax) =>
        ListValidation.Objects(errors, path, holder, "conditions", conditionsMax, (c, at) => Condition(errors, at, c),
            static c => c.Text("type"));

    private static void Condition(List<FieldError> errors, FieldPath path, JsonObject condition)
    {
        Validating.RequiredName(errors, path.Child("type"), condition.Text("type"), Names.IsQualifiedName);
        Validating.OneOf(errors, path.Child("status"), condition.Text("status"), "True", "False", "Unknown");
        Validating.NotNegativeNumber(errors, path, condition, "observedGeneration");
        Validating.RequiredText(errors, path, condition, "lastTransitionTime");
        Validating.RequiredName(errors, path.Child("reason"), condition.Text("reason"), static r => IsReason(r) ? [] : [BadReason]);
        foreach ((string field, int bytesMax) in ((string, int)[])[("reason", ReasonBytesMax), ("message", MessageBytesMax)])
        {
            if (Encoding.UTF8.GetByteCount(condition.Text(field)) > bytesMax)
            {
                errors.Add(FieldError.TooLong(path.Child(field), bytesMax));
            }
        }
    }

    private static bool IsReason(string reason) => char.IsAsciiLetter(reason[0]) && reason[^1] is not (',' or ':')
        && reason.All(static c => char.IsAsciiLetterOrDigit(c) || c is '_' or ',' or ':');
}
