using System.Net;
using System.Text.RegularExpressions;
using Kapell.Base;
using Kapell.Machinery;

namespace Kapell.Network.Dns;

/// <summary>
/// The ConfigMap <c>coredns-custom</c> of k3s: keys <c>*.server</c> hold server blocks, and keys <c>*.override</c> plugins for all other
/// names. A key with a line that is not served is left out whole, and its names fail: they may be private.
/// </summary>
internal sealed partial class CustomZones
{
    private readonly Dictionary<string, CustomBlock> _blocks = [];
    private readonly HashSet<string> _closed = [];

    public CustomZones(KubeObject? map)
    {
        Source = map;
        List<Directive> overrides = [];
        foreach ((string key, string text) in (map?.Root ?? default).TextMap("data").OrderBy(static d => d.Key, StringComparer.Ordinal))
        {
            try
            {
                if (key.EndsWith(".override", StringComparison.Ordinal))
                {
                    List<Directive> plugins = Directive.Parse(key, text);
                    _ = new CustomBlock(plugins);
                    overrides.AddRange(plugins);
                }
                else if (key.EndsWith(".server", StringComparison.Ordinal))
                {
                    AddServers(Directive.Parse(key, text));
                }
            }
            catch (FlagException e)
            {
                Faults.Add($"{Key.Name} is used without the key {e.Message}");
                _closed.UnionWith(DomainsIn(text, hasBlocks: key.EndsWith(".server", StringComparison.Ordinal)));
            }
        }

        Root = new CustomBlock(overrides);
    }

    public static ObjectKey Key { get; } = new("kube-system", "coredns-custom");

    public KubeObject? Source { get; }

    public List<string> Faults { get; } = [];

    public CustomBlock Root { get; }

    /// <summary>Finds the block of the longest zone that holds a name.</summary>
    public CustomBlock BlockOf(string name)
    {
        for (string? zone = name; zone is not null; zone = zone.Split('.', 2).ElementAtOrDefault(1))
        {
            if (_blocks.TryGetValue(zone, out CustomBlock? block))
            {
                return block;
            }
        }

        return Root;
    }

    /// <summary>True if a key that is left out may serve this name, which must then not reach the usual upstream servers.</summary>
    public bool IsClosed(string name)
    {
        int Longest(IEnumerable<string> zones) => zones.Where(zone => CustomBlock.IsIn(zone, name)).Append("").Max(zone => zone.Length);
        return _closed.Count > 0 && Longest(_closed) > Longest(_blocks.Keys.Concat(Root.ForwardedZones));
    }

    /// <summary>Reads the domains of a key line by line, because its braces may not match.</summary>
    private static IEnumerable<string> DomainsIn(string text, bool hasBlocks)
    {
        int depth = 0;
        foreach (string line in QuoteOrComment().Replace(text.ToLowerInvariant(), "").Split('\n'))
        {
            string[] words = line.Split('{')[0].Split([' ', '\t', '\r', ','], StringSplitOptions.RemoveEmptyEntries);
            IEnumerable<string> domains = words switch
            {
                _ when hasBlocks && depth == 0 && line.Contains('{') => words,
                ["forward", var zone, ..] => [zone],
                ["rewrite" or "name", ..] => words.Where(static word => word.Contains('.')).Take(1)
                    .Select(static pattern => LiteralEnd().Match(pattern.Replace("\\", "", StringComparison.Ordinal)).Value),
                ["template", _, _, .. var zones] => zones,
                ["file", _, .. var zones] => zones,
                [var first, .. var hosts] when IPAddress.TryParse(first, out _) => hosts,
                _ => [],
            };
            depth += line.AsSpan().Count('{') - line.AsSpan().Count('}');
            foreach (string domain in domains)
            {
                yield return domain.Split("://")[^1].Split(':')[0].Trim('.');
            }
        }
    }

    [GeneratedRegex("\"[^\"\n]*\"|#.*")]
    private static partial Regex QuoteOrComment();

    // Two labels at least, so that a pattern closes no top-level domain.
    [GeneratedRegex(@"[-\w]{1,63}(\.[-\w]{1,63})+(?=[.?$]*$)")]
    private static partial Regex LiteralEnd();

    private void AddServers(List<Directive> servers)
    {
        Dictionary<string, CustomBlock> added = [];
        foreach (Directive server in servers)
        {
            CustomBlock block = new(server.Inner);
            foreach ((string zone, int port) in server.Words.Select(word => server.ZoneOf(word.TrimEnd(','))))
            {
                bool isDomain = Names.IsDns1123Subdomain(zone.Replace('_', 'a')).Count == 0;
                if (!isDomain || server.Inner.Count == 0 || port != Directive.DnsPort || _blocks.ContainsKey(zone)
                    || !added.TryAdd(zone, block))
                {
                    throw server.Wrong("must begin a block on port 53, for domains that no other block has");
                }
            }
        }

        foreach ((string zone, CustomBlock block) in added)
        {
            _blocks[zone] = block;
        }
    }
}
