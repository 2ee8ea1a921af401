using Kapell.Cel.Functions;
using Kapell.Cel.Syntax;
using Kapell.Cel.Values;

namespace Kapell.Cel;

/// <summary>One evaluation of an expression. It tracks the actual cost and fails when the limit is exceeded.</summary>
internal sealed class Evaluation(IReadOnlyDictionary<string, Func<object?>> variables, long costMax)
{
    // As upstream, traversing ten characters costs one unit.
    private const int TextPerStep = 10;
    private readonly List<(string Name, object? Value)> _bound = [];

    public long Cost { get; private set; }

    public object? Run(Expression expression)
    {
        // cel-go: interpreter/runtimecost.go
        Spend(expression switch { Literal or Logic or Conditional or Select { Test: true } => 0, _ => 1 });
        switch (expression)
        {
            case Literal literal:
                return literal.Value;
            case Name name:
                return Variable(name.Text);
            case Select select:
                return TypeNames.Of(select) ?? Field(select);
            case Syntax.Index index:
                return At(index);
            case Logic logic:
                return Decide(logic);
            case Conditional conditional:
                return Run(Truth(Run(conditional.Condition), "_?_:_") ? conditional.Then : conditional.Else);
            case ListOf list:
                return List(list);
            case MapOf map:
                return Map(map);
            case Loop loop:
                return new LoopRun(this, loop).Run();
            case Bind bind:
                return With(bind.Variable, Run(bind.Value), () => Run(bind.Body));
            case Call call:
                return Invoke(call);
            default:
                throw new CelException("unknown expression");
        }
    }

    public object? With(string name, object? value, Func<object?> run)
    {
        _bound.Add((name, value));
        try
        {
            return run();
        }
        finally
        {
            _bound.RemoveAt(_bound.Count - 1);
        }
    }

    public static bool Truth(object? value, string function) => value is bool b ? b : throw CelException.NoOverload(function, value);

    public void Spend(long steps)
    {
        Cost += steps;
        if (Cost > costMax)
        {
            throw new CelException("operation cancelled: actual cost limit exceeded");
        }
    }

    private bool IsKnown(string name) => _bound.Exists(b => b.Name == name) || variables.ContainsKey(name);

    private object? Variable(string name)
    {
        for (int i = _bound.Count - 1; i >= 0; i--)
        {
            if (_bound[i].Name == name)
            {
                return _bound[i].Value;
            }
        }

        return variables.TryGetValue(name, out Func<object?>? value) ? value()
            : CelTypes.Known.TryGetValue(name, out CelType? type) ? type
            : throw new CelException($"undeclared reference to '{name}' (in container '')");
    }

    private object? Field(Select select)
    {
        object? operand = Run(select.Operand);
        bool optional = select.Optional || operand is CelOptional;
        if (operand is CelOptional maybe)
        {
            if (!maybe.HasValue)
            {
                return select.Test ? false : CelOptional.None;
            }

            operand = maybe.Value;
        }

        object? value = null;
        bool found = operand is CelMap map ? map.TryGet(map.IsObject ? JsonValues.Unescape(select.Field) : select.Field, out value)
            : select.Test ? false : throw new CelException($"no such key: {select.Field}");
        return select.Test ? found && (value is not null || operand is not CelMap { IsObject: true })
            : optional ? (found ? new CelOptional(true, value) : CelOptional.None)
            : found ? value : throw new CelException($"no such key: {select.Field}");
    }

    private object? At(Syntax.Index index)
    {
        object? operand = Run(index.Operand);
        object? key = Run(index.Key);
        bool optional = index.Optional || operand is CelOptional;
        operand = operand is CelOptional { HasValue: true } maybe ? maybe.Value : operand;
        (bool found, object? value) = operand switch
        {
            CelOptional => (false, null),
            IReadOnlyList<object?> list => key switch
            {
                long i => i >= 0 && i < list.Count ? (true, list[(int)i]) : (false, null),
                ulong or double when Convert.ToDouble(key, System.Globalization.CultureInfo.InvariantCulture) is double d
                    && d == Math.Floor(d) => d >= 0 && d < list.Count ? (true, list[(int)d])
                    : (false, null),
                _ => throw CelException.NoOverload("_[_]", operand, key),
            },
            CelMap map when key is not null => map.TryGet(key, out object? item) ? (true, item) : (false, null),
            _ => throw CelException.NoOverload("_[_]", operand, key),
        };
        return optional ? (found ? new CelOptional(true, value) : CelOptional.None)
            : found ? value : throw new CelException(
                operand is CelMap ? $"no such key: {Conversions.Text(key)}" : $"index out of bounds: {Conversions.Text(key)}");
    }

