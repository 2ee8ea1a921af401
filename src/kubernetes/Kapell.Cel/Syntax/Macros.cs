using Kapell.Cel.Functions;

namespace Kapell.Cel.Syntax;

/// <summary>Expands CEL's macros, whose arguments are not evaluated like a function's, and resolves qualified function names.</summary>
internal sealed class Macros(Diagnostics diagnostics, Dialect dialect)
{
    private const string Unsorted = "@unsorted";

    public Expression Expand(Call call)
    {
        if (!call.IsMember)
        {
            return call is { Function: "has", Arguments: [Expression field] } ? Has(field) : call;
        }

        if (call.Arguments[0] is Name space && Library.Has($"{space.Text}.{call.Function}"))
        {
            DeclaredIf(space.Text != "jsonpatch" || dialect == Dialect.Mutation, space.At, space.Text);
            return new Call(call.At, $"{space.Text}.{call.Function}", IsMember: false, call.Arguments[1..]);
        }

        if (call is { Function: "bind", Arguments: [Name { Text: "cel" } cel, Expression variable, Expression value, Expression body] })
        {
            DeclaredIf(dialect == Dialect.DeviceSelector, cel.At, cel.Text);
            return new Bind(call.At, NameOf(variable), value, body);
        }

        Expression[] a = call.Arguments;
        DeclaredIf(call is not { Function: "existsOne", Arguments.Length: 3 }, call.At, call.Function);
        return (call.Function, a.Length - 1) switch
        {
            ("all", 2 or 3) => Comprehension(call, LoopKind.All, a.Length - 2),
            ("exists", 2 or 3) => Comprehension(call, LoopKind.Exists, a.Length - 2),
            ("exists_one" or "existsOne", 2 or 3) => Comprehension(call, LoopKind.ExistsOne, a.Length - 2),
            ("map", 2 or 3) => Comprehension(call, LoopKind.List, 1),
            ("filter", 2) => new Loop(call.At, LoopKind.List, a[0], NameOf(a[1]), null, a[2], a[1]),
            ("transformList", 3 or 4) => Comprehension(call, LoopKind.List, 2),
            ("transformMap", 3 or 4) => Comprehension(call, LoopKind.TransformMap, 2),
            ("transformMapEntry", 3 or 4) => Comprehension(call, LoopKind.TransformMapEntry, 2),
            ("optMap" or "optFlatMap", 2) => MapOptional(call),
            ("sortBy", 2) => SortBy(call.At, a[0], NameOf(a[1]), a[2]),
            ("greatest" or "least", > 0) when a[0] is Name { Text: "math" } => new Call(call.At, "math.@" + call.Function, IsMember: false,
                a.Length == 2 ? a[1] : new ListOf(call.At, [.. a[1..].Select(static item => (item, false))])),
            _ => call,
        };
    }

    private Select Has(Expression argument)
    {
        const string Invalid = "invalid argument to has() macro";
        Select field = argument as Select ?? throw diagnostics.Fault(argument.At, Invalid);
        if (field.Optional)
        {
            diagnostics.Nonstandard(field.At, Invalid);
        }

        return field with { Test = true };
    }

    private Loop Comprehension(Call call, LoopKind kind, int variables)
    {
        Expression[] a = call.Arguments;
        string first = NameOf(a[1]);
        string? second = variables == 2 ? NameOf(a[2]) : null;
        if (first == second)
        {
            diagnostics.Nonstandard(a[2].At, $"duplicate variable name: {first}");
        }

        if (first == "__result__" || second == "__result__")
        {
            diagnostics.Nonstandard(a[1].At, "iteration variable overwrites accumulator variable");
        }

        return new Loop(call.At, kind, a[0], first, second, a.Length == variables + 3 ? a[^2] : null, a[^1]);
    }

    // The target appears twice, as in cel-go, and so it costs twice.
    private Conditional MapOptional(Call call)
    {
        (int at, Expression[] a) = (call.At, call.Arguments);
        Bind mapped = new(at, NameOf(a[1]), new Call(at, "value", IsMember: true, a[0]), a[2]);
        Expression present = call.Function == "optMap" ? new Call(at, "optional.of", IsMember: false, mapped) : mapped;
        return new Conditional(at, new Call(at, "hasValue", IsMember: true, a[0]), present, new Call(at, "optional.none", IsMember: false));
    }

    private static Bind SortBy(int at, Expression list, string variable, Expression key)
    {
        Loop keys = new(at, LoopKind.List, new Name(at, Unsorted), variable, null, null, key);
        return new Bind(at, Unsorted, list, new Call(at, "@sortByAssociatedKeys", IsMember: true, new Name(at, Unsorted), keys));
    }

    private string NameOf(Expression argument)
    {
        Name name = argument as Name ?? throw diagnostics.Fault(argument.At, "argument must be a simple name");
        DeclaredIf(!name.HasLeadingDot, name.At, name.Text);
        return name.Text;
    }

    private void DeclaredIf(bool isDeclared, int at, string name)
    {
        if (!isDeclared)
        {
            diagnostics.Nonstandard(at, Diagnostics.Undeclared(name));
        }
    }
}
