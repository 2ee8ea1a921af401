using Kapell.Cel.Functions;
using Kapell.Cel.Syntax;
using Kapell.Cel.Values;

namespace Kapell.Cel;

/// <summary>
/// Estimates an expression's worst-case cost for the largest values that a schema allows. The API server refuses rules by this number, so
/// it must equal upstream's exactly.
/// </summary>
/// <remarks>cel-go: checker/cost.go</remarks>
internal sealed class CostEstimator
{
    private const ulong ListCost = 10;
    private const ulong MapCost = 30;
    private readonly CostType _self;
    private readonly CallCosts _calls;
    private readonly List<(string Name, Estimate Value)> _bound = [];

    /// <param name="self">The type of the rule's variables.</param>
    public CostEstimator(CostType self)
    {
        _self = self;
        _calls = new CallCosts(SizeAt);
    }

    public Estimate Of(Expression expression)
    {
        switch (expression)
        {
            case Literal literal:
                return OfLiteral(literal.Value);
            case Name name:
                int at = _bound.FindLastIndex(b => b.Name == name.Text);
                return at >= 0 ? Reached(1, _bound[at].Value.Type, _bound[at].Value.Path, _bound[at].Value)
                    : Reached(1, _self, [name.Text]);
            case Select select:
                return OfSelect(select, Of(select.Operand));
            case Syntax.Index index:
                return OfIndex(index, Of(index.Operand), Of(index.Key));
            case Logic logic:
                return Computed(Size.Add(Of(logic.Left).Cost, Of(logic.Right).Cost), CostType.Truth);
            case Conditional conditional:
                Estimate then = Of(conditional.Then), other = Of(conditional.Else);
                return Choice(Of(conditional.Condition).Cost, then, other);
            case ListOf list:
                Estimate[] items = [.. list.Items.Select(i => Of(i.Value))];
                return new Estimate(Sum(ListCost, items), CostType.ListOf(items.FirstOrDefault()?.Type ?? CostType.Unknown), [],
                    Size.Exactly(items.Length),
                    new EntrySizes(true, new Size(1, 1), Union(items)));
            case MapOf map:
                Estimate[] keys = [.. map.Entries.Select(e => Of(e.Key))], values = [.. map.Entries.Select(e => Of(e.Value))];
                return new Estimate(Sum(MapCost, [.. keys, .. values]), CostType.MapOf(values.FirstOrDefault()?.Type ?? CostType.Unknown),
                    [], Size.Exactly(keys.Length),
                    new EntrySizes(false, Union(keys), Union(values)));
            case Bind bind:
                Estimate value = Of(bind.Value);
                return Bound(value, Within(() => Of(bind.Body), (bind.Variable, value)));
            case Loop loop:
                return OfLoop(loop, Of(loop.Over));
            case Call call:
                return OfCall(call);
            default:
                return Computed(1, CostType.Unknown);
        }
    }

    private static Estimate OfLiteral(object? value) => value switch
    {
        string s => new Estimate(0, CostType.Text, [], Size.Exactly(s.EnumerateRunes().Count())),
        byte[] b => new Estimate(0, new CostType(ValueKind.Bytes), [], Size.Exactly(b.Length)),
        _ => new Estimate(0, TypeOf(value), [], new Size(1, 1)),
    };

    private static CostType TypeOf(object? value) => value switch
    {
        bool => CostType.Truth,
        long => CostType.Int,
        double => CostType.Double,
        ulong => new CostType(ValueKind.Uint),
        _ => CostType.Unknown,
    };

    private Estimate OfSelect(Select select, Estimate operand)
    {
        if (select.Test)
        {
            return Computed(operand.Cost, CostType.Truth);
        }

        CostType holder = operand.Type.Kind == ValueKind.Optional ? operand.Type.Element ?? CostType.Unknown : operand.Type;
        CostType field = holder.Fields?.GetValueOrDefault(select.Field)
            ?? (holder.Kind == ValueKind.Map ? holder.Element : null) ?? CostType.Unknown;
        ulong cost = Size.Add(operand.Cost, select.Optional || operand.Type.Kind is ValueKind.Map or ValueKind.Object ? 1u : 0);
        return select.Optional ? Computed(cost, CostType.OptionalOf(field))
            : Reached(cost, operand.Type.Kind == ValueKind.Optional ? CostType.OptionalOf(field) : field, [.. operand.Path, select.Field]);
    }

    private Estimate OfIndex(Syntax.Index index, Estimate operand, Estimate key)
    {
        ulong cost = Sum(1, [operand, key]);
        CostType element = operand.Type.Element ?? CostType.Unknown;
        if (index.Optional)
        {
            return Computed(cost, CostType.OptionalOf(element));
        }

        Estimate found = Reached(cost, element, [.. operand.Path, operand.Type.Kind == ValueKind.List ? "@items" : "@values"]);
        return operand.Entries is { } entries ? found with { Size = entries.Value } : found;
    }

    private static Estimate Choice(ulong condition, Estimate then, Estimate other) =>
        new(Size.Add(condition, Math.Max(then.Cost, other.Cost)),
        then.Type.Kind == ValueKind.Unknown ? other.Type : then.Type, [], then.SizeOrUnknown.Union(other.SizeOrUnknown),
        EntrySizes.Union(then.Entries, other.Entries));

    private static Estimate Bound(Estimate value, Estimate body) => body with { Cost = Sum(ListCost, [value, body]), Path = [] };

