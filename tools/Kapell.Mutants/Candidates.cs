using System.Globalization;
using Microsoft.CodeAnalysis;
using Microsoft.CodeAnalysis.CSharp;
using Microsoft.CodeAnalysis.CSharp.Syntax;

namespace Kapell.Mutants;

/// <summary>Finds the possible mutations in a file: comparisons, conditions, arithmetic, constants and removable statements.</summary>
internal static class Candidates
{
    private static readonly Dictionary<SyntaxKind, string> Operators = new()
    {
        [SyntaxKind.LessThanExpression] = "<=", [SyntaxKind.LessThanOrEqualExpression] = "<", [SyntaxKind.GreaterThanExpression] = ">=",
        [SyntaxKind.GreaterThanOrEqualExpression] = ">", [SyntaxKind.EqualsExpression] = "!=", [SyntaxKind.NotEqualsExpression] = "==",
        [SyntaxKind.LogicalAndExpression] = "||", [SyntaxKind.LogicalOrExpression] = "&&", [SyntaxKind.AddExpression] = "-",
        [SyntaxKind.SubtractExpression] = "+", [SyntaxKind.MultiplyExpression] = "/",
    };

    public static IReadOnlyList<Mutant> Of(string file, string text) =>
    [
        .. CSharpSyntaxTree.ParseText(text).GetRoot().DescendantNodes().Where(static n => !IsConstant(n))
            .Select(n => Break(n) is var (what, broken)
            ? new Mutant(file, n.GetLocation().GetLineSpan().StartLinePosition.Line + 1, n.Span, what, broken, IsStatic(n)) : null)
            .OfType<Mutant>(),
    ];

    private static (string What, string Broken)? Break(SyntaxNode node) => node switch
    {
        // Skip expressions that declare a pattern variable: it would be unassigned in the mutated branch.
        _ when node is ExpressionSyntax && node.DescendantNodes().Any(static n => n is SingleVariableDesignationSyntax) => null,
        BinaryExpressionSyntax b when Operators.TryGetValue(b.Kind(), out string? other) =>
            ($"{b.OperatorToken.Text} is {other}: {Short(b)}", Either($"{b.Left} {other} {b.Right}", b)),
        PrefixUnaryExpressionSyntax { RawKind: (int)SyntaxKind.LogicalNotExpression } not => ($"no !: {Short(not)}",
            Either(not.Operand.ToString(), not)),
        ExpressionSyntax e when e.Parent is IfStatementSyntax or ConditionalExpressionSyntax && IsCondition(e) =>
            ($"the contrary of {Short(e)}", $"(global::MutantSwitch.Is({{0}}) ^ ({Escape(e)}))"),
        LiteralExpressionSyntax literal => Literal(literal),
        ExpressionStatementSyntax s
            when CanBeLeftOut(s.Expression) => ($"without {Short(s)}", $"if (!global::MutantSwitch.Is({{0}})) {{{{ {Escape(s)} }}}}"),
        ReturnStatementSyntax { Expression: null } or ContinueStatementSyntax => ($"without {Short(node)}",
            $"if (!global::MutantSwitch.Is({{0}})) {{{{ {Escape(node)} }}}}"),
        _ => null,
    };

    private static (string, string)? Literal(LiteralExpressionSyntax literal) => literal.Kind() switch
    {
        SyntaxKind.TrueLiteralExpression => ("true is false", Either("false", literal)),
        SyntaxKind.FalseLiteralExpression => ("false is true", Either("true", literal)),
        SyntaxKind.NumericLiteralExpression
            when literal.Token.Value is int n => ($"{n} is {n + 1}: {Short(literal.Parent!)}",
                Either((n + 1).ToString(CultureInfo.InvariantCulture), literal)),
        SyntaxKind.StringLiteralExpression
            when literal.Token.Text.StartsWith('"') && !literal.Token.Text.StartsWith("\"\"\"", StringComparison.Ordinal) =>
            ($"{literal} is another text", Either($"\"~{literal.Token.Text[1..]}", literal)),
        _ => null,
    };

    private static bool IsCondition(ExpressionSyntax e) => e.Parent switch
    {
        IfStatementSyntax s => s.Condition == e,
        ConditionalExpressionSyntax c => c.Condition == e,
        _ => false,
    };

    private static bool CanBeLeftOut(ExpressionSyntax e) => e switch
    {
        AwaitExpressionSyntax or InvocationExpressionSyntax or PostfixUnaryExpressionSyntax => true,
        // Keep simple assignments to plain names: removing one could leave a local variable unassigned.
        AssignmentExpressionSyntax a => a.Left is MemberAccessExpressionSyntax or ElementAccessExpressionSyntax
            || !a.IsKind(SyntaxKind.SimpleAssignmentExpression),
        _ => false,
    };

    /// <summary>Whether the node must be a compile-time constant or is not executable code, so that it cannot be mutated.</summary>
    private static bool IsConstant(SyntaxNode node) => node.AncestorsAndSelf().Any(static n =>
        n is AttributeSyntax or PatternSyntax or CaseSwitchLabelSyntax or ParameterSyntax or EnumMemberDeclarationSyntax
        || (n is FieldDeclarationSyntax f && f.Modifiers.Any(SyntaxKind.ConstKeyword))
        || (n is LocalDeclarationStatementSyntax l && l.IsConst));

    private static bool IsStatic(SyntaxNode node)
    {
        SyntaxNode? at = node.AncestorsAndSelf()
            .FirstOrDefault(static n => n is AnonymousFunctionExpressionSyntax or MemberDeclarationSyntax or AccessorDeclarationSyntax
                or ArrowExpressionClauseSyntax);
        return at is FieldDeclarationSyntax or PropertyDeclarationSyntax
            && ((MemberDeclarationSyntax)at).Modifiers.Any(SyntaxKind.StaticKeyword);
    }

    private static string Either(string broken, ExpressionSyntax whole) =>
        $"(global::MutantSwitch.Is({{0}}) ? "
            + $"({broken.Replace("{", "{{", StringComparison.Ordinal).Replace("}", "}}", StringComparison.Ordinal)}) : ({Escape(whole)}))";

    private static string Escape(SyntaxNode node) =>
        node.ToString().Replace("{", "{{", StringComparison.Ordinal).Replace("}", "}}", StringComparison.Ordinal);

    private static string Short(SyntaxNode node)
    {
        string text = string.Join(' ', node.ToString().Split((char[])[' ', '\n'], StringSplitOptions.RemoveEmptyEntries));
        return text.Length > 90 ? text[..90] + "..." : text;
    }
}
