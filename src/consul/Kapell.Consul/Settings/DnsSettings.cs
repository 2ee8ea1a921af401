using Kapell.Consul.Text;
using Kapell.Transport.Names;

namespace Kapell.Consul.Settings;

/// <summary>The block <c>dns_config</c>.</summary>
internal sealed class DnsSettings
{
    public DnsSettings(Fields dns)
    {
        int LimitOf(string name) => dns.Number(name) is > 0 and int limit ? limit : int.MaxValue;
        NeedsPassing = dns.Switch("only_passing");
        AddsMetadata = dns.Switch("enable_additional_node_meta_txt", true);
        AddressesMax = LimitOf("a_record_limit");

        // The TC flag would send clients to TCP, for the records that udp_answer_limit is meant to leave out.
        Trimming = new DnsTrimming(LimitOf("udp_answer_limit"), dns.Switch("enable_truncate", !dns.Has("udp_answer_limit")));
        RecursorTimeout = dns.Duration("recursor_timeout") is { Ticks: > 0 } timeout ? timeout : TimeSpan.FromSeconds(2);
        TimeSpan? staleMax = dns.OptionalDuration("max_stale");
        StaleMax = dns.Switch("allow_stale", true) ? staleMax : TimeSpan.Zero;

        Fields soa = dns.Block("soa");
        ZoneTimers = ((uint)soa.Unsigned("refresh", 3600), (uint)soa.Unsigned("retry", 600), (uint)soa.Unsigned("expire", 86400));
        NegativeSeconds = Math.Max(0, soa.Number("min_ttl"));
        NodeSeconds = (int)dns.Duration("node_ttl").TotalSeconds;
        foreach ((string service, string ttl) in dns.Map("service_ttl") ?? [])
        {
            ServiceTtls[service.ToLowerInvariant()] = dns.Convert("service_ttl", () => Fields.ParseDuration(ttl), default);
        }
    }

    /// <summary>True leaves out instances with a warning.</summary>
    public bool NeedsPassing { get; }

    /// <summary>True adds a node's metadata as additional TXT records.</summary>
    public bool AddsMetadata { get; }

    /// <summary>The most instances in an answer, other than to SRV.</summary>
    public int AddressesMax { get; }
    public DnsTrimming Trimming { get; }
    public TimeSpan RecursorTimeout { get; }

    /// <summary>How old an answer may be while no leader is reached; null for no limit.</summary>
    public TimeSpan? StaleMax { get; }
    public (uint Refresh, uint Retry, uint Expire) ZoneTimers { get; }
    public int NegativeSeconds { get; }
    public int NodeSeconds { get; }

    /// <summary>The TTL of records by service name. A name may end with an asterisk.</summary>
    private Dictionary<string, TimeSpan> ServiceTtls { get; } = [];

    public int SecondsOf(string service)
    {
        if (!ServiceTtls.TryGetValue(service, out TimeSpan ttl) && ServiceTtls.Count > 0)
        {
            ttl = ServiceTtls.Where(p => p.Key.EndsWith('*') && service.StartsWith(p.Key[..^1], StringComparison.Ordinal))
                .OrderByDescending(static p => p.Key.Length).FirstOrDefault().Value;
        }

        return (int)ttl.TotalSeconds;
    }
}
