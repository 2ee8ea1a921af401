namespace Kapell.Transport.Names;

/// <summary>Caches the responses of upstream DNS servers for their TTL, at most for an hour.</summary>
/// <param name="source">Identifies the upstream servers. When it returns another object, the cache is emptied.</param>
internal sealed class CachedForwarder(IForwarder next, Func<object> source, TimeProvider time) : IForwarder
{
    private const int EntriesMax = 10_000;
    private const int SecondsMax = 3600;
    private const int FailureSeconds = 5;
    private readonly Lock _gate = new(); // guards the cache and its counters
    private readonly Dictionary<(string, DnsType), (DnsAnswer Answer, DateTimeOffset Since, DateTimeOffset Until)> _known = [];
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

            DateTimeOffset now = time.GetUtcNow();
            if (_known.TryGetValue((name, type), out var known) && known.Until > now)
            {
                Hits++;
                int passed = (int)(now - known.Since).TotalSeconds;
                return known.Answer with { Answers =
                    [.. known.Answer.Answers.Select(r => r with { Seconds = Math.Max(0, r.Seconds - passed) })] };
            }

            Misses++;
        }

        DnsAnswer answer = await next.AskAsync(name, type, cancellation);
        lock (_gate)
        {
            DateTimeOffset now = time.GetUtcNow();
            if (_known.Count >= EntriesMax)
            {
                foreach ((string, DnsType) old in _known.Where(k => k.Value.Until <= now).Select(k => k.Key).ToArray())
                {
                    _known.Remove(old);
                }

                if (_known.Count >= EntriesMax)
                {
                    _known.Clear();
                }
            }

            _known[(name, type)] = (answer, now, now.AddSeconds(asked == _source ? Lifetime(answer) : 0));
        }

        return answer;
    }

    private static int Lifetime(DnsAnswer answer) => answer switch
    {
        { Answers.Count: > 0 } => Math.Min(SecondsMax, answer.Answers.Min(r => r.Seconds)),
        { Code: DnsCode.NoError or DnsCode.NoSuchName } =>
            (int)Math.Min(SecondsMax,
                answer.Authority.Select(r => r.Data).OfType<ZoneData>().FirstOrDefault()?.NegativeSeconds ?? FailureSeconds),
        _ => FailureSeconds,
    };
}
