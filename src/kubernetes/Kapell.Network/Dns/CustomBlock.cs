using System.Globalization;
using System.Net;
using System.Net.Sockets;
using System.Text.RegularExpressions;
using Kapell.Transport.Names;

namespace Kapell.Network.Dns;

/// <summary>The plugins of one server block. As in CoreDNS, they act in a fixed order: rewrite, template, hosts, forward.</summary>
internal sealed partial class CustomBlock
{
    private const int UsualSeconds = 30; // a change reaches caching clients soon
    private readonly List<NameRewrite> _rewrites = [];
    private readonly List<Func<string, DnsType, DnsAnswer?>> _templates = [], _hosts = [];
    private readonly List<(string Zone, IReadOnlyList<IPEndPoint> Servers)> _forwards = [];

    /// <exception cref="Base.FlagException">A plugin or option is invalid, or not served.</exception>
    public CustomBlock(IEnumerable<Directive> plugins)
    {
        foreach (Directive plugin in plugins.Where(static p => !p.IsBuiltIn))
        {
            switch (plugin.Words)
            {
                case ["log" or "debug" or "reload" or "prometheus" or "health" or "ready", ..] or ["kubernetes", "cluster.local", ..]:
                    break;
                case ["rewrite", ..]:
                    _rewrites.Add(NameRewrite.Parse(plugin));
                    break;
                case ["template", "IN" or "ANY", "A" or "AAAA" or "ANY", ..]:
                    _templates.Add(Template(plugin));
                    break;
                case ["hosts"]:
                    _hosts.Add(Hosts(plugin));
                    break;
                case ["forward", string zone, _, ..]:
                    plugin.Demand(static o => o[0] is "max_concurrent" or "max_fails" or "expire" or "health_check" or "prefer_udp"
                        or "policy");
                    bool isUpstream = plugin.Words[2..] is ["/etc/resolv.conf"];
                    _forwards.Add((Normal(zone), isUpstream ? [] : [.. plugin.Words[2..].Select(plugin.Server)]));
                    break;
                default:
                    throw plugin.NotServed();
            }
        }
    }

    private static DnsAnswer Failure => DnsAnswer.Failed(DnsCode.ServerFailure);

    public IEnumerable<string> ForwardedZones => _forwards.Select(static forward => forward.Zone);

    public static bool IsIn(string zone, string name) =>
        zone.Length == 0 || name == zone || name.EndsWith("." + zone, StringComparison.Ordinal);

    /// <returns>Null if a rule makes an invalid name.</returns>
    public string? Rewrite(string name)
    {
        foreach (NameRewrite rule in _rewrites)
        {
            if (rule.Apply(name + ".") is not { } rewritten)
            {
                continue;
            }

            name = Normal(rewritten);
            if (!IsName(name) || !rule.Continues)
            {
                return IsName(name) ? name : null;
            }
        }

        return name;
    }

    /// <returns>Null if templates and hosts pass the query on.</returns>
    public DnsAnswer? Answer(string name, DnsType type) =>
        _templates.Concat(_hosts).Select(plugin => plugin(name, type)).FirstOrDefault(static answer => answer is not null);

    /// <returns>Null without a forward for the name; no servers for the node's own upstream.</returns>
    public IReadOnlyList<IPEndPoint>? ServersFor(string name) => _forwards.Find(forward => IsIn(forward.Zone, name)).Servers;

    private static string Normal(string name) => name.Trim('.').ToLowerInvariant();

    private static bool IsName(string name) => name.Length <= 253 && name.Split('.').All(static label => label.Length is > 0 and < 64);

    private static DnsRecord Record(IPAddress address, int seconds) =>
        new("", address.AddressFamily == AddressFamily.InterNetwork ? DnsType.A : DnsType.Aaaa, seconds, new AddressData(address));

    private static DnsAnswer Found(DnsCode code, IEnumerable<DnsRecord> records, string name, DnsType type) =>
        new(code, [.. records.Where(r => r.Type == type || r.Type == DnsType.Cname).Select(r => r with { Name = name })])
        {
            Authoritative = true,
        };

    private static DnsAnswer? Otherwise(Directive plugin) => plugin.Inner.Exists(static o => o.Words is ["fallthrough"]) ? null : Failure;

    private static Func<string, DnsType, DnsAnswer?> Hosts(Directive plugin)
    {
        static bool IsEntry(string[] words) => IPAddress.TryParse(words[0], out _);
        plugin.Demand(static o => IsEntry(o) || o is ["fallthrough" or "no_reverse"] or ["ttl" or "reload", _]);
        ILookup<string, DnsRecord> records = plugin.Inner.Select(static line => line.Words).Where(IsEntry)
            .SelectMany(static words => words.Skip(1).Select(name => (Name: Normal(name), Address: IPAddress.Parse(words[0]))))
            .ToLookup(static entry => entry.Name, static entry => Record(entry.Address, UsualSeconds));
        DnsAnswer? otherwise = Otherwise(plugin);
        return (name, type) => records.Contains(name) ? Found(DnsCode.NoError, records[name], name, type) : otherwise;
    }

    private static Func<string, DnsType, DnsAnswer?> Template(Directive plugin)
    {
        plugin.Demand(static o => o is ["match" or "answer", _, ..] or ["fallthrough" or "upstream"] or ["rcode", "NOERROR" or "NXDOMAIN"]);
        T[] Read<T>(string option, Func<Directive, string, T> parse) =>
            [.. plugin.Inner.Where(line => line.Words[0] == option).SelectMany(line => line.Words.Skip(1).Select(w => parse(line, w)))];
        Regex[] patterns = Read("match", NameRewrite.Compile);
        DnsRecord[] records = Read("answer", TemplateRecord);
        DnsCode code = plugin.Inner.Exists(static o => o.Words is ["rcode", "NXDOMAIN"]) ? DnsCode.NoSuchName : DnsCode.NoError;
        DnsType served = Enum.Parse<DnsType>(plugin.Words[2], ignoreCase: true);
        string[] zones = [.. plugin.Words.Skip(3).Select(Normal).DefaultIfEmpty("")];
        DnsAnswer? otherwise = Otherwise(plugin);
        return (name, type) =>
        {
            if ((served != DnsType.Any && served != type) || !zones.Any(zone => IsIn(zone, name)))
            {
                return null;
            }

            return patterns.Length == 0 || patterns.Any(p => p.IsMatch(name + ".")) ? Found(code, records, name, type) : otherwise;
        };
    }

    private static DnsRecord TemplateRecord(Directive line, string text)
    {
        GroupCollection parts = FixedAnswer().Match(text).Groups;
        int seconds = parts[1].Success ? int.Parse(parts[1].Value, CultureInfo.InvariantCulture) : UsualSeconds;
        return (parts[2].Value, Normal(parts[3].Value)) switch
        {
            ("CNAME", var target) when IsName(target) => new DnsRecord("", DnsType.Cname, seconds, new NameData(target)),
            ("A" or "AAAA", var value) when IPAddress.TryParse(value, out IPAddress? address) => Record(address, seconds),
            _ => throw line.Wrong("is not served here; write {{ .Name }} TTL IN, then A, AAAA or CNAME with a fixed value"),
        };
    }

    [GeneratedRegex(@"^\{\{ *\.Name *\}\} +(?:([0-9]{1,9}) +)?(?:IN +)?(A|AAAA|CNAME) +([-0-9A-Za-z_.:]+)\z")]
    private static partial Regex FixedAnswer();
}
