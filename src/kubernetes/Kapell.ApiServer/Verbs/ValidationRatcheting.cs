using System.Text.Json.Nodes;
using System.Text.RegularExpressions;
using Kapell.Machinery;
using Kapell.Machinery.Views;

namespace Kapell.ApiServer.Verbs;

/// <summary>
/// Validation ratcheting: an update is refused only for errors that the stored object does not already have. An object that an older server
/// accepted must still allow removing a finalizer or adding a label. Upstream ratchets field by field.
/// </summary>
internal static partial class ValidationRatcheting
{
    /// <summary>Validates an update. The stored object is validated only if the update has errors.</summary>
    /// <param name="validate">Returns the errors of an update, given (new, old).</param>
    /// <param name="setDefaults">Sets the kind's defaults, some of which an older server may not have set.</param>
    /// <param name="warn">Receives the excused errors of a pod template, since a rollout deletes pods that it cannot replace.</param>
    public static List<FieldError> Validate(IndexedObject next, IndexedObject old,
        Func<IndexedObject, IndexedObject, List<FieldError>> validate, Action<IndexedObject>? setDefaults, Action<string> warn)
    {
        List<FieldError> errors = validate(next, old);
        if (errors.Count == 0)
        {
            return errors;
        }

        using IndexedObject stored = old.Copy();
        setDefaults?.Invoke(stored);
        if (!stored.Root.DeepEquals(old.Root))
        {
            // A default that the stored object lacks does not count as a change of an immutable field.
            HashSet<string> paths = [.. validate(next, stored).Select(static e => e.Path.ToString())];
            errors.RemoveAll(e => !paths.Contains(e.Path.ToString()));
        }

        List<FieldError> added = Subtract(errors, next.Tree, validate(stored, stored), stored.Tree);
        foreach (FieldError excused in errors.Except(added))
        {
            if (excused.Path.ToString().Contains("spec.template.", StringComparison.Ordinal))
            {
                warn($"{excused.Path}: {excused.Body}; new pods may be refused until you correct the template");
            }
        }

        return added;
    }

    /// <summary>Returns the new errors. Each stored error excuses one equal error, so an invalid list item cannot be copied.</summary>
    public static List<FieldError> Subtract(List<FieldError> errors, JsonObject next, List<FieldError> known, JsonObject stored)
    {
        Dictionary<string, Queue<FieldError>> excuses = known.GroupBy(Identity).ToDictionary(g => g.Key, g => new Queue<FieldError>(g));
        List<FieldError> added = [];
        foreach (FieldError error in errors)
        {
            bool isKnown = excuses.TryGetValue(Identity(error), out Queue<FieldError>? same) && same.TryDequeue(out FieldError? before)
                && UnquotedValue(error, next).SameAs(UnquotedValue(before, stored));
            if (!isKnown)
            {
                added.Add(error);
            }
        }

        return added;
    }

    /// <summary>Finds the offending value of an error whose message does not quote it. Null if the path names no field.</summary>
    private static JsonNode? UnquotedValue(FieldError error, JsonNode? node)
    {
        if (error.Type is not (FieldErrorType.Forbidden or FieldErrorType.TooLong or FieldErrorType.TooMany))
        {
            return null;
        }

        string[] steps = error.Path.ToString().Split(['.', '[', ']'], StringSplitOptions.RemoveEmptyEntries);
        foreach (string step in steps)
        {
            node = node is JsonArray list && int.TryParse(step, out int i) ? list.ElementAtOrDefault(i) : (node as JsonObject)?[step];
        }

        return steps.Length > 0 ? node : null;
    }

    // List indexes are ignored, because an item may have moved within its list.
    private static string Identity(FieldError error) => $"{Place().Replace(error.Path.ToString(), "[]")}: {error.Body}";

    [GeneratedRegex(@"\[\d+\]")]
    private static partial Regex Place();
}
