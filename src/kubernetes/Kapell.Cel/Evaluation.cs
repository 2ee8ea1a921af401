using System.Collections.ObjectModel;
using Kapell.Cel.Costs;
using Kapell.Cel.Functions;
using Kapell.Cel.Syntax;
using Kapell.Cel.Values;

namespace Kapell.Cel;

/// <summary>One evaluation of an expression. It tracks the actual cost and fails when the limit is exceeded.</summary>
/// <param name="isLenient">True for a stored expression that fails the type check: it may call any overload that fits its values.</param>
/// <remarks>The costs are those of cel-go's interpreter/runtimecost.go.</remarks>
internal sealed class Evaluation(IReadOnlyDictionary<string, Func<object?>> variables, Budget budget, bool isLenient)
{
    private const int ErrorWork = 4096;

    public static object? OfConstant(Expression node, Budget budget) =>
        new Evaluation(ReadOnlyDictionary<string, Func<object?>>.Empty, budget, isLenient: false).Run(node, null);

    public object? Run(Expression node, Scope<object?>? scope)
    {
        budget.Spend(StartsPath(node) ? 1u : 0);
        return Resolve(node, scope);
    }

    public bool Holds(Expression node, Scope<object?>? scope) => Run(node, scope) switch
    {
        bool truth => truth,
        var other => throw CelException.NoOverload("bool", other),
    };

    /// <summary>Evaluates an operand of a commutative AND or OR. Its error counts only if no other operand decides the result.</summary>
    public bool Decides(Expression node, Scope<object?>? scope, bool decisive, ref CelException? failure)
    {
        try
        {
            return Holds(node, scope) == decisive;
        }
        catch (CelException e) when (!budget.IsExceeded)
        {
            failure ??= e;
        }

        budget.Work(ErrorWork);
        return false;
    }

    // A path of selections and indexes costs 1 for each step, and 1 as a whole unless it is a presence test or begins with a conditional.
    private static bool StartsPath(Expression node)
    {
        if (node.Constant is not null || node is not (Name or Select { Test: false } or Call { IsIndex: true }))
        {
            return false;
        }

        while (node is Select or Call { IsIndex: true })
        {
            node = node.Children[0];
        }

        return node is not Conditional;
    }

    private object? Resolve(Expression node, Scope<object?>? scope)
    {
        budget.Work(Budget.PerItem);
        return node switch
        {
            { Constant: { } constant } => constant.Value,
            { Global: { } name } => Variable(name),
            Name name => Local(name.Text, scope),
            Select select => Field(select, Resolve(select.Operand, scope)),
            Call { IsIndex: true } index => Index(index, scope),
            Call call => Invoke(call, scope),
            Logic logic => Decide(logic, scope),
            Conditional choice => Resolve(Holds(choice.Condition, scope) ? choice.Then : choice.Else, scope),
            ListOf list => List(list, scope),
            MapOf map => Map(map, scope),
            Loop loop => new LoopRun(this, budget, loop).Run(scope),
            Bind bind => Bound(bind, scope),
            _ => ((Literal)node).Value,
        };
    }

    private object? Variable(string name) =>
        (variables.GetValueOrDefault(name) ?? throw new CelException($"no such attribute(s): {name}")).Invoke();

    private static object? Local(string name, Scope<object?>? scope)
    {
        Scope<object?> local = scope?.Find(name) ?? throw new CelException(Diagnostics.Undeclared(name));
        return local.Value is Func<Constant> bound ? bound().Value : local.Value;
    }

    private object? Bound(Bind bind, Scope<object?>? scope)
    {
        // Lazy<T> would rethrow an error at each level of nesting, and every rethrow takes more of the stack.
        Constant? known = null;
        Func<Constant> value = () => known ??= new Constant(Run(bind.Value, scope));
        return Run(bind.Body, new(bind.Variable, value, scope));
    }

    private object? Field(Select select, object? operand)
    {
        if (operand is CelOptional { HasValue: false })
        {
            return select.Test ? false : operand;
        }

        bool isOptional = select.Optional || operand is CelOptional;
        bool found = TrySelect(operand is CelOptional present ? present.Value : operand, select, out object? value);
        budget.Spend(found || !isOptional ? 1u : 0);
        if (select.Test || isOptional)
        {
            return select.Test ? found : JsonValues.Maybe(found, value);
        }

        if (!found)
        {
            throw new CelException($"no such key: {select.Field}");
        }

