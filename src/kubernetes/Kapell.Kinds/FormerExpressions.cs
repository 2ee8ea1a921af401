using System.Text.Json.Nodes;
using Kapell.Cel;
using Kapell.Machinery;

namespace Kapell.Kinds;

/// <summary>
/// Excuses CEL expressions that can run and that an earlier release accepted, in objects that are validated as new although their
/// expressions are not: admission manifests on disk, and claims from a stored template.
/// </summary>
internal static class FormerExpressions
{
    public static List<FieldError> Excuse(List<FieldError> errors, JsonObject owner, CelEnvironment environment) =>
        errors.FindAll(error => !IsExcused(error, owner, environment));

    private static bool IsExcused(FieldError error, JsonNode? node, CelEnvironment environment)
    {
        string[] steps = error.Path.ToString().Split(['.', '[', ']'], StringSplitOptions.RemoveEmptyEntries);
        foreach (string step in steps)
        {
            node = node is JsonArray list && int.TryParse(step, out int i) ? list.ElementAtOrDefault(i) : (node as JsonObject)?[step];
        }

        if (steps is not [.., "expression" or "messageExpression" or "valueExpression"]
            || environment.TryCompileStored(node.AsText() ?? "") is not { Diagnostics.FirstError: null } program)
        {
            return false;
        }

        bool isTooCostly = error.Type == FieldErrorType.Forbidden;
        return isTooCostly || (error.Type == FieldErrorType.Invalid && (program.Diagnostics.First is not null || program.Kind.Length == 0));
    }
}
