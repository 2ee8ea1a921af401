namespace Kapell.Cel.Syntax;

/// <summary>
/// Expands CEL's macros (<c>has</c>, <c>cel.bind</c> and the comprehensions), whose arguments are not evaluated like a function's.
/// </summary>
internal static class Macros
{
    public static Expression Expand(Call call, Lexer lexer)
    {
        IReadOnlyList<Expression> a = call.Arguments;
        if (call.Target is null)
        {
            return call.Function != "has" || a.Count != 1 ? call
                : a[0] is Select { Test: false } field ? field with { Test = true }
                : throw lexer.Fault(call.At, "invalid argument to has() macro");
        }

        if (call is { Target: Name { Text: "cel" }, Function: "bind" } && a.Count == 3)
        {
            return new Bind(call.At, NameOf(a[0]), a[1], a[2]);
        }

        string NameOf(Expression e) => e is Name name ? name.Text : throw lexer.Fault(e.At, "argument must be a simple name");
        Loop Over(LoopKind kind, string? second, Expression? filter, Expression body) =>
            new(call.At, kind, call.Target, NameOf(a[0]), second, filter, body);
        return (call.Function, a.Count) switch
        {
            ("all", 2) => Over(LoopKind.All, null, null, a[1]),
            ("all", 3) => Over(LoopKind.All, NameOf(a[1]), null, a[2]),
            ("exists", 2) => Over(LoopKind.Exists, null, null, a[1]),
            ("exists", 3) => Over(LoopKind.Exists, NameOf(a[1]), null, a[2]),
            ("exists_one" or "existsOne", 2) => Over(LoopKind.ExistsOne, null, null, a[1]),
            ("exists_one" or "existsOne", 3) => Over(LoopKind.ExistsOne, NameOf(a[1]), null, a[2]),
            ("map", 2) => Over(LoopKind.Map, null, null, a[1]),
            ("map", 3) => Over(LoopKind.Map, null, a[1], a[2]),
            ("filter", 2) => Over(LoopKind.Filter, null, null, a[1]),
            ("transformList", 3) => Over(LoopKind.Map, NameOf(a[1]), null, a[2]),
            ("transformList", 4) => Over(LoopKind.Map, NameOf(a[1]), a[2], a[3]),
            ("transformMap", 3) => Over(LoopKind.TransformMap, NameOf(a[1]), null, a[2]),
            ("transformMap", 4) => Over(LoopKind.TransformMap, NameOf(a[1]), a[2], a[3]),
            _ => call,
        };
    }
}
