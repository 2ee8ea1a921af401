using Microsoft.CodeAnalysis;
using Microsoft.CodeAnalysis.CSharp;
using Microsoft.CodeAnalysis.CSharp.Syntax;
using Microsoft.CodeAnalysis.Text;

namespace Kapell.Lines;

/// <summary>Finds the best token boundary at which to break a line of code.</summary>
internal static class BreakPlace
{
    private const int ShortMin = 24;

    public static TextChange? Find(SyntaxNode root, TextLine line, int columnsMax, int indent)
    {
        SyntaxToken[] tokens = [.. root.DescendantTokens(line.Span).Where(t => t.SpanStart >= line.Start && t.SpanStart < line.End)];
        if (tokens.Length < 2)
        {
            return null;
        }

        int margin = tokens[0].SpanStart - line.Start;
        (int Cost, int At, SyntaxNode Owner, SyntaxToken Next)? best = null;
        for (int i = 1; i < tokens.Length; i++)
        {
            SyntaxToken before = tokens[i - 1], next = tokens[i];
            int column = before.Span.End - line.Start;
            if (column > columnsMax)
            {
                break;
            }

            if (column < margin + ShortMin || InText(next) || Owner(before, next) is not { } found)
            {
                continue;
            }

            int cost = ((found.Owner.Ancestors().Count() + found.Penalty) * 1000) - column;
            if (best is null || cost < best.Value.Cost)
            {
                best = (cost, i, found.Owner, next);
            }
        }

        if (best is not { } place)
        {
            return null;
        }

        // If the construct began on an earlier line, this line is a continuation already: keep its indentation.
        bool isSibling = place.Owner.SpanStart < line.Start + margin;
        SyntaxToken previous = tokens[place.At - 1];
        return new TextChange(TextSpan.FromBounds(previous.Span.End, place.Next.SpanStart),
            "\n" + new string(' ', margin + (isSibling ? 0 : indent)));
    }

    private static bool InText(SyntaxToken token) =>
        token.Parent!.AncestorsAndSelf().OfType<InterpolatedStringExpressionSyntax>().Any(s => s.SpanStart < token.SpanStart);

    /// <returns>The node that allows a break between the two tokens, and a penalty in nesting levels; null if none does.</returns>
    private static (SyntaxNode Owner, int Penalty)? Owner(SyntaxToken before, SyntaxToken next)
    {
        SyntaxNode parent = before.Parent!, nextParent = next.Parent!;
        switch (before.Kind())
        {
            case SyntaxKind.CommaToken
                when parent is BaseArgumentListSyntax or BaseParameterListSyntax or AttributeArgumentListSyntax
                    or InitializerExpressionSyntax
                or CollectionExpressionSyntax or TupleExpressionSyntax or AnonymousObjectCreationExpressionSyntax or SwitchExpressionSyntax
                or ListPatternSyntax
                or TupleTypeSyntax or PropertyPatternClauseSyntax or PositionalPatternClauseSyntax or BaseListSyntax
                or ParenthesizedVariableDesignationSyntax
                or VariableDeclarationSyntax:
                return (parent, 0);
            case SyntaxKind.OpenParenToken
                when parent is ArgumentListSyntax or ParameterListSyntax && !next.IsKind(SyntaxKind.CloseParenToken):
                return (parent, 1);
            case SyntaxKind.EqualsGreaterThanToken when parent is ArrowExpressionClauseSyntax:
                return (parent.Parent!, 0);
            case SyntaxKind.EqualsGreaterThanToken
                when parent is LambdaExpressionSyntax or SwitchExpressionArmSyntax && !next.IsKind(SyntaxKind.OpenBraceToken):
                return (parent, 2);
            case SyntaxKind.EqualsToken
                when parent is EqualsValueClauseSyntax or AssignmentExpressionSyntax && !next.IsKind(SyntaxKind.OpenBraceToken):
                return (parent, 3);
            case SyntaxKind.CloseBracketToken when parent is AttributeListSyntax && parent.Parent is not ParameterSyntax:
                return (parent.Parent!, 0);
            default:
                break;
        }

        switch (next.Kind())
        {
            case SyntaxKind.AmpersandAmpersandToken or SyntaxKind.BarBarToken or SyntaxKind.PlusToken or SyntaxKind.QuestionQuestionToken
                or SyntaxKind.BarToken
                when nextParent is BinaryExpressionSyntax:
                return (Chain(nextParent), 0);
            case SyntaxKind.OrKeyword or SyntaxKind.AndKeyword when nextParent is BinaryPatternSyntax:
                return (Chain(nextParent), 0);
            case SyntaxKind.QuestionToken or SyntaxKind.ColonToken when nextParent is ConditionalExpressionSyntax:
                return (Chain(nextParent), 0);
            case SyntaxKind.DotToken
                when nextParent is MemberAccessExpressionSyntax { Expression: InvocationExpressionSyntax,
                    Parent: InvocationExpressionSyntax }:
                return (Chain(nextParent), 1);
            case SyntaxKind.ColonToken when nextParent is ConstructorInitializerSyntax or BaseListSyntax:
                return (nextParent.Parent!, 0);
            case SyntaxKind.WhereKeyword when nextParent is TypeParameterConstraintClauseSyntax:
                return (nextParent.Parent!, 0);
            case SyntaxKind.WhenKeyword when nextParent is WhenClauseSyntax or CatchFilterClauseSyntax:
                return (nextParent.Parent!, 0);
            default:
                return null;
        }
    }

    /// <summary>Returns the outermost node of a chain of binary operators, conditionals or method calls.</summary>
    private static SyntaxNode Chain(SyntaxNode node)
    {
        while (node.Parent is { } parent && parent.SpanStart == node.SpanStart && (parent.IsKind(node.Kind())
            || (node is MemberAccessExpressionSyntax or InvocationExpressionSyntax
                && parent is MemberAccessExpressionSyntax or InvocationExpressionSyntax)))
        {
            node = parent;
        }

        // The false branch of a conditional expression may be another conditional expression.
        while (node is ConditionalExpressionSyntax && node.Parent is ConditionalExpressionSyntax outer && outer.WhenFalse == node)
        {
            node = outer;
        }

        return node;
    }
}