    // CEL's logical operators are commutative: an operand that determines the result wins over an error in the other.
    private object Decide(Logic logic)
    {
        string function = logic.And ? "_&&_" : "_||_";
        CelException? failure = null;
        foreach (Expression side in (Expression[])[logic.Left, logic.Right])
        {
            try
            {
                if (Truth(Run(side), function) != logic.And)
                {
                    return !logic.And;
                }
            }
            catch (CelException e) when (Cost <= costMax)
            {
                failure ??= e;
            }
        }

        return failure is null ? logic.And : throw failure;
    }

    private object?[] List(ListOf list)
    {
        List<object?> items = [];
        foreach ((Expression value, bool optional) in list.Items)
        {
            object? item = Run(value);
            if (!optional)
            {
                items.Add(item);
            }
            else if (item is CelOptional { HasValue: true } present)
            {
                items.Add(present.Value);
            }
        }

        return [.. items];
    }

    private MadeMap Map(MapOf map)
    {
        List<KeyValuePair<object, object?>> entries = [];
        foreach ((Expression keyed, Expression value, bool optional) in map.Entries)
        {
            object key = Run(keyed) is { } k and (long or ulong or bool or string) ? k : throw new CelException("unsupported key type");
            object? item = Run(value);
            if (entries.Exists(e => CelValues.Same(e.Key, key)))
            {
                throw new CelException($"Failed with repeated key");
            }

            if (!optional || item is CelOptional { HasValue: true })
            {
                entries.Add(KeyValuePair.Create(key, optional ? ((CelOptional)item!).Value : item));
            }
        }

        return new MadeMap(entries);
    }

    private object? Invoke(Call call)
    {
        if (call.Target is null)
        {
            object?[] arguments = [.. call.Arguments.Select(Run)];
            Charge(call, arguments);
            return call.Function switch
            {
                "!_" => !Truth(arguments[0], "!_"),
                "-_" => Operators.Negate(arguments[0]),
                ['_', ..] or "@in" => Operators.Apply(call.Function, arguments[0], arguments[1]),
                _ => Library.Global(call.Function, arguments),
            };
        }

        if (call.Target is Name { Text: { } space } && Library.Namespaces.Contains(space) && !IsKnown(space))
        {
            object?[] arguments = [.. call.Arguments.Select(Run)];
            Charge(call, arguments);
            return Library.Global($"{space}.{call.Function}", arguments);
        }

        if (call.Function is "optMap" or "optFlatMap" && call.Arguments is [Name variable, Expression body])
        {
            return Run(call.Target) is not CelOptional { HasValue: true } present ? CelOptional.None
                : With(variable.Text, present.Value, () => call.Function == "optMap" ? new CelOptional(true, Run(body)) : Run(body));
        }

        object? target = Run(call.Target);
        object?[] rest = [.. call.Arguments.Select(Run)];
        Charge(call, [target, .. rest]);
        return Library.Member(call.Function, target, rest);
    }

    // The cost never exceeds upstream's by much, or rules that it accepts would fail here.
    private void Charge(Call call, object?[] values)
    {
        static long Steps(object? value) =>
            value switch { string s => s.Length, byte[] b => b.Length, IReadOnlyList<object?> l => l.Count, _ => 0 } / TextPerStep;
        Spend(call.Function switch
        {
            "size" or "orValue" or "dyn" or "type" => 0,
            "_+_" when values[0] is IReadOnlyList<object?> => 0,
            "_==_" or "_!=_" or "_<_" or "_<=_" or "_>_" or "_>=_" or "startsWith" or "endsWith" => Math.Max(0, values.Min(Steps) - 1),
            _ => values.Sum(Steps),
        });
    }
}
