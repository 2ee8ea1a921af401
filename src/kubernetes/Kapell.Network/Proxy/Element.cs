namespace Kapell.Network.Proxy;

/// <summary>One entry of a map or set in the ruleset. <paramref name="Value"/> is empty in a set.</summary>
internal readonly record struct Element(ElementKey Key, string Value);

/// <summary>Identifies an nftables element: the address family, the map or set, and the key in nft syntax.</summary>
internal readonly record struct ElementKey(IpFamily Family, string Map, string Key);

/// <summary>A chain that belongs to one service only, with the sets that its rules use.</summary>
internal sealed record OwnChain(IpFamily Family, string Name, IReadOnlyList<string> Sets, IReadOnlyList<string> Rules)
{
    public bool SameAs(OwnChain other) =>
        Family == other.Family && Name == other.Name && Sets.SequenceEqual(other.Sets) && Rules.SequenceEqual(other.Rules);
}
