using Kapell.Base;

namespace Kapell.Transport.Names;

/// <summary>The DNS server's metrics. They have CoreDNS's names, so that its dashboards work.</summary>
internal sealed class DnsMetrics
{
    private const string Server = "server=\"dns://:53\"";
    private readonly Lock _gate = new(); // guards the two dictionaries below
    private readonly Dictionary<(string Protocol, DnsType Type), long> _questions = [];
    private readonly Dictionary<DnsCode, long> _answers = [];
    private readonly Histogram _times = Histogram.Exponential(0.00025, 2, 16);

    public void Count(string protocol, DnsType type, DnsCode code, TimeSpan took)
    {
        DnsType known = Enum.IsDefined(type) ? type : DnsType.Any;
        lock (_gate)
        {
            _questions[(protocol, known)] = _questions.GetValueOrDefault((protocol, known)) + 1;
            _answers[code] = _answers.GetValueOrDefault(code) + 1;
        }

        _times.Observe(took.TotalSeconds);
    }

    public string Text(CachedForwarder? cache) => MetricsText.Of(text =>
    {
        lock (_gate)
        {
            text.Counters("coredns_dns_requests_total", "Counter of DNS requests made per zone, protocol and family.",
                _questions.Select(static q => (
                $"{Server},zone=\".\",proto=\"{q.Key.Protocol}\",family=\"1\","
                    + $"type=\"{(q.Key.Type == DnsType.Any ? "other" : q.Key.Type.ToString().ToUpperInvariant())}\"", q.Value)));
            text.Counters("coredns_dns_responses_total", "Counter of response status codes.",
                _answers.Select(static a => ($"{Server},zone=\".\",rcode=\"{NameOf(a.Key)}\"", a.Value)));
        }

        text.Histograms("coredns_dns_request_duration_seconds", "Time that each request took.", [($"{Server},zone=\".\"", _times)]);
        if (cache is not null)
        {
            text.Counters("coredns_cache_hits_total", "The count of cache hits.", [($"{Server},type=\"success\"", cache.Hits)]);
            text.Counters("coredns_cache_misses_total", "The count of cache misses.", [(Server, cache.Misses)]);
        }
    });

    private static string NameOf(DnsCode code) => code switch
    {
        DnsCode.NoError => "NOERROR",
        DnsCode.FormatError => "FORMERR",
        DnsCode.ServerFailure => "SERVFAIL",
        DnsCode.NoSuchName => "NXDOMAIN",
        DnsCode.NotImplemented => "NOTIMP",
        _ => "REFUSED",
    };
}
