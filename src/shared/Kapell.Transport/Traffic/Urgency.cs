namespace Kapell.Transport.Traffic;

/// <summary>The factors on a charge's shares of a <see cref="TrafficBudget"/>. A charge with a lower one gives way first.</summary>
internal static class Urgency
{
    /// <summary>The largest buffers, which only save CPU time.</summary>
    public const double Luxury = 0.125;

    /// <summary>A request that could instead wait for an earlier one of its connection.</summary>
    public const double Early = 0.25;

    /// <summary>Buffers beyond those that a transfer needs to go on.</summary>
    public const double Spare = 0.5;

    /// <summary>A new connection or request.</summary>
    public const double New = 1;

    /// <summary>Work in progress.</summary>
    public const double Established = 1.5;
}
