using Kapell.Cel.Functions;
using Kapell.Cel.Syntax;
using Kapell.Cel.Types;
using Kapell.Cel.Values;

namespace Kapell.Cel;

/// <summary>The type checker: gives each node its type, and each call its overloads. A node with a fault has the type dyn.</summary>
/// <remarks>cel-go: checker/checker.go</remarks>
internal sealed class Checker(CelEnvironment environment, Diagnostics diagnostics, Budget budget)
{
    // This work also bounds the later passes over the tree, whose size doubles with each optMap in a chain.
    private const int NodeWork = 512;

    private static readonly Dictionary<string, TypeKind> TypeNames = Enum.GetValues<TypeKind>()
        .Where(static kind => kind is >= TypeKind.Null and <= TypeKind.Semver).ToDictionary(CelTypes.NameOfKind, StringComparer.Ordinal);

    private static readonly StaticType PatchOperation = StaticType.ObjectOf("JSONPatch",
        ("op", StaticType.String), ("path", StaticType.String), ("from", StaticType.String), ("value", StaticType.Dyn));

    private readonly Unifier _unifier = new(budget);
    private readonly List<Expression> _nodes = [];

    public void Run(Expression root)
    {
        Check(root, null);
        foreach (Expression node in _nodes)
        {
            node.Type = _unifier.Finish(node.Type);
        }
    }

    private StaticType Check(Expression node, Scope<StaticType>? scope)
    {
        budget.Work(NodeWork);
        _nodes.Add(node);
        return node.Type = node switch
        {
            Literal literal => new StaticType(CelTypes.KindOf(literal.Value)),
            Name name => scope?.Find(name.Text)?.Value ?? Global(name) ?? Error(name, Diagnostics.Undeclared(name.Text)),
            Select select => Global(select) ?? Selection(select, _unifier.Resolve(Check(select.Operand, scope))),
            Logic logic => Predicates(logic.Operands, scope),
            Conditional conditional => Choice(conditional, CheckAll(conditional.Children, scope)),
            ListOf list => StaticType.ListOf(Join(list.Items.Select(i => Element(i.Value, i.Optional, scope)))),
            MapOf { TypeName: { } name } literal => ObjectLiteral(literal, name, scope),
            MapOf map => StaticType.MapOf(
                Join(map.Entries.Select(e => Check(e.Key, scope))), Join(map.Entries.Select(e => Element(e.Value, e.Optional, scope)))),
            Bind bind => _unifier.Resolve(Check(bind.Body, new(bind.Variable, Check(bind.Value, scope), scope))),
            Loop loop => _unifier.Resolve(Comprehension(loop, LoopVariables(loop, scope))),
            _ => Function((Call)node, CheckAll(node.Children, scope)),
        };
    }

    private StaticType[] CheckAll(Expression[] nodes, Scope<StaticType>? scope) => Array.ConvertAll(nodes, node => Check(node, scope));

    private StaticType? Global(Expression node)
    {
        // The longest declared names have three parts, as google.protobuf.Duration does.
        if (node.Depth > 2 || Parser.QualifiedName(node) is not { } name)
        {
            return null;
        }

        if (environment.Variables.TryGetValue(name, out StaticType? type))
        {
            node.Global = name;
            return type;
        }

        if (!TypeNames.TryGetValue(name, out TypeKind kind))
        {
            return null;
        }

        if (kind is TypeKind.Quantity or TypeKind.Url or TypeKind.Semver)
        {
            Nonstandard(node, Diagnostics.Undeclared(name));
        }

        (node.Global, node.Constant) = (name, new Constant(new CelType(name)));
        return new StaticType(TypeKind.Type, new StaticType(kind));
    }

    private StaticType Selection(Select select, StaticType operand)
    {
        StaticType holder = operand.Kind == TypeKind.Optional ? operand.Parameters[0] : operand;
        StaticType field = holder.Kind switch
        {
            TypeKind.Map => holder.Parameters[1],
            TypeKind.Object => Field(select, holder, select.Field),
            TypeKind.Dyn or TypeKind.Variable => Widen(holder),
            _ => Nonstandard(select, $"type '{_unifier.Finish(holder)}' does not support field selection"),
        };
        if (select.Test)
        {
            return StaticType.Bool;
        }

        return select.Optional || holder != operand ? StaticType.OptionalOf(field) : field;
    }

    private StaticType Field(Expression node, StaticType holder, string name)
    {
        if (holder.Fields is not { } fields)
        {
            return StaticType.Dyn;
        }

        if (fields.TryGetValue(name, out StaticType? type))
        {
            return type;
        }

        bool existsUnescaped = fields.TryGetValue(JsonValues.Escape(name), out type);
        if (existsUnescaped && JsonValues.IsReserved(name))
        {
            return type!;
        }

        string why = $"undefined field '{name}'";
        return existsUnescaped || holder.HasHiddenFields ? Nonstandard(node, why) : Error(node, why);
    }

    private StaticType Widen(StaticType unknown)
    {
        _unifier.TryUnify([StaticType.Dyn], [unknown]);
        return StaticType.Dyn;
    }

    private StaticType Predicates(Expression[] nodes, Scope<StaticType>? scope)
    {
        foreach (Expression node in nodes)
        {
            Expect(node, Check(node, scope), StaticType.Bool);
        }

        return StaticType.Bool;
    }

    private StaticType Expect(Expression node, StaticType actual, StaticType expected) => _unifier.TryUnify([actual], [expected])
        ? expected
        : Error(node, $"expected type '{_unifier.Finish(expected)}' but found '{_unifier.Finish(actual)}'");

