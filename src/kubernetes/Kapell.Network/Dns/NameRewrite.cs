using System.Text.RegularExpressions;
using Kapell.Machinery;

namespace Kapell.Network.Dns;

/// <summary>One rule <c>rewrite name</c> of CoreDNS. Answers always get the question's name back, as with <c>answer auto</c>.</summary>
/// <param name="Apply">Returns the new name, or null if the rule does not match. Its argument has the trailing dot.</param>
/// <param name="Continues">True if later rules see the new name.</param>
internal sealed record NameRewrite(Func<string, string?> Apply, bool Continues)
{
    public static NameRewrite Parse(Directive plugin)
    {
        string[] words = [.. plugin.Words.Skip(1).Concat(plugin.Inner.SelectMany(static line => line.Words)).TakeWhile(w => w != "answer")];
        (string kind, string from, string to) = (words is ["stop" or "continue", ..] ? words[1..] : words) switch
        {
            ["name", var name, var other] => ("exact", name, other),
            ["name", var how, var name, var other] => (how, name, other),
            _ => throw plugin.NotServed(),
        };
        string full = from.ToLowerInvariant().TrimEnd('.') + ".";
        Regex? pattern = kind == "regex" ? Compile(plugin, from) : null;
        Func<string, string?> apply = kind switch
        {
            "exact" => name => name == full ? to : null,
            "suffix" => name => name.EndsWith(full, StringComparison.Ordinal) ? name[..^full.Length] + to : null,
            "prefix" => name => name.StartsWith(from, StringComparison.Ordinal) ? to + name[from.Length..] : null,
            "substring" when from.Length > 0 =>
                name => name.Contains(from, StringComparison.Ordinal) ? name.Replace(from, to, StringComparison.Ordinal) : null,
            _ when pattern is not null => name => Expand(pattern.Match(name), to),
            _ => throw plugin.NotServed(),
        };
        return new NameRewrite(apply, words[0] == "continue");
    }

    public static Regex Compile(Directive line, string pattern)
    {
        try
        {
            return GoRegex.Compile(pattern);
        }
        catch (ArgumentException e)
        {
            throw line.Wrong("has an invalid pattern: " + e.Message);
        }
    }

    private static string? Expand(Match match, string replacement) => !match.Success ? null
        : Regex.Replace(replacement, @"\{([0-9]{1,2})\}", group => match.Groups[group.Groups[1].Value].Value);
}
