using System.Text.RegularExpressions;
using Kapell.Traffic.Steps;
using Microsoft.AspNetCore.Http;

namespace Kapell.Traffic.Annotations;

/// <summary>A snippet of nginx's configuration that only sets headers. Any unknown directive may restrict access, and is refused.</summary>
internal sealed partial class NginxSnippet
{
    private const int NameLengthMax = 64;
    private readonly Dictionary<string, RequestText> _variables = [];
    private readonly List<string> _ignored = [];
    private bool _forbidsCaching; // under a condition, which is not evaluated

    /// <summary>The variables of <c>auth_request_set</c>. They are empty until a request is admitted.</summary>
    public IReadOnlyDictionary<string, RequestText> Variables => _variables;

    public List<RequestHeader> RequestHeaders { get; } = [];

    /// <summary>In the order of steps, of which the first acts last.</summary>
    public List<ResponseHeader> ResponseHeaders { get; } = [];

    /// <returns>Null if the annotation is missing or refused.</returns>
    public static NginxSnippet? Read(IngressAnnotations into, AnnotationReader annotations, string name) => annotations.Read(name, text =>
    {
        NginxSnippet snippet = new();
        foreach (string[] directive in snippet.Directives(text).OrderBy(static d => d[0] != "auth_request_set"))
        {
            snippet.Take(directive);
        }

        if (snippet._forbidsCaching)
        {
            snippet.ResponseHeaders.Insert(0, new ResponseHeader("Cache-Control", RequestText.Literal("no-store")));
        }

        if (snippet._ignored.Count > 0)
        {
            into.Warn(annotations.Prefix + name, "has directives without effect here: " + string.Join(", ", snippet._ignored.Distinct())
                + (snippet._forbidsCaching ? ". They forbid caching for some responses, so all get Cache-Control: no-store" : ""));
        }

        return snippet;
    });

    /// <summary>True if a directive only says what is cached, or for how long.</summary>
    private static bool TunesCaching(string[] directive) => directive switch
    {
        ["add_header" or "proxy_hide_header", var header, ..] => CacheHeader().IsMatch(header),
        ["more_set_headers" or "more_clear_headers", .. var lines] => lines.All(CacheHeader().IsMatch),
        ["set", var variable, _] => variable.Contains("cache", StringComparison.OrdinalIgnoreCase),
        _ => IsTuning(directive[0]),
    };

    private static bool IsTuning(string name) => name.Length <= NameLengthMax && Tuning().IsMatch(name);

    /// <summary>Lists the directives outside of blocks. A block is ignored if it only tunes caching, and refused otherwise.</summary>
    private List<string[]> Directives(string text)
    {
        List<string[]> directives = [];
        List<string> words = [];
        Stack<(string Name, int TunedBefore)> blocks = [];
        int tuned = 0;
        foreach (Match token in Token().Matches(text))
        {
            if (token.Groups["word"] is { Success: true } word)
            {
                words.Add(Escape().Replace(word.Value, "$1"));
                continue;
            }

            switch (token.Value, words)
            {
                case (['#', ..], _) or (";", []):
                    continue;
                case (";", _) when blocks.Count == 0:
                    directives.Add([.. words]);
                    break;
                case (";", _) when TunesCaching([.. words]):
                    tuned++;
                    _forbidsCaching |= words.Any(NoCaching().IsMatch);
                    break;
                case ("{", ["if" or "location", ..]):
                    blocks.Push((words[0], tuned));
                    break;
                case ("}", []) when blocks.Count > 0 && blocks.Peek().TunedBefore < tuned: // An empty location hides its path.
                    _ignored.Add(blocks.Pop().Name);
                    break;
                default:
                    throw new FormatException(Refusal(blocks.Count > 0 ? blocks.Peek().Name : words.FirstOrDefault() ?? token.Value));
            }

            words.Clear();
        }

        AnnotationValue.Require(words.Count == 0, "its last directive has no semicolon");
        AnnotationValue.Require(blocks.Count == 0, "its last block has no closing brace");
        return directives;
    }

    private static string Refusal(string directive) =>
        $"\"{directive}\" may restrict access, and only plain directives for headers are understood; say it with other annotations";

    private static bool IsSuccessOrRedirect(HttpContext context) =>
        context.Response.StatusCode is 200 or 201 or 204 or 206 or 301 or 302 or 303 or 304 or 307 or 308;

