using Microsoft.CodeAnalysis;
using Microsoft.CodeAnalysis.CSharp;
using Microsoft.CodeAnalysis.CSharp.Syntax;
using Microsoft.CodeAnalysis.Text;

namespace Kapell.Lines;

/// <summary>Breaks the long lines of one file. Each pass makes one break per line, preferring the outermost expression.</summary>
internal sealed class LineBreaker(string text)
{
    private const int ColumnsMax = 140;
    private const int PassesMax = 40;
    private const int Indent = 4;
    private const string RawQuotes = "\"\"\"";
    private readonly List<int> _tooLong = [];

    /// <summary>The zero-based numbers of lines that stay too long. Lines inside raw strings are data and are exempt.</summary>
    public IReadOnlyList<int> TooLong => _tooLong;

    public string Run()
    {
        string now = text;
        for (int pass = 0; pass < PassesMax; pass++)
        {
            SourceText source = SourceText.From(now);
            SyntaxNode root = CSharpSyntaxTree.ParseText(source).GetRoot();
            List<TextChange> changes = [];
            _tooLong.Clear();
            int changedTo = -1;
            foreach (TextLine line in source.Lines)
            {
                if (line.End - line.Start <= ColumnsMax || line.Start <= changedTo || IsData(root, line))
                {
                    continue;
                }

                if (Break(root, source, line) is { } change)
                {
                    changes.Add(change);
                    changedTo = change.Span.End;
                }
                else if (!line.ToString().Contains(RawQuotes, StringComparison.Ordinal))
                {
                    _tooLong.Add(line.LineNumber);
                }
            }

            if (changes.Count == 0)
            {
                break;
            }

            now = source.WithChanges(changes).ToString();
        }

        return now;
    }

    private static TextChange? Break(SyntaxNode root, SourceText source, TextLine line)
    {
        string content = line.ToString();
        string start = content.TrimStart();
        if (start.StartsWith("//", StringComparison.Ordinal))
        {
            return Comments.Wrap(source, line, ColumnsMax);
        }

        if (Comments.Trailing(root, line) is { } comment)
        {
            return Comments.MoveAbove(source, line, comment);
        }

        return BreakPlace.Find(root, line, ColumnsMax, Indent) is { } place ? place : Strings.Split(root, line, ColumnsMax, Indent);
    }

    /// <summary>Whether the line continues a multi-line string literal.</summary>
    private static bool IsData(SyntaxNode root, TextLine line)
    {
        SyntaxToken last = root.FindToken(line.End);
        SyntaxToken at = root.FindToken(Math.Min(line.Start + ColumnsMax, line.End));
        return IsText(at, line) || IsText(last, line);
    }

    private static bool IsText(SyntaxToken token, TextLine line)
    {
        SyntaxNode? holder = token.Parent?.AncestorsAndSelf().LastOrDefault(static n => n is InterpolatedStringExpressionSyntax);
        TextSpan span = holder?.Span ?? token.Span;
        bool isString = holder is not null || token.Kind() is SyntaxKind.MultiLineRawStringLiteralToken or SyntaxKind.StringLiteralToken
            or SyntaxKind.Utf8MultiLineRawStringLiteralToken;
        return isString && span.Start < line.Start && span.End > line.Start && span.Length > 0;
    }
}
