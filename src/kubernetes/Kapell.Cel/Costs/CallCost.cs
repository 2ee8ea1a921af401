using Kapell.Cel.Values;

namespace Kapell.Cel.Costs;

/// <summary>The cost of a function, without that of its arguments. The numbers equal upstream's: they decide what is refused.</summary>
/// <param name="WorstCase">Returns the highest cost and the size of the result, given the arguments' estimates.</param>
/// <param name="Actual">Returns the cost of one call. It is charged before the call, so that a costly one never starts.</param>
/// <remarks>Kubernetes: k8s.io/apiserver/pkg/cel/library/cost.go; cel-go: checker/cost.go, interpreter/runtimecost.go</remarks>
internal sealed record CallCost(Func<Estimate[], (ulong Cost, Size? Result)> WorstCase, Func<Arguments, ulong> Actual)
{
    public const ulong NewList = 10;
    public const ulong NewMap = 30;
    public const ulong NewObject = 40;

    public static readonly CallCost One = Fixed(1);

    /// <summary>True if the call costs 1 where dyn arguments leave several overloads, since cel-go finds the cost by overload.</summary>
    public bool NeedsStaticDispatch { get; init; }

    public ulong? FixedCost { get; private init; }

    public static CallCost Fixed(ulong cost) => new(_ => (cost, null), _ => cost) { FixedCost = cost };

    /// <summary>A cost with one formula for the largest and for the actual sizes of the first two arguments.</summary>
    public static CallCost BySizes(Func<ulong, ulong, ulong> cost, Func<Estimate[], Size?>? result = null) => new(
        a => (cost(a[0].Size.Max, a.Length > 1 ? a[1].Size.Max : 0), result?.Invoke(a)),
        a => cost(a.SizeOf(0), a.Count > 1 ? a.SizeOf(1) : 0));

    public CallCost IfStatic() => this with { NeedsStaticDispatch = true };
}
