namespace Kapell.Cel.Syntax;

/// <summary>A node of the syntax tree. <paramref name="At"/> is its offset in the source text, for error messages.</summary>
internal abstract record Expression(int At);

internal sealed record Literal(int At, object? Value) : Expression(At);

internal sealed record Name(int At, string Text) : Expression(At);

/// <summary>A field selection: <c>a.b</c> or <c>a.?b</c>. With <paramref name="Test"/> it is the presence test <c>has(a.b)</c>.</summary>
internal sealed record Select(int At, Expression Operand, string Field, bool Optional, bool Test) : Expression(At);

/// <summary>A function call, <c>f(x)</c> or <c>a.f(x)</c>, or an operator that does not short-circuit.</summary>
internal sealed record Call(int At, string Function, Expression? Target, IReadOnlyList<Expression> Arguments) : Expression(At);

internal sealed record Index(int At, Expression Operand, Expression Key, bool Optional) : Expression(At);

/// <summary>A logical AND or OR. Either operand can determine the result, even if the other fails.</summary>
internal sealed record Logic(int At, bool And, Expression Left, Expression Right) : Expression(At);

internal sealed record Conditional(int At, Expression Condition, Expression Then, Expression Else) : Expression(At);

internal sealed record ListOf(int At, IReadOnlyList<(Expression Value, bool Optional)> Items) : Expression(At);

internal sealed record MapOf(int At, IReadOnlyList<(Expression Key, Expression Value, bool Optional)> Entries) : Expression(At);

/// <summary>A comprehension, expanded from a macro such as <c>all</c> or <c>map</c>.</summary>
internal sealed record Loop(int At, LoopKind Kind, Expression Over, string First, string? Second, Expression? Filter, Expression Body)
    : Expression(At);

/// <summary>A local variable binding: <c>cel.bind(name, value, body)</c>.</summary>
internal sealed record Bind(int At, string Variable, Expression Value, Expression Body) : Expression(At);

internal enum LoopKind
{
    All,
    Exists,
    ExistsOne,
    Map,
    Filter,

    /// <summary>The two-variable macros that produce a map.</summary>
    TransformMap,
}
