using Kapell.Cel.Costs;
using Kapell.Cel.Syntax;
using Kapell.Cel.Values;

namespace Kapell.Cel;

/// <summary>
/// Evaluates a comprehension macro over a list's items or a map's keys. With two variables it binds index and item, or key and value.
/// </summary>
/// <remarks>cel-go expands a macro into a condition, a step and a result that read an accumulator. The costs here are theirs.</remarks>
internal sealed class LoopRun(Evaluation run, Budget budget, Loop loop)
{
    public object Run(Scope<object?>? outer)
    {
        IEnumerable<Scope<object?>> rounds = run.Run(loop.Over, outer) switch
        {
            IReadOnlyList<object?> list => list.Select((item, i) => Scope<object?>.Of(loop, isList: true, (long)i, item, outer)),
            CelMap map => map.Keys.Select(k => Scope<object?>.Of(loop, isList: false, k, loop.Second is null ? null : map.At(k), outer)),
            var other => throw new CelException($"got '{CelTypes.NameOf(other)}', expected iterable type"),
        };
        if (loop.Filter is { } filter)
        {
            rounds = rounds.Where(scope => run.Holds(filter, scope));
        }

        budget.Spend(1);
        return loop.Kind switch
        {
            LoopKind.All => Quantified(rounds, stopAt: false),
            LoopKind.Exists => Quantified(rounds, stopAt: true),
            LoopKind.ExistsOne => ExactlyOne(rounds),
            LoopKind.List => rounds.Select(Item).ToArray(),
            _ => Map(rounds),
        };
    }

    private bool Quantified(IEnumerable<Scope<object?>> rounds, bool stopAt)
    {
        CelException? failure = null;
        bool isDecided = false;
        foreach (Scope<object?> scope in rounds)
        {
            budget.Spend(stopAt ? 3u : 2);
            if (isDecided)
            {
                break;
            }

            budget.Spend(1);
            isDecided = run.Decides(loop.Body, scope, stopAt, ref failure);
        }

        if (!isDecided && failure is not null)
        {
            throw failure;
        }

        return isDecided == stopAt;
    }

    private bool ExactlyOne(IEnumerable<Scope<object?>> rounds)
    {
        int count = rounds.Count(scope => run.Holds(loop.Body, scope));
        budget.Spend(1 + (2 * (ulong)count));
        return count == 1;
    }

    private object? Item(Scope<object?> scope)
    {
        budget.Spend(loop.Body.Constant is null ? CallCost.NewList + 2 : 2);
        return run.Run(loop.Body, scope);
    }

    private MadeMap Map(IEnumerable<Scope<object?>> rounds)
    {
        MadeMap made = new([]);
        foreach (Scope<object?> scope in rounds)
        {
            object? value = run.Run(loop.Body, scope);
            if (loop.Kind == LoopKind.TransformMap)
            {
                budget.Spend(3);
                made.Insert(scope.Outer!.Value!, value);
                continue;
            }

            budget.Spend(2);
            CelMap entries = value as CelMap ?? throw CelException.NoOverload("transformMapEntry", value);
            budget.Work(4L * Budget.PerItem * entries.Count);
            foreach (object key in entries.Keys)
            {
                made.Insert(key, entries.At(key));
            }
        }

        return made;
    }
}