    private void Take(string[] directive)
    {
        switch (directive)
        {
            case ["proxy_set_header", var name, _] when name.ToLowerInvariant() is "upgrade" or "connection" or "content-length":
            case ["proxy_http_version", "1.1"] or ["proxy_buffering" or "proxy_request_buffering" or "proxy_redirect", "off"]:
                break; // The ingress streams, upgrades and frames requests by itself.
            case ["add_header" or "more_set_headers", ..] when TunesCaching(directive) && directive.Any(CacheVariable().IsMatch):
                _ignored.Add(directive[0]);
                break;
            case ["proxy_set_header" or "grpc_set_header", var name, var value]:
                RequestHeaders.Add(new RequestHeader(AnnotationValue.Header(name), RequestText.Parse(value, _variables)));
                break;
            case ["more_set_input_headers" or "more_clear_input_headers", .. var lines]:
                RequestHeaders.AddRange(lines.Select(Split).Select(static h => new RequestHeader(h.Name, h.Value)));
                break;
            case ["more_set_headers" or "more_clear_headers", .. var lines]:
                ResponseHeaders.InsertRange(0, lines.Select(Split).Select(static h => new ResponseHeader(h.Name, h.Value)));
                break;
            case ["add_header", var name, var value, .. var options] when options is [] or ["always"]:
                ResponseHeaders.Insert(0, new ResponseHeader(AnnotationValue.Header(name), RequestText.Parse(value, _variables))
                {
                    Appends = true,
                    OnlyIf = options is [] ? IsSuccessOrRedirect : null,
                });
                break;
            case ["proxy_hide_header", var name]:
                ResponseHeaders.Add(new ResponseHeader(AnnotationValue.Header(name), RequestText.Empty));
                break;
            case ["auth_request_set", ['$', .. var variable], var value]:
                _variables[variable] = RequestText.OfAdmission(value);
                break;
            default:
                AnnotationValue.Require(TunesCaching(directive), Refusal(directive[0]));
                _forbidsCaching |= directive is ["set", _, var assigned] && NoCaching().IsMatch(assigned);
                _ignored.Add(directive[0]);
                break;
        }
    }

    /// <summary>Splits an argument of the module headers-more: <c>Name: value</c>, or only the name to remove the header.</summary>
    private (string Name, RequestText Value) Split(string line)
    {
        string[] halves = line.Split(':', 2, StringSplitOptions.TrimEntries);
        AnnotationValue.Require(!halves[0].StartsWith('-') && !halves[0].Contains('*'), $"\"{halves[0]}\" is not supported as a header");
        return (AnnotationValue.Header(halves[0]), RequestText.Parse(halves.ElementAtOrDefault(1) ?? "", _variables));
    }

    [GeneratedRegex("""
        \#[^\n]* | ; | "(?<word>(\\.|[^"\\])*)" | '(?<word>(\\.|[^'\\])*)' | (?<word>(\$\{\w+\}|[^\s;{}"'])+) | (?<other>\S)
        """, RegexOptions.IgnorePatternWhitespace | RegexOptions.ExplicitCapture | RegexOptions.Singleline)]
    private static partial Regex Token();

    [GeneratedRegex("""\\(["'\\])""")]
    private static partial Regex Escape();

    [GeneratedRegex(@"^([\w-]{0,32}cache[\w-]{0,32}|expires|pragma|vary|etag|last-modified|surrogate-control)(:|$)",
        RegexOptions.IgnoreCase)]
    private static partial Regex CacheHeader();

    [GeneratedRegex(@"\$\{?(\w{0,32}cache|date_gmt)")]
    private static partial Regex CacheVariable();

    [GeneratedRegex(@"\b(private|no-store|no-cache)\b", RegexOptions.IgnoreCase)]
    private static partial Regex NoCaching();

    [GeneratedRegex("""
        ^( gzip\w* | brotli\w* | \w+_timeout | \w*buffer\w* | proxy_(no_)?cache\w* | proxy_(http_version|redirect|max_temp_file_size)
         | proxy_cookie_\w+ | proxy_pass_header | client_max_body_size | expires | etag | server_tokens | chunked_transfer_encoding
         | access_log | underscores_in_headers | ignore_invalid_headers | sub_filter\w* | charset | tcp_no\w+
         | proxy_ignore_headers | if_modified_since | open_file_cache\w* | log_not_found | proxy_force_ranges | slice )$
        """, RegexOptions.IgnorePatternWhitespace)]
    private static partial Regex Tuning();
}
