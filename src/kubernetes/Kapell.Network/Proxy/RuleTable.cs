using Kapell.Machinery;

namespace Kapell.Network.Proxy;

/// <summary>
/// The desired ruleset, merged from the services' parts, and the changes between its states. If two services claim one element, such as a
/// node port or an external IP, the first claim wins until it is released. Uses no clock or I/O.
/// </summary>
internal sealed class RuleTable
{
    private readonly Dictionary<ObjectKey, ServicePart> _parts = [];
    private readonly Dictionary<ElementKey, List<(ObjectKey Owner, string Value)>> _claims = [];

    public int Services => _parts.Count;

    /// <summary>All map and set elements, each with the value of its winning claim.</summary>
    public IEnumerable<Element> Elements => _claims.Select(c => new Element(c.Key, c.Value[0].Value));

    public IEnumerable<OwnChain> Chains => _parts.Values.SelectMany(p => p.Chains);

    /// <summary>Replaces one service's part and notes what that changes. An empty part removes the service.</summary>
    public void Replace(ObjectKey owner, ServicePart now, RuleChanges changes)
    {
        ServicePart before = _parts.GetValueOrDefault(owner, ServicePart.None);
        Dictionary<ElementKey, string> wanted = [];
        foreach (Element element in now.Elements)
        {
            wanted[element.Key] = element.Value;
        }

        foreach (Element old in before.Elements.Where(e => !wanted.ContainsKey(e.Key)))
        {
            Change(old.Key, owner, null, changes);
        }

        foreach ((ElementKey key, string value) in wanted)
        {
            Change(key, owner, value, changes);
        }

        ILookup<string, OwnChain> oldChains = before.Chains.ToLookup(static c => c.Name);
        foreach (OwnChain chain in now.Chains.Where(c => !oldChains[c.Name].Any(b => b.SameAs(c))))
        {
            changes.Put(chain);
        }

        foreach (OwnChain chain in before.Chains.ExceptBy(now.Chains.Select(c => (c.Family, c.Name)), c => (c.Family, c.Name)))
        {
            changes.Remove(chain);
        }

        if (now.Elements.Count == 0 && now.Chains.Count == 0)
        {
            _parts.Remove(owner);
        }
        else
        {
            _parts[owner] = now;
        }
    }

    private void Change(ElementKey key, ObjectKey owner, string? value, RuleChanges changes)
    {
        if (!_claims.TryGetValue(key, out List<(ObjectKey Owner, string Value)>? claims))
        {
            if (value is null)
            {
                return;
            }

            _claims.Add(key, claims = []);
        }

        string? before = claims.Count > 0 ? claims[0].Value : null;
        int at = claims.FindIndex(c => c.Owner == owner);
        if (value is null && at >= 0)
        {
            claims.RemoveAt(at);
        }
        else if (value is not null && at >= 0)
        {
            claims[at] = (owner, value);
        }
        else if (value is not null)
        {
            claims.Add((owner, value));
        }

        string? after = claims.Count > 0 ? claims[0].Value : null;
        if (claims.Count == 0)
        {
            _claims.Remove(key);
        }

        if (before != after)
        {
            changes.Set(key, before, after);
        }
    }
}
