using System.Buffers;
using System.Text.Json;

namespace Kapell.Machinery;

/// <summary>
/// A validated JSON document with the positions of its string values. A document that differs only inside those strings, as the pods of
/// one owner do, is valid too, and a comparison proves that much faster than a reader. Not thread-safe.
/// </summary>
internal sealed class JsonShape
{
    private static readonly SearchValues<byte> EndsPlainText =
        SearchValues.Create([(byte)'"', (byte)'\\', .. Enumerable.Range(0, ' ').Select(static control => (byte)control)]);

    private readonly List<(int Start, int End)> _strings = []; // between the quotes
    private ReadOnlyMemory<byte> _model;

    /// <summary>Validates a document as <see cref="RawJson.Validate"/> does, and keeps it as the model, without a copy.</summary>
    /// <exception cref="JsonException">The bytes are not exactly one JSON value. Nothing matches then.</exception>
    public void Learn(ReadOnlyMemory<byte> json)
    {
        Forget();
        Utf8JsonReader reader = new(json.Span, new JsonReaderOptions { MaxDepth = JsonDepth.Inner });
        while (reader.Read())
        {
            if (reader.TokenType == JsonTokenType.String)
            {
                int start = (int)reader.TokenStartIndex + 1;
                _strings.Add((start, start + reader.ValueSpan.Length));
            }
        }

        _model = json;
    }

    public void Forget()
    {
        _model = default;
        _strings.Clear();
    }

    /// <summary>True if the bytes are the model, with any of its string values replaced by non-empty ones without escapes.</summary>
    public bool Matches(ReadOnlySpan<byte> json)
    {
        ReadOnlySpan<byte> model = _model.Span;
        if (model.IsEmpty)
        {
            return false;
        }

        int difference = model.CommonPrefixLength(json); // the next one, as a position in the model
        int shift = 0; // a position in the JSON minus the same in the model
        foreach ((int start, int end) in _strings)
        {
            if (end < difference)
            {
                continue;
            }

            int length = difference < start ? -1 : json[(start + shift)..].IndexOfAny(EndsPlainText);
            if (length <= 0 || json[start + shift + length] != '"')
            {
                return false;
            }

            shift += length - (end - start);
            difference = end + model[end..].CommonPrefixLength(json[(end + shift)..]);
        }

        return difference == model.Length && json.Length == model.Length + shift;
    }
}
