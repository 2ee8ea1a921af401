namespace Kapell.Lab.Faults;

/// <summary>A network partition that separates a group of machines from all other machines.</summary>
/// <param name="Names">The machines in the group.</param>
/// <param name="OneWay">True drops only the traffic that the group sends.</param>
public sealed record Cut(IReadOnlyList<string> Names, bool OneWay)
{
    /// <summary>True if this partition drops traffic from one machine to another.</summary>
    public bool Stops(string from, string to) => Names.Contains(from) != Names.Contains(to) && (!OneWay || Names.Contains(from));
}
