using Kapell.Cel.Costs;
using Kapell.Cel.Functions;
using Kapell.Cel.Syntax;
using Kapell.Cel.Types;
using Kapell.Cel.Values;

namespace Kapell.Cel;

/// <summary>
/// Estimates an expression's worst-case cost for the largest values that a schema allows. The API server refuses rules by this number, so
/// it must equal upstream's exactly.
/// </summary>
/// <param name="root">The declared type of the expression's variables.</param>
/// <remarks>cel-go: checker/cost.go</remarks>
internal sealed class CostEstimator(StaticType root, Dialect dialect)
{
    private static readonly Size One = Size.Exactly(1);

    // In a CRD's rule, Kubernetes takes the first step of every path for the variable: also a type's name, or a step from a computed value.
    private readonly StaticType? _otherStart = dialect == Dialect.DeviceSelector ? null : root;

    public Estimate Of(Expression node, Scope<Estimate>? scope = null)
    {
        switch (node)
        {
            case Literal literal:
                return new Estimate(0, node.Type, Size.Exactly(CelValues.SizeOf(literal.Value))) { Number = literal.Value as long? };
            case Name name when scope?.Find(name.Text)?.Value is { } local:
                Size? size = SizeOf(local.Declared, node.Type) ?? local.KnownSize;
                return local with { Cost = 1, Type = node.Type, KnownSize = size, Number = null };
            case Name or { Global: not null }:
                return Reached(1, node.Type, node.Constant is null ? root : _otherStart);
            case Bind bind:
                Estimate value = Of(bind.Value, scope), body = Of(bind.Body, new(bind.Variable, value, scope));
                return new Estimate(Sum(CallCost.NewList, value, body), node.Type, body.KnownSize) { Entries = body.Entries };
            case Loop loop:
                return OfLoop(loop, Of(loop.Over, scope), scope);
            default:
                return Combine(node, Array.ConvertAll(node.Children, child => Of(child, scope)));
        }
    }

    private Estimate Combine(Expression node, Estimate[] a) => node switch
    {
        Select { Test: true } or Logic => Computed(Sum(0, a), node.Type),
        Select { Optional: true } => Computed(Sum(1, a), node.Type),
        Select select => Reached(Sum(a[0].Type.Kind is TypeKind.Map or TypeKind.Object ? 1u : 0, a), node.Type,
            Step(a[0], FieldOf(a[0].Declared, select.Field))),
        Conditional => new Estimate(Sum(Math.Max(a[1].Cost, a[2].Cost), a[0]), node.Type, a[1].Size.Union(a[2].Size))
        {
            Entries = EntrySizes.Union(a[1].Entries, a[2].Entries),
        },
        ListOf => new Estimate(Sum(CallCost.NewList, a), node.Type, Size.Exactly(a.Length)) { Entries = new(true, One, Union(a)) },
        MapOf => new Estimate(Sum(CallCost.NewMap, a), node.Type, Size.Exactly(a.Length / 2))
        {
            Entries = new(false, Union(a.Where(static (_, i) => i % 2 == 0)), Union(a.Where(static (_, i) => i % 2 == 1))),
        },
        Call { Function: "_[_]" } when a[0].Type.Kind != TypeKind.Optional => OfIndex(node, a[0], Sum(1, a)),
        _ => OfCall((Call)node, a),
    };

    private Estimate OfIndex(Expression node, Estimate operand, ulong cost)
    {
        Estimate item = Reached(cost, node.Type, Step(operand, operand.Declared?.Parameters.LastOrDefault()));
        return item with { KnownSize = operand.Entries?.Value ?? item.KnownSize };
    }

    private static Estimate OfCall(Call call, Estimate[] a)
    {
        ulong cost = call.Overloads.Length == 0 ? 1u : 0;
        Size? size = null;
        foreach (Overload overload in call.Overloads)
        {
            (ulong own, Size? result) = overload.Cost.WorstCase(a);
            cost = Math.Max(cost, own);
            size = result?.Union(size ?? result.Value) ?? size;
        }

        EntrySizes? entries = (call.Function, a.Length) switch
        {
            ("dyn", 1) => a[0].Entries,
            ("_+_", 2) => EntrySizes.Union(a[0].Entries, a[1].Entries),
            _ => null,
        };
        return new Estimate(Sum(cost, a), call.Type, size ?? SizeOf(null, call.Type)) { Entries = entries };
    }

    /// <summary>Estimates a macro as its expanded comprehension: a condition and a step for each item, plus the result.</summary>
    private Estimate OfLoop(Loop loop, Estimate range, Scope<Estimate>? outer)
    {
        bool isList = range.Entries?.IsList ?? range.Type.Kind == TypeKind.List;
        StaticType[] declared = range.Declared?.Parameters ?? [];
        Estimate key = Reached(1, StaticType.Dyn, Step(range, !isList && declared.Length == 2 ? declared[0] : null));
        Estimate value = Reached(1, StaticType.Dyn, Step(range, declared.LastOrDefault()));
        Scope<Estimate> scope = Scope<Estimate>.Of(
            loop, isList, key with { KnownSize = range.Entries?.Key }, value with { KnownSize = range.Entries?.Value }, outer);
        (ulong ends, ulong step) = loop.Kind switch
        {
            LoopKind.All => (1UL, 3UL),
            LoopKind.Exists => (1UL, 4UL),
            LoopKind.ExistsOne => (2UL, 2UL),
            LoopKind.List => (CallCost.NewList + 1, CallCost.NewList + 2),
            LoopKind.TransformMap => (CallCost.NewMap + 1, 3UL),
            _ => (CallCost.NewMap + 1, 2UL),
        };
        Estimate body = Of(loop.Body, scope);
        ulong each = loop.Filter is null ? Sum(step, body) : Sum(step, body, Of(loop.Filter, scope));
        ulong cost = Size.Add(Sum(ends, range), Size.Multiply(range.Size.Max, each));
        return new Estimate(cost, loop.Type, loop.Type.IsScalar ? One : range.Size)
        {
            Entries = loop.Kind == LoopKind.List ? new EntrySizes(true, One, body.Size.Union(default)) : null,
        };
    }

    private StaticType? Step(Estimate from, StaticType? next) => from.HasPath ? next : _otherStart;

    private static StaticType? FieldOf(StaticType? holder, string name) =>
        holder?.Parameters.Contains(StaticType.Attribute) == true ? StaticType.Attribute : holder?.Fields?.GetValueOrDefault(name);

    private static Estimate Reached(ulong cost, StaticType type, StaticType? declared) =>
        new(cost, type, SizeOf(declared, type)) { HasPath = true, Declared = declared };

    private static Estimate Computed(ulong cost, StaticType type) => new(cost, type, SizeOf(null, type));

    private static Size? SizeOf(StaticType? declared, StaticType type)
    {
        if (declared is not null)
        {
            return new Size(0, (ulong)declared.ElementsMax);
        }

        return type.IsScalar ? One : null;
    }

    private static ulong Sum(ulong cost, params Estimate[] parts) => parts.Aggregate(cost, static (sum, p) => Size.Add(sum, p.Cost));

    private static Size Union(IEnumerable<Estimate> parts) =>
        parts.Select(static p => p.Size).DefaultIfEmpty().Aggregate(static (a, b) => a.Union(b));
}