    private StaticType Choice(Conditional node, StaticType[] operands)
    {
        StaticType result = Unifier.NewVariable();
        return _unifier.TryUnify(operands, [StaticType.Bool, result, result])
            ? _unifier.Resolve(result)
            : Nonstandard(node, NoOverload("_?_:_", isMember: false, operands));
    }

    private StaticType Element(Expression node, bool isOptional, Scope<StaticType>? scope)
    {
        StaticType type = Check(node, scope);
        if (!isOptional || type.Kind == TypeKind.Dyn)
        {
            return type;
        }

        return type.Kind == TypeKind.Optional ? type.Parameters[0]
            : Nonstandard(node, $"expected an optional but found '{_unifier.Finish(type)}'");
    }

    private StaticType Join(IEnumerable<StaticType> types) => types.DefaultIfEmpty(Unifier.NewVariable())
        .Aggregate((a, b) => _unifier.TryUnify([a], [b]) ? Unifier.MoreGeneral(a, b) : StaticType.Dyn);

    private StaticType ObjectLiteral(MapOf literal, string name, Scope<StaticType>? scope)
    {
        StaticType type = (environment.Dialect, name.Split('.')) switch
        {
            (Dialect.Mutation, ["JSONPatch"]) => PatchOperation,
            (Dialect.Mutation, ["Object", ..]) => new StaticType(TypeKind.Object) { Name = name },
            _ => Error(literal, Diagnostics.Undeclared(name)),
        };
        foreach ((Expression key, Expression value, bool optional) in literal.Entries)
        {
            Expect(value, Element(value, optional, scope), Field(key, type, (string)((Literal)key).Value!));
        }

        return type;
    }

    private Scope<StaticType> LoopVariables(Loop loop, Scope<StaticType>? scope)
    {
        StaticType range = _unifier.Resolve(Check(loop.Over, scope));
        (StaticType key, StaticType value) = range.Kind switch
        {
            TypeKind.List => (StaticType.Int, range.Parameters[0]),
            TypeKind.Map => (range.Parameters[0], range.Parameters[1]),
            TypeKind.Dyn or TypeKind.Variable when range != StaticType.Attribute => (StaticType.Dyn, Widen(range)),
            _ => (StaticType.Dyn, Nonstandard(loop.Over,
                $"expression of type '{_unifier.Finish(range)}' cannot be range of a comprehension (must be list, map, or dynamic)")),
        };
        return Scope<StaticType>.Of(loop, range.Kind == TypeKind.List, key, value, scope);
    }

    private StaticType Comprehension(Loop loop, Scope<StaticType> scope)
    {
        Predicates(loop.Filter is null ? [] : [loop.Filter], scope);
        StaticType body = Check(loop.Body, scope);
        return loop.Kind switch
        {
            LoopKind.List => StaticType.ListOf(body),
            LoopKind.TransformMap => StaticType.MapOf(scope.Outer!.Value, body),
            LoopKind.TransformMapEntry => Expect(loop.Body, body, StaticType.MapOf(Unifier.NewVariable(), Unifier.NewVariable())),
            _ => Expect(loop.Body, body, StaticType.Bool),
        };
    }

    private StaticType Function(Call call, StaticType[] arguments)
    {
        Overload[] candidates = Library.Find(call.Function, call.IsMember, arguments.Length);
        List<Overload> fitting = [];
        StaticType? result = null;
        foreach (Overload overload in candidates.Where(static o => !o.IsStoredOnly))
        {
            (StaticType[] parameters, StaticType returned) = overload.Instantiate();
            if (_unifier.TryUnify(arguments, parameters))
            {
                fitting.Add(overload);
                returned = _unifier.Resolve(returned);
                result = result is null || result.IsSame(returned) ? returned : StaticType.Dyn;
            }
        }

        call.Overloads = [.. fitting];
        call.FixedCost = fitting.Select(static o => o.Cost.FixedCost).Distinct().ToArray() is [var same] ? same : null;
        return result ?? Unresolved(call, candidates, Array.ConvertAll(arguments, _unifier.Finish));
    }

    private StaticType Unresolved(Call call, Overload[] candidates, StaticType[] arguments)
    {
        string why = Library.IsStandard(call.Function) ? NoOverload(call.Function, call.IsMember, arguments)
            : Diagnostics.Undeclared(call.Function.Split('.')[0]);
        bool mayBeReceiver = call.IsMember && arguments[0].Kind == TypeKind.Dyn;
        bool isNeverEqual = call.Function is "_==_" or "_!=_"
            && arguments.All(static a => a.Kind is >= TypeKind.Bool and <= TypeKind.String)
            && arguments.Any(static a => a.Kind is TypeKind.Bool or TypeKind.String);
        bool canRun = mayBeReceiver || candidates.Any(overload => overload.MayAccept(arguments));
        return canRun && !isNeverEqual ? Nonstandard(call, why) : Error(call, why);
    }

    private string NoOverload(string function, bool isMember, StaticType[] arguments)
    {
        string[] types = Array.ConvertAll(arguments, a => _unifier.Finish(a).ToString());
        string shown = isMember ? $"{types[0]}.({string.Join(", ", types[1..])})" : $"({string.Join(", ", types)})";
        return $"found no matching overload for '{function}' applied to '{shown}'";
    }

    private StaticType Error(Expression node, string why)
    {
        diagnostics.Error(node.At, why);
        return StaticType.Dyn;
    }

    private StaticType Nonstandard(Expression node, string why)
    {
        diagnostics.Nonstandard(node.At, why);
        return StaticType.Dyn;
    }
}
