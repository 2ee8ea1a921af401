using Kapell.Transport.Names;

namespace Kapell.Network.Dns;

/// <summary>Resolves a query from the cluster's zone or through the upstream servers, and follows CNAME chains.</summary>
internal sealed class Resolver(ClusterZone zone, IForwarder forwarder) : IResolver
{
    private const int NamesMax = 8;

    public async Task<DnsAnswer> ResolveAsync(string name, DnsType type, CancellationToken cancellation)
    {
        DnsAnswer answer = zone.Answer(name, type) ?? await forwarder.AskAsync(name, type, cancellation);
        List<DnsRecord> records = [.. answer.Answers];
        for (int i = 0; i < NamesMax && type is DnsType.A or DnsType.Aaaa
            && records is [.., { Data: NameData alias, Type: DnsType.Cname }]; i++)
        {
            DnsAnswer next = zone.Answer(alias.Target, type) ?? await forwarder.AskAsync(alias.Target, type, cancellation);
            if (next.Answers.Count == 0)
            {
                // The target did not resolve: return the CNAME record alone.
                break;
            }

            records.AddRange(next.Answers);
        }

        return answer with { Answers = records };
    }
}
