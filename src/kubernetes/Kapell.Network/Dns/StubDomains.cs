using Kapell.Transport.Names;

namespace Kapell.Network.Dns;

/// <summary>Forwards queries for stub domains to those domains' own servers. The longest matching domain wins.</summary>
internal sealed class StubDomains(IReadOnlyDictionary<string, IForwarder> domains, IForwarder others) : IForwarder
{
    private readonly (string Domain,
        IForwarder Forwarder)[] _domains = [.. domains.OrderByDescending(d => d.Key.Length).Select(d => (d.Key, d.Value))];

    public Task<DnsAnswer> AskAsync(string name, DnsType type, CancellationToken cancellation)
    {
        foreach ((string domain, IForwarder forwarder) in _domains)
        {
            if (name == domain || name.EndsWith("." + domain, StringComparison.Ordinal))
            {
                return forwarder.AskAsync(name, type, cancellation);
            }
        }

        return others.AskAsync(name, type, cancellation);
    }
}
