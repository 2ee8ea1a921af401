using Kapell.Cel.Costs;
using Kapell.Cel.Values;

namespace Kapell.Cel.Functions;

/// <summary>The functions that create and unwrap optional values.</summary>
internal static class Optionals
{
    // cel-go evaluates or and orValue as operators that short-circuit, and charges nothing for them.
    private static readonly CallCost Alternative = new(CallCost.One.WorstCase, static _ => 0);

    public static IEnumerable<Overload> Overloads() =>
    [
        new("optional.none() optional(T)", _ => CelOptional.None),
        new("optional.of(T) optional(T)", a => new CelOptional(true, a[0])),
        new("optional.ofNonZeroValue(T) optional(T)", a => JsonValues.Maybe(!IsZero(a[0]), a[0])),
        new("optional.unwrap(list(optional(T))) list(T)", Unwrap),
        new(".unwrapOpt(list(optional(T))) list(T)", Unwrap),
        new(".hasValue(optional(T)) bool", a => a.Get<CelOptional>(0).HasValue),
        new(".value(optional(T)) T", a => Value(a.Get<CelOptional>(0))),
        new(".or(optional(T), optional(T)) optional(T)", a => a.Get<CelOptional>(0).HasValue ? a[0] : a[1], Alternative),
        new(".orValue(optional(T), T) T", a => a[0] is CelOptional { HasValue: true } present ? present.Value : a[1], Alternative),
        new(".first(list(T)) optional(T)", a => Operators.Index(a[0], 0L, isOptional: true)),
        new(".last(list(T)) optional(T)", a => Operators.Index(a[0], a.List(0).Count - 1L, isOptional: true)),
    ];

    private static object? Value(CelOptional optional) =>
        optional.HasValue ? optional.Value : throw new CelException("optional.none() dereference");

    private static object?[] Unwrap(Arguments a)
    {
        a.Budget.Work((long)Budget.PerItem * a.List(0).Count);
        return [.. a.List(0).Select(static item => item as CelOptional ?? throw CelException.NoOverload("optional.unwrap", item))
            .Where(static item => item.HasValue).Select(Value)];
    }

    // The lists and maps of a custom resource never count as zero upstream.
    private static bool IsZero(object? value) => value is null or false or 0L or 0UL or 0.0 or "" or byte[] { Length: 0 }
        or TimeSpan { Ticks: 0 } or DateTimeOffset { UtcTicks: 0 }
        || (value is IReadOnlyList<object?> { Count: 0 } or CelMap { Count: 0 } && !JsonValues.IsTyped(value));
}
