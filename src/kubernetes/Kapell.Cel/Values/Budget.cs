using System.Runtime.CompilerServices;

namespace Kapell.Cel.Values;

/// <summary>
/// Limits one evaluation or compilation in two ways: by Kubernetes' cost, and by the real work. The cost alone bounds neither time nor
/// memory: concatenating lists costs 1, and so does comparing two nested values.
/// </summary>
internal sealed class Budget(long costMax = long.MaxValue)
{
    /// <summary>The work of copying or visiting one value. A unit is about one allocated byte, or a few nanoseconds.</summary>
    public const int PerItem = 8;

    private const long WorkMax = 128 << 20;
    private long _work;

    public long Cost { get; private set; }

    /// <summary>True once a limit was exceeded. No operator absorbs that error.</summary>
    public bool IsExceeded => Cost > costMax || _work > WorkMax;

    public void Spend(ulong cost)
    {
        Cost = (long)Math.Min(Size.Add((ulong)Cost, cost), long.MaxValue);
        if (Cost > costMax)
        {
            throw new CelException("operation cancelled: actual cost limit exceeded");
        }
    }

    /// <summary>Charges work before it is done. Every recursion calls this method, which also guards the stack.</summary>
    public void Work(long units)
    {
        _work += RuntimeHelpers.TryEnsureSufficientExecutionStack() ? units : WorkMax + 1;
        if (_work > WorkMax)
        {
            // The callers' shared budgets count only the cost, so the whole of it is used up.
            Cost = Math.Max(Cost, costMax);
            throw new CelException("operation cancelled: the expression needs too much time or memory; simplify it");
        }
    }
}
