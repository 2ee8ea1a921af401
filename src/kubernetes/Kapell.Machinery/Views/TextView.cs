using System.Text;

namespace Kapell.Machinery.Views;

/// <summary>A string field of a view. An absent one reads as empty.</summary>
internal readonly struct TextView(JsonView json)
{
    public JsonView Json => json;

    public bool Exists => json.Exists;

    public bool IsEmpty => json.Bytes is not [(byte)'"', _, _, ..];

    public string Text => json.AsText() ?? "";

    public static implicit operator string(TextView view) => view.Text;

    public static implicit operator JsonView(TextView view) => view.Json;

    /// <summary>Compares without decoding a plain or a longer string, so that a loop may repeat it.</summary>
    public static bool operator ==(TextView view, string text)
    {
        const int BytesOfCharMax = 6; // \uXXXX
        ReadOnlySpan<byte> content = view.Json.Bytes is [(byte)'"', .. var quoted, _] ? quoted : default;
        if (content.Length < text.Length || content.Length > text.Length * BytesOfCharMax)
        {
            return false;
        }

        return Ascii.IsValid(content) && !content.Contains((byte)'\\') ? Ascii.Equals(content, text) : view.Text == text;
    }

    public static bool operator !=(TextView view, string text) => !(view == text);

    public void Set(string text) => json.Set(text);

    /// <summary>Sets a field that is absent or null.</summary>
    public void Default(string text)
    {
        if (!Exists)
        {
            Set(text);
        }
    }

    /// <summary>Sets a field that is absent or empty. Use it where Go holds the string without a pointer.</summary>
    public void DefaultIfEmpty(string text)
    {
        if (IsEmpty)
        {
            Set(text);
        }
    }

    public override bool Equals(object? obj) => obj is TextView other && this == other.Text;

    public override int GetHashCode() => Text.GetHashCode(StringComparison.Ordinal);

    public override string ToString() => Text;
}
