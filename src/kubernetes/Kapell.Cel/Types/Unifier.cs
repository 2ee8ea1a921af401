using Kapell.Cel.Values;

namespace Kapell.Cel.Types;

/// <summary>Infers the type variables of one expression. A variable widens when it meets a more general type, at most to dyn.</summary>
/// <remarks>cel-go: checker/types.go</remarks>
internal sealed class Unifier(Budget budget)
{
    private const int StepWork = 32;
    private readonly Dictionary<StaticType, StaticType?> _bindings = [];
    private readonly Stack<(StaticType Variable, StaticType? Before)> _undo = [];

    public static StaticType NewVariable() => new(TypeKind.Variable);

    public static StaticType MoreGeneral(StaticType a, StaticType b) => Covers(a, b) ? a : b;

    /// <summary>Unifies the types pairwise. If one pair fails, no variable changes.</summary>
    public bool TryUnify(StaticType[] actual, StaticType[] expected)
    {
        _undo.Clear();
        bool fits = UnifyAll(actual, expected);
        while (!fits && _undo.TryPop(out (StaticType Variable, StaticType? Before) change))
        {
            _bindings[change.Variable] = change.Before;
        }

        return fits;
    }

    /// <summary>Replaces the variables that are inferred so far.</summary>
    public StaticType Resolve(StaticType type)
    {
        budget.Work(StepWork);
        return type.ReplaceVariables(v => _bindings.GetValueOrDefault(v) is { } bound ? Resolve(bound) : v);
    }

    /// <summary>Replaces all variables, the free ones by dyn.</summary>
    public StaticType Finish(StaticType type) => Resolve(type).ReplaceVariables(static _ => StaticType.Dyn);

    private static bool Covers(StaticType a, StaticType b) => a.IsUnknown
        || (a.HasSameHead(b) && (a.Kind == TypeKind.Type || a.Parameters.Zip(b.Parameters).All(static p => Covers(p.First, p.Second))));

    private static bool IsNullable(StaticType type) => type.Kind is not (TypeKind.Bool or TypeKind.Int or TypeKind.Uint or TypeKind.Double
        or TypeKind.String or TypeKind.Bytes or TypeKind.List or TypeKind.Map or TypeKind.Type);

    private bool UnifyAll(StaticType[] a, StaticType[] b)
    {
        for (int i = 0; i < a.Length; i++)
        {
            if (!Unify(a[i], b[i]))
            {
                return false;
            }
        }

        return true;
    }

    private bool Unify(StaticType a, StaticType b)
    {
        budget.Work(StepWork);
        return a == b || (a.Kind, b.Kind) switch
        {
            (TypeKind.Variable, TypeKind.Variable) when _bindings.GetValueOrDefault(b) is null => Assign(b, a) || Assign(a, b),
            (_, TypeKind.Variable) => Assign(b, a),
            (TypeKind.Variable, _) => Assign(a, b),
            (TypeKind.Dyn, _) or (_, TypeKind.Dyn) or (TypeKind.Type, TypeKind.Type) => true,
            (TypeKind.Null, _) or (_, TypeKind.Null) => IsNullable(a) && IsNullable(b),
            _ => a.HasSameHead(b) && UnifyAll(a.Parameters, b.Parameters),
        };
    }

    private bool Assign(StaticType variable, StaticType type)
    {
        StaticType? before = _bindings.GetValueOrDefault(variable);
        if (before is not null && !Unify(type, before))
        {
            return false;
        }

        StaticType after = before is null ? type : MoreGeneral(type, before);
        if (Occurs(variable, after))
        {
            return before is not null;
        }

        _undo.Push((variable, _bindings.GetValueOrDefault(variable)));
        _bindings[variable] = after;
        return true;
    }

    private bool Occurs(StaticType variable, StaticType type)
    {
        budget.Work(StepWork);
        return type.HasVariables && (type == variable || type.Parameters.Any(p => Occurs(variable, p))
            || (_bindings.GetValueOrDefault(type) is { } bound && Occurs(variable, bound)));
    }
}
