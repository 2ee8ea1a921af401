using System.Text.Json.Nodes;

namespace Kapell.Machinery.Views;

/// <summary>Compares two values. Parts with equal bytes are not looked into.</summary>
internal static class ViewEquality
{
    /// <param name="isSemantic">True if an absent field, null and an empty list are equal.</param>
    public static bool AreEqual(JsonView left, JsonView right, bool isSemantic)
    {
        ReadOnlySpan<byte> first = left.Bytes, second = right.Bytes;
        if (first.SequenceEqual(second))
        {
            return true;
        }

        if (IsNothing(left, isSemantic) || IsNothing(right, isSemantic))
        {
            return IsNothing(left, isSemantic) && IsNothing(right, isSemantic);
        }

        return (char)first[0] switch
        {
            '{' => right.IsObject && HaveEqualFields(left, right, isSemantic),
            '[' => right.IsList && HaveEqualItems(left, right, isSemantic),
            '"' => (first.Contains((byte)'\\') || second.Contains((byte)'\\')) && left.AsText() == right.AsText(),
            't' or 'f' => false,
            _ when left.AsLong() is { } number && (isSemantic || right.AsLong() is not null) => number == right.AsLong(),
            _ => JsonNode.DeepEquals(left.ToNode(), right.ToNode()),
        };
    }

    /// <param name="except">The fields whose values are not compared.</param>
    public static bool HaveEqualFields(JsonView left, JsonView right, bool isSemantic, params ReadOnlySpan<string> except)
    {
        foreach (JsonView field in left)
        {
            JsonView other = right.FieldLike(field);
            bool isCompared = except.IsEmpty || !except.Contains(field.Name);
            if (!(isSemantic || other.IsIndexed) || (isCompared && !AreEqual(field, other, isSemantic)))
            {
                return false;
            }
        }

        foreach (JsonView field in right)
        {
            if (!left.FieldLike(field).IsIndexed && !(isSemantic && IsNothing(field, isSemantic)))
            {
                return false;
            }
        }

        return true;
    }

    private static bool HaveEqualItems(JsonView left, JsonView right, bool isSemantic)
    {
        JsonView other = right.FirstItem;
        foreach (JsonView item in left)
        {
            if (!other.IsIndexed || !AreEqual(item, other, isSemantic))
            {
                return false;
            }

            other = other.NextItem;
        }

        return !other.IsIndexed;
    }

    private static bool IsNothing(JsonView value, bool isSemantic) => !value.Exists || (isSemantic && value.IsList && !value.HasChildren);
}