        return value;
    }

    private bool TrySelect(object? holder, Select select, out object? value)
    {
        value = null;
        switch (holder)
        {
            case CelMap { IsObject: true } fields when isLenient || fields.HasSchema:
                // A field that is null counts as absent.
                return fields.TryGet(JsonValues.Unescape(select.Field), out value) && (value is not null || (isLenient && !select.Test));
            case CelMap map:
                return map.TryGet(select.Field, out value);
            case IReadOnlyList<object?> when !isLenient:
                throw new CelException("unsupported index type 'string' in list");
            default:
                return false;
        }
    }

    private object? Index(Call call, Scope<object?>? scope)
    {
        object? operand = Resolve(call.Arguments[0], scope);
        if (operand is CelOptional { HasValue: false })
        {
            return operand;
        }

        object? item = Operators.Index(operand, Resolve(call.Arguments[1], scope), call.Function == "_[?_]");
        budget.Spend(item is CelOptional { HasValue: false } ? 0u : 1);
        return item;
    }

    private bool Decide(Logic logic, Scope<object?>? scope)
    {
        CelException? failure = null;
        foreach (Expression operand in logic.Operands)
        {
            if (Decides(operand, scope, !logic.And, ref failure))
            {
                return !logic.And;
            }
        }

        return failure is null ? logic.And : throw failure;
    }

    private object?[] List(ListOf list, Scope<object?>? scope)
    {
        budget.Spend(CallCost.NewList);
        List<object?> items = [];
        foreach ((Expression value, bool optional) in list.Items)
        {
            if (Element(value, optional, scope) is { HasValue: true } item)
            {
                items.Add(item.Value);
            }
        }

        return [.. items];
    }

    private MadeMap Map(MapOf map, Scope<object?>? scope)
    {
        budget.Spend(map.TypeName is null ? CallCost.NewMap : CallCost.NewObject);
        MadeMap made = new([]);
        foreach ((Expression key, Expression value, bool optional) in map.Entries)
        {
            made.Set(Run(key, scope), Element(value, optional, scope));
        }

        return made;
    }

    private CelOptional Element(Expression node, bool isOptional, Scope<object?>? scope) => Run(node, scope) switch
    {
        var value when !isOptional => new CelOptional(true, value),
        CelOptional optional => optional,
        var other => throw new CelException($"cannot initialize an optional element from a value of type {CelTypes.NameOf(other)}"),
    };

    private object? Invoke(Call call, Scope<object?>? scope)
    {
        // cel-go charges for a call even if an argument fails.
        budget.Spend(call.FixedCost ?? 0);
        object?[] values = new object?[call.Arguments.Length];
        for (int i = 0; i < values.Length; i++)
        {
            values[i] = Run(call.Arguments[i], scope);
            if (call is { Function: "or" or "orValue", IsMember: true }
                && values is [not (CelOptional { HasValue: false } or ICelReceiver), _])
            {
                // These functions short-circuit, and cel-go lets a value that is no optional pass through them.
                return call.Function == "orValue" && values[0] is CelOptional present ? present.Value : values[0];
            }
        }

        foreach (Overload overload in isLenient ? Library.Find(call.Function, call.IsMember, values.Length) : call.Overloads)
        {
            if (overload.Accepts(values))
            {
                Arguments arguments = new(values, budget);
                Charge(call, overload.Cost, arguments);
                return overload.Run(arguments);
            }
        }

        budget.Spend(call.FixedCost is null ? 1u : 0);
        if (call.IsMember && values[0] is ICelReceiver receiver)
        {
            return receiver.Call(call.Function, values[1..]);
        }

        throw CelException.NoOverload(call.Function, values);
    }

    private void Charge(Call call, CallCost cost, Arguments arguments)
    {
        // cel-go turns a constant list of primitives into a set, whose lookups are free.
        bool isSetLookup = call is { Function: "@in", Overloads.Length: 1, Arguments: [_, { Constant.Value: object?[] set }] }
            && set is [string or long or ulong or double or bool, ..];
        if (isSetLookup || call.FixedCost is not null)
        {
            return;
        }

        ulong actual = cost.Actual(arguments);
        if (cost.NeedsStaticDispatch && call.Overloads.Length != 1)
        {
            budget.Work((long)Math.Min(actual, int.MaxValue));
            actual = 1;
        }

        budget.Spend(actual);
    }
}