    private Estimate OfLoop(Loop loop, Estimate range)
    {
        bool isList = range.Entries?.IsList ?? range.Type.Kind == ValueKind.List;
        CostType element = range.Type.Element ?? CostType.Unknown;
        Estimate key = Reached(1, isList ? CostType.Int : CostType.Text, [.. range.Path, isList ? "@indices" : "@keys"],
            Sized(range.Entries?.Key));
        Estimate value = Reached(1, element, [.. range.Path, isList ? "@items" : "@values"], Sized(range.Entries?.Value));
        Estimate first = loop.Second is null && isList ? value : key;
        return Within(() => OfLoop(loop, range, first),
            loop.Second is null ? [(loop.First, first)] : [(loop.First, first), (loop.Second, value)]);
    }

    /// <summary>Estimates a macro as its expanded comprehension: a condition and a step for each item, plus the result.</summary>
    private Estimate OfLoop(Loop loop, Estimate range, Estimate first)
    {
        Estimate body = Of(loop.Body);
        ulong filter = loop.Filter is null ? 0 : Of(loop.Filter).Cost;
        (ulong ends, ulong step) = loop.Kind switch
        {
            LoopKind.All => (1UL, 3UL),
            LoopKind.Exists => (1UL, 4UL),
            LoopKind.ExistsOne => (2UL, 2UL),
            LoopKind.Filter => (ListCost + 1, ListCost + 3),
            LoopKind.Map => (ListCost + 1, ListCost + 2),
            _ => (MapCost + 1, 3UL),
        };
        ulong each = Size.Add(Size.Add(body.Cost, filter), step);
        ulong cost = Size.Add(Size.Add(range.Cost, ends), Size.Multiply(range.SizeOrUnknown.Max, each));
        if (loop.Kind is LoopKind.All or LoopKind.Exists or LoopKind.ExistsOne)
        {
            return Computed(cost, CostType.Truth);
        }

        Estimate item = loop.Kind == LoopKind.Filter ? first : body;
        CostType type = loop.Kind == LoopKind.TransformMap ? CostType.MapOf(item.Type) : CostType.ListOf(item.Type);
        EntrySizes? entries = loop.Kind == LoopKind.TransformMap ? null
            : new EntrySizes(true, new Size(1, 1), item.SizeOrUnknown.Union(default));
        return new Estimate(cost, type, [], range.SizeOrUnknown, entries);
    }

    private Estimate OfCall(Call call)
    {
        bool isSpace = call.Target is Name { Text: { } space } && Library.Namespaces.Contains(space)
            && !_bound.Exists(b => b.Name == space);
        string name = isSpace ? $"{((Name)call.Target!).Text}.{call.Function}" : call.Function;
        Estimate? target = call.Target is null || isSpace ? null : Of(call.Target);
        if (target is not null && call.Function is "optMap" or "optFlatMap" && call.Arguments is [Name variable, Expression body])
        {
            Estimate held = Computed(Size.Add(target!.Cost, 1), target.Type.Element ?? CostType.Unknown);
            Estimate made = Bound(held, Within(() => Of(body), (variable.Text, held)));
            bool wraps = call.Function == "optMap";
            return Choice(held.Cost, wraps ? Computed(Size.Add(made.Cost, 1), CostType.OptionalOf(made.Type)) : made,
                Computed(1, CostType.OptionalOf(CostType.Unknown)));
        }

        Estimate[] arguments = [.. call.Arguments.Select(Of)];
        (ulong own, Size? size) = _calls.Of(call, name, target, arguments);
        CostType type = ResultTypes.Of(name, target?.Type, [.. arguments.Select(static a => a.Type)]);
        Estimate result = Computed(Sum(Size.Add(own, target?.Cost ?? 0), arguments), type);
        return name == "dyn" && arguments is [{ } same] ? result with { Size = same.Size, Entries = same.Entries }
            : result with { Size = size ?? result.Size,
                Entries = name == "_+_" ? EntrySizes.Union(arguments[0].Entries, arguments[1].Entries) : null };
    }

    /// <summary>
    /// Estimates a value reached by a field path. Its size comes from the schema, otherwise from its type or its variable.
    /// </summary>
    private Estimate Reached(ulong cost, CostType type, string[] path, Estimate? variable = null) =>
        new(cost, type, path, SizeAt(path) ?? (type.IsScalar ? new Size(1, 1) : variable?.Size), variable?.Entries);

    private static Estimate Computed(ulong cost, CostType type) => new(cost, type, [], type.IsScalar ? new Size(1, 1) : null);

    private static Estimate? Sized(Size? size) => size is null ? null : new Estimate(0, CostType.Unknown, [], size);

    /// <summary>Looks up a value's size in the schema. The path's first element is the variable and is skipped.</summary>
    private Size? SizeAt(string[] path)
    {
        if (path.Length == 0)
        {
            return null;
        }

        CostType? at = _self;
        foreach (string step in path.Skip(1))
        {
            at = step switch
            {
                "@items" or "@values" => at.Element,
                "@keys" => at.Kind == ValueKind.Map ? CostType.Text : null,
                _ => at.Fields?.GetValueOrDefault(step),
            };
            if (at is null)
            {
                return null;
            }
        }

        return new Size(0, (ulong)at.ElementsMax);
    }

    private Estimate Within(Func<Estimate> estimate, params (string Name, Estimate Value)[] names)
    {
        _bound.AddRange(names);
        Estimate result = estimate();
        _bound.RemoveRange(_bound.Count - names.Length, names.Length);
        return result;
    }

    private static ulong Sum(ulong cost, Estimate[] parts) => parts.Aggregate(cost, static (sum, p) => Size.Add(sum, p.Cost));

    private static Size Union(Estimate[] parts) =>
        parts.Length == 0 ? default : parts.Select(static p => p.SizeOrUnknown).Aggregate(static (a, b) => a.Union(b));
}
