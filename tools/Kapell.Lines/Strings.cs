using Microsoft.CodeAnalysis;
using Microsoft.CodeAnalysis.CSharp;
using Microsoft.CodeAnalysis.CSharp.Syntax;
using Microsoft.CodeAnalysis.Text;

namespace Kapell.Lines;

/// <summary>Splits a string literal that is too long for its line into a concatenation of two.</summary>
internal static class Strings
{
    private const int ShortMin = 20;

    public static TextChange? Split(SyntaxNode root, TextLine line, int columnsMax, int indent)
    {
        int limit = line.Start + columnsMax - 1;
        SyntaxToken token = root.FindToken(limit);
        if (!IsText(token) && root.DescendantTokens(TextSpan.FromBounds(line.Start, limit)).LastOrDefault(IsText) is { RawKind: > 0 } last)
        {
            token = last; // Only the code after the string exceeds the limit.
        }

        SyntaxNode? whole = token.Parent?.AncestorsAndSelf()
            .LastOrDefault(n => n is InterpolatedStringExpressionSyntax && n.SpanStart >= line.Start);
        string mark;
        int from;
        if (whole is InterpolatedStringExpressionSyntax { StringStartToken.Text: "$\"" } interpolated)
        {
            // Split at the last space before the limit that is in literal text, not in an interpolation.
            InterpolatedStringTextSyntax? part = interpolated.Contents.OfType<InterpolatedStringTextSyntax>()
                .LastOrDefault(t => SpaceIn(t, limit) > 0);
            if (part is null)
            {
                return null;
            }

            (mark, from) = ("$\"", SpaceIn(part, limit));
        }
        else if (token.IsKind(SyntaxKind.StringLiteralToken) && token.Text[0] == '"'
            && !token.Text.StartsWith("\"\"\"", StringComparison.Ordinal))
        {
            whole = token.Parent;
            int space = token.Text.LastIndexOf(' ', Math.Min(limit - token.SpanStart - 1, token.Text.Length - 2));
            (mark, from) = ("\"", space <= 0 ? 0 : token.SpanStart + space + 1);
        }
        else
        {
            return null;
        }

        if (from <= whole!.SpanStart + ShortMin
            || whole.Parent is MemberAccessExpressionSyntax or CastExpressionSyntax or CaseSwitchLabelSyntax)
        {
            return null;
        }

        int margin = line.ToString().Length - line.ToString().TrimStart().Length;
        return new TextChange(new TextSpan(from, 0), $"\"\n{new string(' ', SumMargin(whole, line) ?? margin + indent)}+ {mark}");
    }

    /// <summary>Returns the column of the <c>+</c> if the string is already part of a multi-line concatenation; otherwise null.</summary>
    private static int? SumMargin(SyntaxNode whole, TextLine line)
    {
        if (whole.Parent is not BinaryExpressionSyntax { OperatorToken: var plus } sum || !plus.IsKind(SyntaxKind.PlusToken))
        {
            return null;
        }

        if (sum.Right == whole && plus.SpanStart >= line.Start && line.ToString().TrimStart().StartsWith('+'))
        {
            return plus.SpanStart - line.Start;
        }

        FileLinePositionSpan at = plus.GetLocation().GetLineSpan();
        return at.StartLinePosition.Line > line.LineNumber ? at.StartLinePosition.Character : null;
    }

    private static bool IsText(SyntaxToken token) =>
        token.IsKind(SyntaxKind.StringLiteralToken) || token.IsKind(SyntaxKind.InterpolatedStringTextToken);

    private static int SpaceIn(InterpolatedStringTextSyntax part, int limit)
    {
        string text = part.TextToken.Text;
        int end = Math.Min(limit - part.SpanStart - 1, text.Length - 1);
        int space = end < 0 ? -1 : text.LastIndexOf(' ', end);
        return space < 0 ? 0 : part.SpanStart + space + 1;
    }
}
