using System.Text.Json.Nodes;
using System.Text.RegularExpressions;
using Kapell.Machinery;

namespace Kapell.Kinds.Resources.Shared;

/// <summary>Validates a webhook's clientConfig: either a URL or a Service reference.</summary>
/// <remarks>Kubernetes: k8s.io/apiserver/pkg/util/webhook/validation.go</remarks>
internal static partial class WebhookClients
{
    private const string Form = "; desired format: https://host[/path]";

    public static void Validate(List<FieldError> errors, JsonObject? client, FieldPath path)
    {
        if (client.Has("url") == client.Has("service"))
        {
            errors.Add(FieldError.Required(path, "exactly one of url or service is required"));
        }
        else if (client.Has("url"))
        {
            Url(errors, client.Text("url"), path.Child("url"));
        }
        else
        {
            Service(errors, client.Object("service"), path.Child("service"));
        }
    }

    private static void Url(List<FieldError> errors, string text, FieldPath path)
    {
        (string rest, string fragment) = Cut(text, "#");
        (rest, string query) = Cut(rest, "?");
        int colon = rest.IndexOf(':', StringComparison.Ordinal);
        string scheme = colon > 0 && rest[..colon].All(static c => char.IsAsciiLetterOrDigit(c) || c is '+' or '-' or '.')
            ? rest[..colon].ToLowerInvariant() : "";
        if (text.Any(static c => c < ' ' || c == '\x7f') || colon == 0)
        {
            string why = colon == 0 ? "missing protocol scheme" : "net/url: invalid control character in URL";
            errors.Add(FieldError.Required(path,
                $"url must be a valid URL: parse {new JsonObject { [""] = text }[""]!.ToJsonString()}: {why}{Form}"));
            return;
        }

        string after = scheme.Length == 0 ? rest : rest[(colon + 1)..];
        string authority = after.StartsWith("//", StringComparison.Ordinal) ? after[2..].Split('/')[0] : "";
        int at = authority.LastIndexOf('@');
        if (!HostAndPort().IsMatch(authority[(at + 1)..]) || BadEscape().IsMatch(rest))
        {
            errors.Add(FieldError.Required(path, "url must be a valid URL: invalid host, port or URL escape" + Form));
            return;
        }

        if (scheme != "https")
        {
            errors.Add(FieldError.Invalid(path, scheme, "'https' is the only allowed URL scheme" + Form));
        }

        if (authority.Length == at + 1)
        {
            errors.Add(FieldError.Invalid(path, "", "host must be specified" + Form));
        }

        if (at >= 0)
        {
            errors.Add(FieldError.Invalid(path, authority[..at], "user information is not permitted in the URL"));
        }

        if (fragment.Length > 0)
        {
            errors.Add(FieldError.Invalid(path, fragment, "fragments are not permitted in the URL"));
        }

        if (query.Length > 0)
        {
            errors.Add(FieldError.Invalid(path, query, "query parameters are not permitted in the URL"));
        }
    }

    private static void Service(List<FieldError> errors, JsonObject? service, FieldPath path)
    {
        foreach (string field in (string[])["name", "namespace"])
        {
            if (service.Text(field).Length == 0)
            {
                errors.Add(FieldError.Required(path.Child(field), $"service {field} is required"));
            }
        }

        if (service.LongOrNull("port") is (< 1 or > 65535) and var port)
        {
            errors.Add(FieldError.Invalid(path.Child("port"), port, "port is not valid: must be between 1 and 65535, inclusive"));
        }

        string text = service.Text("path");
        FieldPath at = path.Child("path");
        if (text.Length == 0 || text == "/")
        {
            return;
        }

        if (!text.StartsWith('/'))
        {
            errors.Add(FieldError.Invalid(at, text, "must start with a '/'"));
        }

        string[] steps = (text.EndsWith('/') ? text[1..^1] : text[1..]).Split('/');
        for (int i = 0; i < steps.Length; i++)
        {
            errors.AddRange(steps[i].Length == 0 ? [FieldError.Invalid(at, text, $"segment[{i}] may not be empty")]
                : Names.IsDns1123Subdomain(steps[i]).Select(fault => FieldError.Invalid(at, text, $"segment[{i}]: {fault}")));
        }
    }

    private static (string Before, string After) Cut(string text, string sign)
    {
        int at = text.IndexOf(sign, StringComparison.Ordinal);
        return at < 0 ? (text, "") : (text[..at], text[(at + 1)..]);
    }

    [GeneratedRegex(@"^(\[[^ \]]*\]|[^ \[\\^`{|}:]*)(:[0-9]*)?$")]
    private static partial Regex HostAndPort();

    [GeneratedRegex("%(?![0-9a-fA-F]{2})")]
    private static partial Regex BadEscape();
}
