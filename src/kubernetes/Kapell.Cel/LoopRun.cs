using Kapell.Cel.Syntax;
using Kapell.Cel.Values;

namespace Kapell.Cel;

/// <summary>
/// Evaluates a comprehension macro over a list's items or a map's keys. With two variables it binds index and item, or key and value.
/// </summary>
internal sealed class LoopRun(Evaluation run, Loop loop)
{
    public object? Run()
    {
        IEnumerable<(object? First, object? Second)> items = run.Run(loop.Over) switch
        {
            IReadOnlyList<object?> list when loop.Second is null => list.Select(i => (i, (object?)null)),
            IReadOnlyList<object?> list => list.Select((item, i) => ((object?)(long)i, item)),
            CelMap map => map.Keys.Select(k => ((object?)k, map.TryGet(k, out object? v) ? v : null)),
            var other => throw CelException.NoOverload(loop.Kind.ToString().ToLowerInvariant(), other),
        };
        return loop.Kind switch
        {
            LoopKind.All => Quantified(items, stopAt: false),
            LoopKind.Exists => Quantified(items, stopAt: true),
            LoopKind.ExistsOne => items.Count(i => Evaluation.Truth(Body(i), "exists_one")) == 1,
            LoopKind.Filter => items.Where(i => Evaluation.Truth(Body(i), "filter")).Select(i => i.First).ToArray(),
            LoopKind.Map => items.Where(Passes).Select(Body).ToArray(),
            _ => new MadeMap([.. items.Where(Passes).Select(i => KeyValuePair.Create(i.First!, Body(i)))]),
        };
    }

    // As with the logical operators, an item that determines the result wins over errors in other items.
    private bool Quantified(IEnumerable<(object? First, object? Second)> items, bool stopAt)
    {
        CelException? failure = null;
        foreach ((object? First, object? Second) item in items)
        {
            try
            {
                if (Evaluation.Truth(Body(item), stopAt ? "exists" : "all") == stopAt)
                {
                    return stopAt;
                }
            }
            catch (CelException e) when (!e.Message.Contains("cost limit", StringComparison.Ordinal))
            {
                failure ??= e;
            }
        }

        return failure is null ? !stopAt : throw failure;
    }

    private bool Passes((object? First, object? Second) item) => loop.Filter is null || Evaluation.Truth(Of(item, loop.Filter), "filter");

    private object? Body((object? First, object? Second) item) => Of(item, loop.Body);

    private object? Of((object? First, object? Second) item, Expression expression)
    {
        // cel-go expands a macro into a condition and a step that read an accumulator, and counts them in each iteration.
        run.Spend(loop.Kind switch { LoopKind.All => 3, LoopKind.Exists => 4, _ => 1 });
        return run.With(loop.First, item.First, () => loop.Second is null ? run.Run(expression)
            : run.With(loop.Second, item.Second, () => run.Run(expression)));
    }
}
