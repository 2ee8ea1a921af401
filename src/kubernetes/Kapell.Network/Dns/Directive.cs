using System.Net;
using System.Text.RegularExpressions;
using Kapell.Base;

namespace Kapell.Network.Dns;

/// <summary>One line of a Corefile, with the lines of its block.</summary>
/// <param name="Place">The file and the line's number, for errors.</param>
internal sealed partial record Directive(string Place, string[] Words)
{
    public const int DnsPort = 53;

    public List<Directive> Inner { get; } = [];

    /// <summary>True for a plugin whose work this server always does or does not need. Its options are not read.</summary>
    public bool IsBuiltIn => Words is ["errors" or "cache" or "loop" or "loadbalance", ..];

    /// <exception cref="FlagException">The braces do not match.</exception>
    public static List<Directive> Parse(string source, string text)
    {
        Stack<Directive> open = new([new Directive(source, [])]);
        foreach ((int index, string line) in text.Split('\n').Index())
        {
            string[] words = [.. Word().Matches(line).TakeWhile(static w => w.Value[0] != '#').Select(static w => w.Value.Trim('"'))];
            Directive directive = new($"{source}:{index + 1}", words is [.. string[] before, "{"] ? before : words);
            bool hasPlaceholders = words is ["rewrite" or "name" or "answer" or "match" or "log", ..];
            if (words is ["}"] && open.Count > 1)
            {
                open.Pop();
            }
            else if (words is ["{"] || (!hasPlaceholders && directive.Words.Any(static w => w.AsSpan().ContainsAny('{', '}'))))
            {
                throw directive.Wrong("has a brace in an unexpected place; end the line after {, and give } a line of its own");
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

        return open.Count == 1 ? open.Peek().Inner : throw open.Peek().Wrong("is never closed; add }");
    }

    public FlagException Wrong(string why) => new($"{Place}: \"{string.Join(' ', Words)}\" {why}");

    public FlagException NotServed() => Wrong("is not served here; take it out, or run CoreDNS itself");

    public void Demand(Func<string[], bool> isKnown)
    {
        if (Inner.Find(option => !isKnown(option.Words)) is { } unknown)
        {
            throw unknown.Wrong($"is no option of {Words[0]} that is served here; take it out, or run CoreDNS itself");
        }
    }

    /// <summary>Reads one target of <c>forward</c>.</summary>
    public IPEndPoint Server(string target) => IPEndPoint.TryParse(WithoutScheme(target), out IPEndPoint? server)
        ? new IPEndPoint(server.Address, server.Port == 0 ? DnsPort : server.Port)
        : throw Wrong("must name IP addresses of plain DNS servers, or a resolv.conf");

    /// <summary>Reads one key of a server block. The root zone is empty.</summary>
    public (string Zone, int Port) ZoneOf(string key) => WithoutScheme(key).ToLowerInvariant().Split(':') switch
    {
        [string zone] => (zone.Trim('.'), DnsPort),
        [string zone, string port] when ushort.TryParse(port, out ushort number) => (zone.Trim('.'), number),
        _ => throw Wrong("must be ZONE or ZONE:PORT; only plain DNS is served"),
    };

    private static string WithoutScheme(string text) =>
        text.StartsWith("dns://", StringComparison.Ordinal) ? text["dns://".Length..] : text;

    [GeneratedRegex("""#|"[^"]*"|[^\s#]+""")]
    private static partial Regex Word();
}
