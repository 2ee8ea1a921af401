namespace Kapell.Transport.Names;

/// <summary>Caches the responses of upstream DNS servers for their TTL: at most an hour, or 30 s for a missing name.</summary>
/// <param name="source">Identifies the upstream servers. When it returns another object, the cache is emptied.</param>
internal sealed class CachedForwarder(IForwarder next, Func<object> source, TimeProvider time) : IForwarder
{
    private const int EntriesMax = 10_000;
    private const int SecondsMax = 3600;
    private const int NegativeSecondsMax = 30; // as in kubeadm's and k3s' CoreDNS: a name may be created just after a query for it
    private const int FailureSeconds = 5;
    private readonly Lock _gate = new(); // guards the cache and its counters
    private readonly Dictionary<(string, DnsType), (DnsAnswer Answer, long Since, int Seconds)> _known = [];
    private object? _source;

    public long Hits { get; private set; }

    public long Misses { get; private set; }

    public async Task<DnsAnswer> AskAsync(string name, DnsType type, CancellationToken cancellation)
    {
        object asked = source();
        lock (_gate)
        {
            if (asked != _source)
            {
                _source = asked;
                _known.Clear();
            }

            if (_known.TryGetValue((name, type), out var known) && AgeOf(known.Since) is var passed && passed < known.Seconds)
            {
                Hits++;
                return known.Answer with { Answers =
                    [.. known.Answer.Answers.Select(r => r with { Seconds = Math.Max(0, r.Seconds - passed) })] };
            }

            Misses++;
        }

        DnsAnswer answer = await next.AskAsync(name, type, cancellation);
        if (answer.Answers.Count == 0 || answer.Code == DnsCode.NoSuchName)
        {
            answer = answer with { Authority = [.. answer.Authority.Select(WithNegativeTtl)] };
        }

        lock (_gate)
        {
            if (_known.Count >= EntriesMax)
            {
                foreach ((string, DnsType) old in _known.Where(k => AgeOf(k.Value.Since) >= k.Value.Seconds).Select(k => k.Key).ToArray())
                {
                    _known.Remove(old);
                }

                if (_known.Count >= EntriesMax)
                {
                    _known.Clear();
                }
            }

            _known[(name, type)] = (answer, time.GetTimestamp(), asked == _source ? Lifetime(answer) : 0);
        }

        return answer;
    }

    private int AgeOf(long since) => (int)time.GetElapsedTime(since).TotalSeconds;

    /// <summary>RFC 2308: a missing name is cached for the lesser of the SOA's own TTL and its MINIMUM, also by the clients.</summary>
    private static DnsRecord WithNegativeTtl(DnsRecord record) => record.Data is ZoneData zone
        ? record with { Seconds = (int)Math.Min(Math.Min(record.Seconds, NegativeSecondsMax), zone.NegativeSeconds) } : record;

    private static int Lifetime(DnsAnswer answer)
    {
        IEnumerable<DnsRecord> records = answer.Answers.Concat(answer.Authority.Where(static r => r.Data is ZoneData));
        return answer.Code is DnsCode.NoError or DnsCode.NoSuchName
            ? Math.Min(SecondsMax, records.Select(static r => r.Seconds).DefaultIfEmpty(FailureSeconds).Min()) : FailureSeconds;
    }
}
