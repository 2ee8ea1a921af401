using System.Globalization;
using Kapell.Base;

namespace Kapell.Kubelet.Model;

/// <summary>An eviction signal's value: the available amount of a resource, and its capacity.</summary>
internal readonly record struct NodeSignal(decimal Available, decimal Capacity);

/// <summary>A quantity, or a percentage of a capacity.</summary>
internal readonly record struct ThresholdAmount(decimal Value, bool IsPercent)
{
    public decimal Of(decimal capacity) => IsPercent ? capacity * Value / 100 : Value;
}

/// <summary>An eviction threshold: the node is under pressure while the signal is below this amount.</summary>
/// <param name="Grace">How long the threshold may stay crossed before pods are evicted; null for a hard threshold.</param>
/// <param name="MinimumReclaim">Eviction continues until the signal is this far above the threshold.</param>
internal sealed record Threshold(string Signal, ThresholdAmount Amount, TimeSpan? Grace = null, ThresholdAmount MinimumReclaim = default)
{
    public string Condition => Signal switch
    {
        EvictionThresholds.Memory or EvictionThresholds.PodMemory => "MemoryPressure",
        EvictionThresholds.Pids => "PIDPressure",
        _ => "DiskPressure",
    };
}

/// <summary>The eviction thresholds of a node. A signal without a measurement never crosses its threshold.</summary>
/// <remarks>Kubernetes: pkg/kubelet/eviction/helpers.go ParseThresholdConfig, defaults_linux.go</remarks>
internal sealed class EvictionThresholds(IReadOnlyList<Threshold> configured)
{
    /// <summary>Upstream's default thresholds plus one for PIDs, without which pods could leave the kubelet itself no PIDs.</summary>
    public const string Default =
        "memory.available<100Mi,nodefs.available<10%,nodefs.inodesFree<5%,imagefs.available<15%,imagefs.inodesFree<5%,pid.available<5%";

    public const string Memory = "memory.available";
    public const string Pids = "pid.available";

    /// <summary>The signal for memory available in the <c>kubepods</c> cgroup. Uses the hard threshold of <see cref="Memory"/>.</summary>
    public const string PodMemory = "allocatableMemory.available";

    public static IReadOnlyList<string> Signals { get; } =
        [Memory, "nodefs.available", "nodefs.inodesFree", "imagefs.available", "imagefs.inodesFree", Pids];

    public static EvictionThresholds Usual { get; } = Parse("eviction-hard", Default);

    /// <summary>The active thresholds. As upstream, a value of 0% or 100% disables a threshold.</summary>
    public IReadOnlyList<Threshold> All { get; } =
    [
        .. configured.Where(static t => t.Amount is not { IsPercent: true, Value: 0 or 100 })
            .SelectMany(static t => t is { Signal: Memory, Grace: null } ? [t, t with { Signal = PodMemory }] : (Threshold[])[t]),
    ];

    private IReadOnlyList<Threshold> Configured => configured;

    /// <param name="text">A list such as <c>memory.available&lt;100Mi,nodefs.available&lt;10%</c>; empty for no thresholds.</param>
    /// <exception cref="FlagException">A signal or an amount is invalid.</exception>
    public static EvictionThresholds Parse(string flag, string text)
    {
        List<Threshold> all = [];
        foreach (string part in text.Split(',', StringSplitOptions.RemoveEmptyEntries | StringSplitOptions.TrimEntries))
        {
            string[] sides = part.Split('<');
            if (sides.Length != 2 || !IsSignal(sides[0]))
            {
                throw new FlagException($"--{flag}: \"{part}\" is not SIGNAL<AMOUNT; signals are {string.Join(", ", Signals)}");
            }

            all.Add(new Threshold(sides[0], AmountOf(flag, sides[1])));
        }

        return new EvictionThresholds(all);
    }

    public EvictionThresholds WithDefaults() =>
        new([.. configured, .. Usual.Configured.Where(usual => configured.All(t => t.Signal != usual.Signal))]);

    /// <exception cref="FlagException">A threshold has no grace period.</exception>
    public EvictionThresholds WithSoft(EvictionThresholds soft, IReadOnlyDictionary<string, string> grace) =>
        new([.. configured, .. soft.Configured.Select(t => t with { Grace = GraceOf(t.Signal, grace.GetValueOrDefault(t.Signal, "")) })]);

    /// <exception cref="FlagException">A signal or an amount is wrong.</exception>
    public EvictionThresholds WithMinimumReclaim(IReadOnlyDictionary<string, string> reclaim)
    {
        Dictionary<string, ThresholdAmount> amounts = reclaim.ToDictionary(
            static r => IsSignal(r.Key) ? r.Key : throw new FlagException($"--eviction-minimum-reclaim: \"{r.Key}\" is not a signal"),
            static r => AmountOf("eviction-minimum-reclaim", r.Value));
        return new EvictionThresholds([.. configured.Select(t => t with { MinimumReclaim = amounts.GetValueOrDefault(t.Signal) })]);
    }

    /// <summary>The amount of a signal's hard threshold, which is subtracted from the node's allocatable.</summary>
    public decimal HardAmount(string signal, decimal capacity) =>
        All.Where(t => t.Signal == signal && t.Grace is null).Select(t => t.Amount.Of(capacity)).DefaultIfEmpty().Max();

    // Upstream accepts thresholds for containerfs, and then uses those of nodefs or imagefs instead.
    private static bool IsSignal(string name) => Signals.Contains(name) || name is "containerfs.available" or "containerfs.inodesFree";

    private static ThresholdAmount AmountOf(string flag, string text) =>
        text.EndsWith('%') && decimal.TryParse(text[..^1], NumberStyles.AllowDecimalPoint, CultureInfo.InvariantCulture,
            out decimal percent)
            && percent <= 100 ? new ThresholdAmount(percent, true)
        : ResourceAmounts.TryParse(text, out decimal amount) && amount >= 0 ? new ThresholdAmount(amount, false)
        : throw new FlagException($"--{flag}: \"{text}\" is neither a quantity nor a percentage");

    private static TimeSpan GraceOf(string signal, string text)
    {
        string wrong = $"--eviction-soft-grace-period: the soft threshold of {signal} needs a duration, such as {signal}=1m30s";
        try
        {
            return GoDuration.Parse(text) is { Ticks: >= 0 } grace ? grace : throw new FlagException(wrong);
        }
        catch (Exception e) when (e is FormatException or OverflowException)
        {
            throw new FlagException(wrong);
        }
    }
}
