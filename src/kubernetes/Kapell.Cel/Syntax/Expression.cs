using Kapell.Cel.Functions;
using Kapell.Cel.Types;

namespace Kapell.Cel.Syntax;

/// <summary>A node of the syntax tree. The compiler fills the settable properties, which never change afterwards.</summary>
/// <param name="At">The node's offset in the source text, for error messages.</param>
internal abstract record Expression(int At, params Expression[] Children)
{
    public int Depth { get; } = Children.Length == 0 ? 0 : 1 + Children.Max(static child => child.Depth);

    public StaticType Type { get; set; } = StaticType.Dyn;

    /// <summary>The node's value, if that is known at compile time.</summary>
    public Constant? Constant { get; set; }

    /// <summary>The declared variable or type that the node names, which may take several selections: <c>net.IP</c>.</summary>
    public string? Global { get; set; }
}

internal sealed record Constant(object? Value);

internal sealed record Literal(int At, object? Value) : Expression(At);

/// <param name="HasLeadingDot">True for <c>.a</c>, which can refer to a variable but not declare one.</param>
internal sealed record Name(int At, string Text, bool HasLeadingDot = false) : Expression(At);

/// <summary>A field selection: <c>a.b</c> or <c>a.?b</c>. With <paramref name="Test"/> it is the presence test <c>has(a.b)</c>.</summary>
internal sealed record Select(int At, Expression Operand, string Field, bool Optional, bool Test) : Expression(At, Operand);

/// <summary>A function call, <c>f(x)</c> or <c>a.f(x)</c>, or an operator. A member call's first argument is its target.</summary>
internal sealed record Call(int At, string Function, bool IsMember, params Expression[] Arguments) : Expression(At, Arguments)
{
    /// <summary>The overloads that fit the arguments' types; several if some of them are dyn.</summary>
    public Overload[] Overloads { get; set; } = [];

    /// <summary>The call's cost, if no argument can change it.</summary>
    public ulong? FixedCost { get; set; }

    public bool IsIndex => Function is "_[_]" or "_[?_]";
}

/// <summary>A chain of logical ANDs or ORs. Any operand can determine the result, even if others fail.</summary>
internal sealed record Logic(int At, bool And, Expression[] Operands) : Expression(At, Operands);

internal sealed record Conditional(int At, Expression Condition, Expression Then, Expression Else) : Expression(At, Condition, Then, Else);

internal sealed record ListOf(int At, IReadOnlyList<(Expression Value, bool Optional)> Items)
    : Expression(At, [.. Items.Select(static item => item.Value)]);

/// <summary>A map literal, or with <paramref name="TypeName"/> an object literal such as <c>Object.spec{replicas: 1}</c>.</summary>
internal sealed record MapOf(int At, string? TypeName, IReadOnlyList<(Expression Key, Expression Value, bool Optional)> Entries)
    : Expression(At, [.. Entries.SelectMany(static entry => new[] { entry.Key, entry.Value })]);

/// <summary>A comprehension, expanded from a macro such as <c>all</c> or <c>map</c>.</summary>
internal sealed record Loop(int At, LoopKind Kind, Expression Over, string First, string? Second, Expression? Filter, Expression Body)
    : Expression(At, Filter is null ? [Over, Body] : [Over, Filter, Body]);

/// <summary>A local variable, which is evaluated at its first use: <c>cel.bind(name, value, body)</c>.</summary>
internal sealed record Bind(int At, string Variable, Expression Value, Expression Body) : Expression(At, Value, Body);

internal enum LoopKind
{
    All,
    Exists,
    ExistsOne,

    /// <summary>The macros that produce a list: map, filter and transformList.</summary>
    List,
    TransformMap,
    TransformMapEntry,
}
