namespace Kapell.Network.Proxy;

/// <summary>The element and chain changes of one nftables transaction. Several changes of one element are coalesced.</summary>
internal sealed class RuleChanges
{
    private readonly Dictionary<ElementKey, (string? Before, string? After)> _elements = [];
    private readonly Dictionary<(IpFamily, string), OwnChain> _put = [];
    private readonly Dictionary<(IpFamily, string), OwnChain> _removed = [];

    public bool IsEmpty => _elements.Values.All(e => e.Before == e.After) && _put.Count == 0 && _removed.Count == 0;

    public IEnumerable<ElementKey> Deleted =>
        _elements.Where(e => e.Value.Before is not null && e.Value.Before != e.Value.After).Select(e => e.Key);

    public IEnumerable<Element> Added =>
        _elements.Where(e => e.Value.After is not null && e.Value.Before != e.Value.After).Select(e => new Element(e.Key, e.Value.After!));

    public IEnumerable<OwnChain> PutChains => _put.Values;

    public IEnumerable<OwnChain> RemovedChains => _removed.Values;

    public void Set(ElementKey key, string? before, string? after) =>
        _elements[key] = _elements.TryGetValue(key, out (string? Before, string? After) known) ? (known.Before, after) : (before, after);

    public void Put(OwnChain chain)
    {
        _removed.Remove((chain.Family, chain.Name));
        _put[(chain.Family, chain.Name)] = chain;
    }

    public void Remove(OwnChain chain)
    {
        _put.Remove((chain.Family, chain.Name));
        _removed[(chain.Family, chain.Name)] = chain;
    }
}
