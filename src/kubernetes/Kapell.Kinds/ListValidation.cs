using System.Text.Json.Nodes;
using Kapell.Machinery;

namespace Kapell.Kinds;

/// <summary>Validates the size, the items and the unique keys of a list field.</summary>
internal static class ListValidation
{
    public const int Unlimited = int.MaxValue;

    /// <summary>Validates a list of objects. The items of a list that is too long are skipped, to bound the work.</summary>
    /// <param name="key">Returns the value that must be unique in the list; null if duplicates are allowed.</param>
    public static void Objects(List<FieldError> errors, FieldPath parent, JsonObject? holder, string name, int itemsMax,
        Action<JsonObject, FieldPath> validate, Func<JsonObject, string>? key = null) =>
        Items(errors, parent.Child(name), [.. holder.Items(name)], itemsMax, validate, key);

    /// <summary>Validates a list of unique strings.</summary>
    public static void Set(List<FieldError> errors, FieldPath parent, JsonObject? holder, string name, int itemsMax,
        Action<string, FieldPath> validate) =>
        Items(errors, parent.Child(name), [.. holder.Texts(name)], itemsMax, validate, static text => text);

    private static void Items<T>(List<FieldError> errors, FieldPath path, T[] items, int itemsMax, Action<T, FieldPath> validate,
        Func<T, string>? key)
    {
        if (items.Length > itemsMax)
        {
            errors.Add(FieldError.TooMany(path, items.Length, itemsMax));
            return;
        }

        HashSet<string> seen = new(StringComparer.Ordinal);
        for (int i = 0; i < items.Length; i++)
        {
            validate(items[i], path.Index(i));
            if (key?.Invoke(items[i]) is { } value && !seen.Add(value))
            {
                errors.Add(FieldError.Duplicate(path.Index(i), value));
            }
        }
    }
}
