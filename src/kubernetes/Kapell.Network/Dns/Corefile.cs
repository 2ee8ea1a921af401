using System.Net;
using Kapell.Base;

namespace Kapell.Network.Dns;

/// <summary>
/// Parses the commonly used subset of a CoreDNS Corefile: the block that kubeadm writes, and blocks that forward a domain. Any other plugin
/// or option that would change answers is refused.
/// </summary>
/// <param name="path">The file's name, for errors.</param>
/// <param name="serversIn">Reads the name servers of a resolv.conf.</param>
internal sealed class Corefile(string path, Func<string, IEnumerable<IPEndPoint>> serversIn)
{
    private readonly List<string> _notices = [];

    /// <summary>One sentence for the log about each plugin that is accepted without effect.</summary>
    public IReadOnlyList<string> Notices => _notices;

    /// <exception cref="FlagException">The Corefile is invalid or unsupported. The message has the line and the reason.</exception>
    public DnsOptions Parse(string text)
    {
        DnsOptions? root = null;
        Dictionary<string, IReadOnlyList<IPEndPoint>> stubs = new(StringComparer.Ordinal);
        List<(Directive Block, int Port)> ports = [];
        foreach (Directive block in Directive.Parse("--conf " + path, text))
        {
            foreach (string key in block.Words)
            {
                (string zone, int port) = block.ZoneOf(key);
                DnsOptions own = block.Inner.Aggregate(
                    new DnsOptions { Address = new IPEndPoint(Any, port), Domain = "" }, (options, plugin) => With(options, plugin, zone));
                ports.Add((block, port));
                if (zone.Length == 0)
                {
                    root = own;
                }
                else
                {
                    stubs[zone] = own.Upstream.Count > 0 ? own.Upstream : throw block.Wrong("has no forward; name the domain's servers");
                }
            }
        }

        return root is not { Domain.Length: > 0 }
            ? throw new FlagException($"--conf {path}: no block . has the plugin kubernetes; add it with the cluster's domain")
            : ports.Find(p => p.Port != root.Address.Port).Block is { } other ? throw other.Wrong("has a second port; give all blocks one")
            : root with { StubDomains = stubs, IsDualStack = Any.Equals(IPAddress.IPv6Any) };
    }

    private static IPAddress Any => System.Net.Sockets.Socket.OSSupportsIPv6 ? IPAddress.IPv6Any : IPAddress.Any;

    private DnsOptions With(DnsOptions options, Directive plugin, string zone)
    {
        switch (plugin.Words)
        {
            case var _ when plugin.IsBuiltIn:
                return options;
            case ["log", ..]:
                _notices.Add("the plugin log has no effect: queries are counted in the metrics, not logged");
                return options;
            case ["reload", ..]:
                _notices.Add("the plugin reload has no effect: restart the server after a change of its Corefile");
                return options;
            case ["forward", ".", _, ..]:
                plugin.Demand(static o => o is ["max_concurrent" or "max_fails" or "expire" or "health_check", ..] or ["prefer_udp"]);
                return options with { Upstream = [.. plugin.Words[2..].SelectMany(to => Servers(plugin, to))] };
            case ["kubernetes", .. string[] zones] when zone.Length == 0:
                plugin.Demand(static o => o is ["pods", "insecure"] or ["fallthrough", ..] or ["ttl", _]);
                return zones.Where(static z => !z.TrimEnd('.').EndsWith(".arpa", StringComparison.Ordinal)).ToArray() is [string domain]
                    ? options with { Domain = domain } : throw plugin.Wrong("must name exactly one domain of the cluster");
            case ["health" or "ready" or "prometheus", ..] when zone.Length == 0:
                plugin.Demand(static o => o is ["lameduck", _]);
                return options with
                {
                    Status = [.. options.Status.Union([StatusAddress(plugin)])],
                    LameDuck = plugin.Inner is [{ Words: [_, string time] } option] ? Duration(option, time) : options.LameDuck,
                };
            default:
                throw plugin.NotServed();
        }
    }

    private static IPEndPoint StatusAddress(Directive plugin)
    {
        string text = plugin.Words.ElementAtOrDefault(1)
            ?? plugin.Words[0] switch { "health" => ":8080", "ready" => ":8181", _ => "localhost:9153" };
        text = text.StartsWith(':') ? new IPEndPoint(Any, 0).ToString()[..^2] + text
            : text.Replace("localhost:", "127.0.0.1:", StringComparison.Ordinal);
        return IPEndPoint.TryParse(text, out IPEndPoint? address) && address.Port > 0 ? address
            : throw plugin.Wrong("needs [ADDRESS]:PORT");
    }

    private static TimeSpan Duration(Directive option, string text)
    {
        try
        {
            return GoDuration.Parse(text);
        }
        catch (Exception e) when (e is FormatException or OverflowException)
        {
            throw option.Wrong("needs a duration such as 5s");
        }
    }

    private IEnumerable<IPEndPoint> Servers(Directive plugin, string target) =>
        target.StartsWith('/') ? serversIn(target) : [plugin.Server(target)];
}
