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
    private const int DnsPort = 53;

    /// <summary>Plugins whose work this server always does or does not need. Their options are not read.</summary>
    private static readonly string[] BuiltIn = ["errors", "cache", "loop", "loadbalance"];

    private readonly List<string> _notices = [];

    /// <summary>One sentence for the log about each plugin that is accepted without effect.</summary>
    public IReadOnlyList<string> Notices => _notices;

    /// <exception cref="FlagException">The Corefile is invalid or unsupported. The message has the line and the reason.</exception>
    public DnsOptions Parse(string text)
    {
        DnsOptions? root = null;
        Dictionary<string, IReadOnlyList<IPEndPoint>> stubs = new(StringComparer.Ordinal);
        List<(Directive Block, int Port)> ports = [];
        foreach (Directive block in Directives(text))
        {
            foreach (string key in block.Words)
            {
                (string zone, int port) = ZoneOf(block, key);
                DnsOptions own = block.Inner.Aggregate(
                    new DnsOptions { Address = new IPEndPoint(Any, port), Domain = "" }, (options, plugin) => With(options, plugin, zone));
                ports.Add((block, port));
                if (zone.Length == 0)
                {
                    root = own;
                }
                else
                {
                    stubs[zone] = own.Upstream.Count > 0 ? own.Upstream : throw Wrong(block, "has no forward; name the domain's servers");
                }
            }
        }

        return root is not { Domain.Length: > 0 }
            ? throw new FlagException($"--conf {path}: no block . has the plugin kubernetes; add it with the cluster's domain")
            : ports.Find(p => p.Port != root.Address.Port).Block is { } other ? throw Wrong(other, "has a second port; give all blocks one")
            : root with { StubDomains = stubs, IsDualStack = Any.Equals(IPAddress.IPv6Any) };
    }

    private static IPAddress Any => System.Net.Sockets.Socket.OSSupportsIPv6 ? IPAddress.IPv6Any : IPAddress.Any;

    private DnsOptions With(DnsOptions options, Directive plugin, string zone)
    {
        switch (plugin.Words)
        {
            case [string name, ..] when BuiltIn.Contains(name):
                return options;
            case ["log", ..]:
                _notices.Add("the plugin log has no effect: queries are counted in the metrics, not logged");
                return options;
            case ["reload", ..]:
                _notices.Add("the plugin reload has no effect: restart the server after a change of its Corefile");
                return options;
            case ["forward", ".", _, ..]:
                Demand(plugin, static o => o is ["max_concurrent" or "max_fails" or "expire" or "health_check", ..] or ["prefer_udp"]);
                return options with { Upstream = [.. plugin.Words[2..].SelectMany(to => Servers(plugin, to))] };
            case ["kubernetes", .. string[] zones] when zone.Length == 0:
                Demand(plugin, static o => o is ["pods", "insecure"] or ["fallthrough", ..] or ["ttl", _]);
                return zones.Where(static z => !z.TrimEnd('.').EndsWith(".arpa", StringComparison.Ordinal)).ToArray() is [string domain]
                    ? options with { Domain = domain } : throw Wrong(plugin, "must name exactly one domain of the cluster");
            case ["health" or "ready" or "prometheus", ..] when zone.Length == 0:
                Demand(plugin, static o => o is ["lameduck", _]);
                return options with
                {
                    Status = [.. options.Status.Union([StatusAddress(plugin)])],
                    LameDuck = plugin.Inner is [{ Words: [_, string time] } option] ? Duration(option, time) : options.LameDuck,
                };
            default:
                throw Wrong(plugin, "is not served here; take it out, or run CoreDNS itself");
        }
    }

    private void Demand(Directive plugin, Func<string[], bool> isKnown)
    {
        if (plugin.Inner.Find(option => !isKnown(option.Words)) is { } unknown)
        {
            throw Wrong(unknown, $"is no option of {plugin.Words[0]} that is served here; take it out, or run CoreDNS itself");
        }
    }

    private IPEndPoint StatusAddress(Directive plugin)
    {
        string text = plugin.Words.ElementAtOrDefault(1)
            ?? plugin.Words[0] switch { "health" => ":8080", "ready" => ":8181", _ => "localhost:9153" };
        text = text.StartsWith(':') ? new IPEndPoint(Any, 0).ToString()[..^2] + text
            : text.Replace("localhost:", "127.0.0.1:", StringComparison.Ordinal);
        return IPEndPoint.TryParse(text, out IPEndPoint? address) && address.Port > 0 ? address
            : throw Wrong(plugin, "needs [ADDRESS]:PORT");
    }

    private TimeSpan Duration(Directive option, string text)
    {
        try
        {
            return GoDuration.Parse(text);
        }
        catch (Exception e) when (e is FormatException or OverflowException)
        {
            throw Wrong(option, "needs a duration such as 5s");
        }
    }

    private IEnumerable<IPEndPoint> Servers(Directive plugin, string target) =>
        target.StartsWith('/') ? serversIn(target)
        : IPEndPoint.TryParse(WithoutScheme(target), out IPEndPoint? server)
            ? [new IPEndPoint(server.Address, server.Port == 0 ? DnsPort : server.Port)]
            : throw Wrong(plugin, "must name IP addresses of plain DNS servers, or a resolv.conf");

    private (string Zone, int Port) ZoneOf(Directive block, string key) => WithoutScheme(key).ToLowerInvariant().Split(':') switch
    {
        [string zone] => (zone.Trim('.'), DnsPort),
        [string zone, string port] when ushort.TryParse(port, out ushort number) => (zone.Trim('.'), number),
        _ => throw Wrong(block, "must be ZONE or ZONE:PORT; only plain DNS is served"),
    };

    private static string WithoutScheme(string text) =>
        text.StartsWith("dns://", StringComparison.Ordinal) ? text["dns://".Length..] : text;

    /// <summary>
    /// Parses one directive per line. A line that ends in an opening brace contains the directives up to the closing brace.
    /// </summary>
    private List<Directive> Directives(string text)
    {
        Stack<Directive> open = new([new Directive(0, [])]);
        foreach ((int index, string line) in text.Split('\n').Index())
        {
            string[] words = line.Split('#')[0].Split([' ', '\t', '\r'], StringSplitOptions.RemoveEmptyEntries);
            Directive directive = new(index + 1, words is [.. string[] before, "{"] ? before : words);
            if (words is ["}"] && open.Count > 1)
            {
                open.Pop();
            }
            else if (words is ["{"] || directive.Words.Any(static w => w.AsSpan().ContainsAny('{', '}')))
            {
                throw Wrong(directive, "has a brace in an unexpected place; end the line after {, and give } a line of its own");
            }
            else if (words.Length > 0)
            {
                open.Peek().Inner.Add(directive);
                if (words[^1] == "{")
                {
                    open.Push(directive);
                }
            }
        }

        return open.Count == 1 ? open.Peek().Inner : throw Wrong(open.Peek(), "is never closed; add }");
    }

    private FlagException Wrong(Directive directive, string why) =>
        new($"--conf {path}:{directive.Line}: \"{string.Join(' ', directive.Words)}\" {why}");

    private sealed record Directive(int Line, string[] Words)
    {
        public List<Directive> Inner { get; } = [];
    }
}
