using System.Text.RegularExpressions;
using Microsoft.CodeAnalysis;
using Microsoft.CodeAnalysis.CSharp;
using Microsoft.CodeAnalysis.Text;

namespace Kapell.Lines;

/// <summary>Wraps long comments between words, and moves long trailing comments above their line.</summary>
internal static partial class Comments
{
    private const int LastMin = 30;
    private const string Summary = "<summary>", SummaryEnd = "</summary>";

    /// <summary>Moves the words beyond the limit to the comment's next line, or to a new line.</summary>
    public static TextChange? Wrap(SourceText source, TextLine line, int columnsMax)
    {
        Match parts = Line().Match(line.ToString());
        string prefix = parts.Groups["prefix"].Value, content = parts.Groups["text"].Value;
        if (content.StartsWith(Summary, StringComparison.Ordinal) && content.EndsWith(SummaryEnd, StringComparison.Ordinal))
        {
            return new TextChange(line.Span,
                $"{prefix}{Summary}\n{prefix}{content[Summary.Length..^SummaryEnd.Length]}\n{prefix}{SummaryEnd}");
        }

        int at = LastSpace(content, columnsMax - prefix.Length);
        if (at == 0)
        {
            return null;
        }

        string rest = content[(at + 1)..];
        if (line.LineNumber + 1 < source.Lines.Count)
        {
            TextLine next = source.Lines[line.LineNumber + 1];
            Match following = Line().Match(next.ToString());
            if (following.Success && following.Groups["prefix"].Value == prefix && following.Groups["text"].Value is { Length: > 0 } more
                && !more.StartsWith('<') && !content.EndsWith('>') && !StartsPart().IsMatch(more))
            {
                return new TextChange(TextSpan.FromBounds(line.Start, next.End), $"{prefix}{content[..at]}\n{prefix}{rest} {more}");
            }
        }

        if (rest.Length < LastMin && LastSpace(content, content.Length * 2 / 3) is > 0 and int earlier)
        {
            (at, rest) = (earlier, content[(earlier + 1)..]); // Break earlier, to avoid a very short last line.
        }

        return new TextChange(line.Span, $"{prefix}{content[..at]}\n{prefix}{rest}");
    }

    private static int LastSpace(string content, int room) => Space().Matches(content).LastOrDefault(s => s.Index <= room)?.Index ?? 0;

    public static SyntaxTrivia? Trailing(SyntaxNode root, TextLine line)
    {
        SyntaxTrivia last = root.FindTrivia(Math.Max(line.Start, line.End - 1));
        return last.IsKind(SyntaxKind.SingleLineCommentTrivia) ? last : null;
    }

    public static TextChange MoveAbove(SourceText source, TextLine line, SyntaxTrivia comment)
    {
        string content = line.ToString();
        string margin = content[..(content.Length - content.TrimStart().Length)];
        string code = source.ToString(TextSpan.FromBounds(line.Start, comment.SpanStart)).TrimEnd();
        string text = comment.ToString();
        // A comment on its own line begins with a capital letter, unless its first word names code.
        Match first = Word().Match(text);
        if (first.Success)
        {
            text = "// " + char.ToUpperInvariant(text[3]) + text[4..];
        }

        text += text[^1] is '.' or '?' or '!' or ':' ? "" : ".";
        return new TextChange(line.Span, $"{margin}{text}\n{code}");
    }

    [GeneratedRegex("^(?<prefix>\\s*///? ?)(?<text>.*)$")]
    private static partial Regex Line();

    // Matches a space outside XML tags, so that a tag with attributes is never split.
    [GeneratedRegex(" (?![^<>]*(?<!=)/?>(?<=<[^<>]*))")]
    private static partial Regex Space();

    [GeneratedRegex("^(- |\\d+\\. |\\w+: )")]
    private static partial Regex StartsPart();

    [GeneratedRegex("^// [a-z]+[ ,;]")]
    private static partial Regex Word();
}
